package core

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

// peers tracks what this node knows about the liveness of the other nodes, from the heartbeat failure detector,
// from Raft and from refused connections.
type peers struct {
	*shared
	detector          *heartbeat.Detector
	hasPath           map[ids.Node]bool
	noPathSince       map[ids.Node]time.Duration // admitted nodes to which this node has no path, and since when
	offPathBeats      map[nodeBoot]offPathBeat   // newest heartbeats that arrived outside any known path
	silentSince       map[ids.Node]time.Duration // nodes that are silent here, and since when
	reportedSilent    []ids.Node                 // nodes that this node's heartbeats list as silent
	reportedDead      map[heartbeat.Path]bool
	refusals          map[ids.Node]*refusal
	progress          map[ids.Node]*logProgress
	uncommitted       uint64 // see RaftUncommitted
	uncommittedSince  time.Duration
	unresponsiveSince map[ids.Node]time.Duration // nodes that do not answer Raft, and when that was reported
	recoveredAt       map[ids.Node]time.Duration // when each node last resumed answering Raft
	responsive        []ids.Node                 // nodes that have just answered Raft
	answered          RaftAnswered
	polledAt          map[ids.Node]time.Duration // when each node was last sent a Poll
	polled            map[ids.Node]polledBeat
	// linksDirty is true if a link has changed, according to this node's detector or a peer's heartbeat.
	linksDirty bool
	isolatedAt time.Duration // when this node last could reach no peer, after having reached one
	backlogs   []backlog     // those that ended less than minHibernateTime before the latest one
}

func newPeers(s *shared) *peers {
	p := &peers{
		shared:            s,
		hasPath:           map[ids.Node]bool{},
		noPathSince:       map[ids.Node]time.Duration{},
		offPathBeats:      map[nodeBoot]offPathBeat{},
		silentSince:       map[ids.Node]time.Duration{},
		reportedDead:      map[heartbeat.Path]bool{},
		refusals:          map[ids.Node]*refusal{},
		progress:          map[ids.Node]*logProgress{},
		unresponsiveSince: map[ids.Node]time.Duration{},
		recoveredAt:       map[ids.Node]time.Duration{},
		polledAt:          map[ids.Node]time.Duration{},
		polled:            map[ids.Node]polledBeat{},
	}
	p.detector = heartbeat.NewDetector(p.detectorConfig(), s.now, nil)
	return p
}

func (p *peers) detectorConfig() heartbeat.Config {
	t := p.timing
	return heartbeat.Config{Interval: t.Interval, Warn: t.Warn, Dead: t.Dead}
}

func (p *peers) applyTiming() { p.detector.SetConfig(p.detectorConfig()) }

// view returns what the heartbeats of node n show, whichever way they have arrived.
func (p *peers) view(n ids.Node) heartbeat.PeerView {
	return p.withPolledBeat(p.detector.Peer(p.now, n))
}

// sinceIsolated returns the time since this node last could reach no peer at all, or 0 if that has never
// happened.
func (p *peers) sinceIsolated() time.Duration {
	if p.isolatedAt == 0 {
		return 0
	}
	return max(1, p.now-p.isolatedAt)
}

// markIsolatedIfPartnerSilent records that this node is isolated if its partner is silent while the witness store
// cannot be reached either.
func (p *peers) markIsolatedIfPartnerSilent() {
	if other := p.view(p.partner()); other.Ever && other.Silent {
		p.isolatedAt = p.now
	}
}

// isReachable reports whether node n has sent a heartbeat to this process and has not become silent since.
func (p *peers) isReachable(n ids.Node) bool {
	peer := p.view(n)
	return peer.Ever && !peer.Silent
}

// isSilent reports whether n is another node that was silent at the latest step.
func (p *peers) isSilent(n ids.Node) bool {
	_, ok := p.silentSince[n]
	return ok && n != p.opt.Self
}

func (p *peers) setPaths(list []heartbeat.Path) {
	p.hasPath = map[ids.Node]bool{}
	for _, x := range list {
		p.hasPath[x.Peer] = true
	}
	p.detector.SetPaths(p.now, list)
	maps.DeleteFunc(p.reportedDead, func(x heartbeat.Path, _ bool) bool { return !slices.Contains(list, x) })
}

func (p *peers) setRoutedPaths(e RoutedPaths) { p.detector.SetRouted(e.PeerNICs) }

func (p *peers) handleCarrier(e Carrier) { p.detector.SetCarrier(p.now, e.Interface, e.Up) }

