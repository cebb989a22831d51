package core

import (
	"slices"
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

// peers is what this node hears of the others: the links that its detector follows, and what is worth as much.
type peers struct {
	*shared
	detector          *heartbeat.Detector
	hasPath           map[ids.Node]bool
	noPathSince       map[ids.Node]time.Duration // admitted, and no path leads there from here: since when
	offPathBeats      map[nodeBoot]offPathBeat   // newest heartbeats that came in where no path is known
	silentSince       map[ids.Node]time.Duration // who is silent here, and since when
	reportedSilent    []ids.Node                 // whom this node does not hear, as its heartbeats say
	refusals          map[ids.Node]*refusal
	progress          map[ids.Node]*logProgress
	unresponsiveSince map[ids.Node]time.Duration // who does not answer raft, and since when
	recoveredAt       map[ids.Node]time.Duration // when that ended last
	responsive        []ids.Node                 // who has just answered raft
	// linksDirty says that something has changed on a link, here or by the word of others.
	linksDirty bool
	isolatedAt time.Duration // when this node last heard nobody at all, of those that it ever heard
}

func newPeers(s *shared) *peers {
	p := &peers{
		shared:            s,
		hasPath:           map[ids.Node]bool{},
		noPathSince:       map[ids.Node]time.Duration{},
		offPathBeats:      map[nodeBoot]offPathBeat{},
		silentSince:       map[ids.Node]time.Duration{},
		refusals:          map[ids.Node]*refusal{},
		progress:          map[ids.Node]*logProgress{},
		unresponsiveSince: map[ids.Node]time.Duration{},
		recoveredAt:       map[ids.Node]time.Duration{},
	}
	p.detector = heartbeat.NewDetector(p.detectorConfig(), s.now, nil)
	return p
}

func (p *peers) detectorConfig() heartbeat.Config {
	t := p.timing
	return heartbeat.Config{Interval: t.Interval, Warn: t.Warn, Dead: t.Dead}
}

func (p *peers) applyTiming() { p.detector.SetConfig(p.detectorConfig()) }

// view is what the heartbeats of a node say now.
func (p *peers) view(n ids.Node) heartbeat.PeerView { return p.detector.Peer(p.now, n) }

// sinceIsolated is how long ago this node last heard nobody at all; 0: never.
func (p *peers) sinceIsolated() time.Duration {
	if p.isolatedAt == 0 {
		return 0
	}
	return max(1, p.now-p.isolatedAt)
}

// noteStoreUnreachable notes that the store of the third vote is not heard either.
func (p *peers) noteStoreUnreachable() {
	if other := p.view(p.partner()); other.Ever && other.Silent {
		p.isolatedAt = p.now
	}
}

func (p *peers) isReachable(n ids.Node) bool {
	peer := p.view(n)
	return peer.Ever && !peer.Silent
}

func (p *peers) setPaths(list []heartbeat.Path) {
	p.hasPath = map[ids.Node]bool{}
	for _, x := range list {
		p.hasPath[x.Peer] = true
	}
	p.detector.SetPaths(p.now, list)
}

func (p *peers) handleCarrier(e Carrier) { p.detector.SetCarrier(p.now, e.Interface, e.Up) }

func (p *peers) setResponsive(list []ids.Node) {
	p.responsive = list
	p.requestReplan()
}

func (p *peers) isResponsive(n ids.Node) bool { return slices.Contains(p.responsive, n) }

func (p *peers) views() []heartbeat.PeerView { return p.detector.Peers(p.now) }

func (p *peers) links() []heartbeat.LinkView { return p.detector.Links(p.now) }

// step follows the detector and tells of every transition.
func (p *peers) step() {
	for _, ch := range p.detector.Tick(p.now) {
		name := string(ch.Peer) + ":" + ch.Interface
		switch ch.To {
		case heartbeat.LinkDead:
			r := reason.New(reason.LinkDead, "node", string(ch.Peer), "interface", ch.Interface)
			p.emitLinkChanged(ch.Path, ch.To, r, "", "Link "+name+" dead.")
		case heartbeat.LinkLate:
			r := reason.New(reason.LinkLate, "node", string(ch.Peer), "interface", ch.Interface, "age", formatMillis(ch.Age))
			p.emitLinkChanged(ch.Path, ch.To, r, "", "late heartbeat: link "+name+", the last one "+formatMillis(ch.Age)+" ago")
		default:
			p.emitLinkChanged(ch.Path, ch.To, reason.Reason{}, "link "+name+" up", "Link "+name+" up.")
		}
		p.linksDirty = true
		p.requestReplan()
	}
	p.wakeAt(p.detector.NextDeadline(p.now))
	was := p.reportedSilent
	anyEver, anyNow := false, false
	for _, peer := range p.detector.Peers(p.now) {
		anyEver, anyNow = anyEver || peer.Ever, anyNow || !peer.Silent
		if peer.Silent {
			ageOrStart(p.silentSince, peer.Peer, p.now) // from now on another's word counts, whoever comes to lead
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

// handleBeat takes in a heartbeat; it reports whether it counts.
func (p *peers) handleBeat(e Beat) bool {
	was := p.view(e.Beat.From)
	if !p.detector.RecordBeat(p.now, e.Interface, e.Beat) {
		return false
	}
	if was.Silent || was.Beat.Boot != e.Beat.Boot || was.Beat.Leaving != e.Beat.Leaving ||
		was.Beat.DiskShort != e.Beat.DiskShort || was.Beat.DiskFull != e.Beat.DiskFull ||
		!slices.Equal(was.Beat.Silent, e.Beat.Silent) {
		p.requestReplan()
	}
	p.linksDirty = p.linksDirty || !slices.EqualFunc(was.Beat.Links, e.Beat.Links, sameLink)
	p.updateProgress(e.Beat)
	if r := p.refusals[e.Beat.From]; r != nil && r.ended {
		delete(p.refusals, e.Beat.From)
	}
	return true
}

// refusal is a peer whose kernel refuses connections, or did and has not been heard since.
type refusal struct {
	at    time.Duration
	ended bool // it accepts connections again
}

// handleRefusal notes a peer's refusals. One that accepts connections again has a daemon that has only just
// started: its grace goes on until it is heard, or it would be called lost on the very moment it is back.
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

func (p *peers) isRefusing(n ids.Node) bool { return p.refusals[n] != nil }

// isRestarting reports whether the daemon of a node is being started anew, by what its kernel answers.
func (p *peers) isRestarting(n ids.Node) bool {
	r := p.refusals[n]
	return r != nil && !p.hasElapsed(r.at, p.timing.RestartGrace)
}

// silentFor is for how long a node has been silent here, 0 where it is not.
func (p *peers) silentFor(n ids.Node) time.Duration {
	if !p.view(n).Silent {
		delete(p.silentSince, n)
		return 0
	}
	return ageOrStart(p.silentSince, n, p.now)
}

// discountDelay takes the time out in which this process did not run.
func (p *peers) discountDelay(by time.Duration, shift func(time.Duration) time.Duration) {
	p.detector.DiscountStall(p.now, by)
	p.discountProgressDelay(shift)
	p.discountPathDelay(shift)
}

func (p *peers) prune(a liveKeys) {
	retainKeys(p.silentSince, a.nodes)
	retainKeys(p.refusals, a.nodes)
	retainKeys(p.progress, a.nodes)
	retainKeys(p.recoveredAt, a.nodes)
}

// isLeaving reports whether a node is stopping cleanly or has, by its newest heartbeat or by the log: of two that leave at
// the same moment the later one knows of the earlier one, whatever their heartbeats have said yet.
func (p *peers) isLeaving(name ids.Node) bool {
	if name == p.opt.Self {
		return p.stage >= lifeLeaving
	}
	b, n := p.view(name).Beat, p.st.Node(name)
	return b.Leaving || n != nil && n.Leaving && n.Up.Boot == b.Boot && n.Up.Gen == b.Gen
}

// fillHeartbeat puts what this node hears into a heartbeat.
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