func (p *peers) setResponsive(list []ids.Node) {
	p.responsive = list
	p.requestReplan()
}

func (p *peers) isResponsive(n ids.Node) bool { return slices.Contains(p.responsive, n) }

func (p *peers) views() []heartbeat.PeerView { return p.detector.Peers(p.now) }

func (p *peers) links() []heartbeat.LinkView { return p.detector.Links(p.now) }

// reportLinkChange reports the new state of a link. A dead link remains dead in the reports until it is up. Each delay of this
// process can make it late again, which would otherwise be reported as a flapping link.
func (p *peers) reportLinkChange(ch heartbeat.Change) {
	if p.reportedDead[ch.Path] && ch.To != heartbeat.LinkUp {
		return
	}
	name := string(ch.Peer) + ":" + ch.Interface
	switch ch.To {
	case heartbeat.LinkDead:
		p.reportedDead[ch.Path] = true
		r := reason.New(reason.LinkDead, "node", string(ch.Peer), "interface", ch.Interface)
		p.emitLinkChanged(ch.Path, ch.To, r, "", "Link "+name+" dead.")
	case heartbeat.LinkLate:
		r := reason.New(reason.LinkLate, "node", string(ch.Peer), "interface", ch.Interface, "age", formatMillis(ch.Age))
		p.emitLinkChanged(ch.Path, ch.To, r, "", "late heartbeat: link "+name+", the last one "+formatMillis(ch.Age)+" ago")
	default:
		delete(p.reportedDead, ch.Path)
		p.emitLinkChanged(ch.Path, ch.To, reason.Reason{}, "link "+name+" up", "Link "+name+" up.")
	}
}

// step advances the failure detector, reports every change of a link, and updates the list of silent nodes.
func (p *peers) step() {
	for _, ch := range p.detector.Tick(p.now) {
		p.reportLinkChange(ch)
		p.linksDirty = true
		p.requestReplan()
	}
	p.wakeAt(p.detector.NextDeadline(p.now))
	was := p.reportedSilent
	anyEver, anyNow := false, false
	p.pollBlockedPeers()
	for _, peer := range p.detector.Peers(p.now) {
		peer = p.withPolledBeat(peer)
		anyEver, anyNow = anyEver || peer.Ever, anyNow || !peer.Silent
		if peer.Silent {
			// Another voter's agreement counts from this time on. Every node tracks it, because any node may
			// become the leader.
			if _, known := p.silentSince[peer.Peer]; !known {
				p.silentSince[peer.Peer] = p.now
				p.requestReplan()
			}
		} else {
			delete(p.silentSince, peer.Peer)
		}
	}
	if anyEver && !anyNow && p.vote.Epoch == 0 {
		p.isolatedAt = p.now
	}
	if p.reportedSilent = p.silentNodes(); !slices.Equal(was, p.reportedSilent) {
		p.emit(SendHeartbeat{})
		p.requestReplan()
	}
}

// handleBeat processes a heartbeat, and reports whether the failure detector accepted it.
func (p *peers) handleBeat(e Beat) bool {
	was := p.view(e.Beat.From)
	if !p.detector.RecordQueuedBeat(p.now, cmp.Or(e.QueuedAt, p.now), e.Interface, e.Beat) {
		return false
	}
	p.noteBeat(was, e.Beat)
	return true
}

// noteBeat processes the contents of a heartbeat b. was is the view of its sender before it.
func (p *peers) noteBeat(was heartbeat.PeerView, b heartbeat.Beat) {
	if was.Silent || was.Beat.Boot != b.Boot || was.Beat.Leaving != b.Leaving ||
		was.Beat.DiskShort != b.DiskShort || was.Beat.DiskFull != b.DiskFull ||
		!slices.Equal(was.Beat.Silent, b.Silent) {
		p.requestReplan()
	}
	p.linksDirty = p.linksDirty || !slices.EqualFunc(was.Beat.Links, b.Links, sameLink)
	p.updateProgress(b)
	if r := p.refusals[b.From]; r != nil && r.ended {
		delete(p.refusals, b.From)
	}
}

// refusal describes a peer whose kernel refuses connections, or did so and has sent no heartbeat since.
type refusal struct {
	at    time.Duration
	ended bool // the peer accepts connections again
}

// handleRefusal records whether a peer refuses connections. A peer that accepts connections again has a daemon
// that has only just started. Its grace period therefore continues until its first heartbeat arrives, because
// it would otherwise be declared lost at the very moment of its return.
func (p *peers) handleRefusal(e ConnectionRefused) {
	r := p.refusals[e.Peer]
	switch peer := p.view(e.Peer); {
	case e.Is && r == nil:
		p.refusals[e.Peer] = &refusal{at: p.now}
	case e.Is:
		r.ended = false
	case r != nil && peer.Ever && p.now-peer.Age > r.at:
		delete(p.refusals, e.Peer)
	case r != nil:
		r.ended = true
	}
}

func (p *peers) isRefusingConnections(n ids.Node) bool { return p.refusals[n] != nil }

// isRestarting reports whether the daemon of node n appears to be restarting, because its kernel began to
// refuse connections less than Timing.RestartGrace ago.
func (p *peers) isRestarting(n ids.Node) bool {
	r := p.refusals[n]
	return r != nil && !p.elapsedOrWake(r.at, p.timing.RestartGrace)
}

// silentFor returns how long node n has counted as silent on this node, or 0 if it is not silent.
func (p *peers) silentFor(n ids.Node) time.Duration {
	if !p.view(n).Silent {
		delete(p.silentSince, n)
		return 0
	}
	return ageOrStartTimer(p.silentSince, n, p.now)
}

// discountProcessPause removes the time in which this process did not run from the ages that count against peers.
func (p *peers) discountProcessPause(by time.Duration, shift func(time.Duration) time.Duration) {
	p.detector.DiscountStall(p.now, by)
	p.recordBacklog(by)
	p.discountPauseFromProgress(shift)
	p.discountPauseFromPaths(shift)
	for n, x := range p.polled {
		x.quietSince = shift(x.quietSince)
		p.polled[n] = x
	}
}

func (p *peers) prune(a liveKeys) {
	retainKeys(p.silentSince, a.nodes)
	retainKeys(p.refusals, a.nodes)
	retainKeys(p.progress, a.nodes)
	retainKeys(p.recoveredAt, a.nodes)
	retainKeys(p.polledAt, a.nodes)
	retainKeys(p.polled, a.nodes)
}

// isLeaving reports whether a node is shutting down cleanly or has done so, according to its newest heartbeat
// or the log. The log matters when two nodes shut down at the same time: the later one in the log knows of the
// earlier one, even if no heartbeat has shown it yet.
func (p *peers) isLeaving(name ids.Node) bool {
	if name == p.opt.Self {
		return p.stage >= lifeLeaving
	}
	b, n := p.view(name).Beat, p.st.Node(name)
	return b.Leaving || n != nil && n.Leaving && n.Up.Boot == b.Boot && n.Up.Gen == b.Gen
}

// fillHeartbeat adds this node's view of its peers and links to a heartbeat.
func (p *peers) fillHeartbeat(now time.Duration, b *heartbeat.Beat) {
	b.Silent = p.reportedSilent
	for n := range p.refusals {
		b.Refused = append(b.Refused, n)
	}
	sort.Slice(b.Refused, func(i, j int) bool { return b.Refused[i] < b.Refused[j] })
	if b.Links = p.detector.Links(now); len(b.Links) > heartbeat.MaxLinks {
		b.Links = b.Links[:heartbeat.MaxLinks]
	}
}

// This file bounds the time since a peer was last running. A heartbeat is timed when it is read, so one that was queued during a pause
// of this process is older than it seems.

// maxBacklogDrainTime is how long after a pause this process may still be reading the heartbeats that were queued during it.
const maxBacklogDrainTime = 250 * time.Millisecond

// backlog is a period in which heartbeats were not read promptly.
type backlog struct{ from, until time.Duration }

// recordBacklog records a pause of this process that has just ended.
func (p *peers) recordBacklog(pause time.Duration) {
	p.backlogs = slices.DeleteFunc(p.backlogs, func(b backlog) bool { return p.now-b.until > minHibernateTime })
	p.backlogs = append(p.backlogs, backlog{from: p.now - pause, until: p.now + min(pause, maxBacklogDrainTime)})
}

// maxHeartbeatAge returns how long ago the peer may have sent its newest heartbeat. A result above minHibernateTime can be too low.
func (p *peers) maxHeartbeatAge(peer heartbeat.PeerView) time.Duration {
	sentAt := p.now - peer.Age
	for _, b := range slices.Backward(p.backlogs) {
		if sentAt <= b.until {
			sentAt = min(sentAt, b.from)
		}
	}
	if age := p.now - sentAt; age > peer.Age {
		return age + p.stepInterval() // A pause is measured from when the next step was due.
	}
	return peer.Age
}
