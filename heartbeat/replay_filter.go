package heartbeat

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Limits on the state that a ReplayFilter keeps per peer, so that replayed packets cannot make it grow without
// bound.
const (
	maxCandidates = 4
	maxBoots      = 32
	maxInterfaces = 128
)

// ReplayFilter decides whether an authentic heartbeat is also fresh. Authentication alone is not enough,
// because a packet that was recorded yesterday is still authentic. The filter also tracks the sessions of the
// peers and chooses which session to echo to each of them.
//
// A heartbeat is accepted only if all of the following hold:
//   - It echoes this process's session, which shows that it was built after this process started.
//   - Its sequence number is higher than every earlier one from the same process on the same interface, and
//     lags the highest one on any interface by no more than the window.
//   - If it is not from the peer's current process, its sequence number is higher than any that was accepted
//     from its boot.
//   - If it is from another boot and its start counter has not increased, no heartbeat from that boot was
//     accepted before, and the current process has been silent for longer than the window.
//
// A ReplayFilter is not safe for concurrent use.
type ReplayFilter struct {
	session       uint64
	replyInterval time.Duration
	window        time.Duration
	peers         map[ids.Node]*peerRecord // never iterated, so results are deterministic
}

// peerRecord is the state that a ReplayFilter keeps for one peer.
type peerRecord struct {
	current    *peerProcess
	boots      []bootSeq // oldest boot first
	candidates []candidate
	outdated   outdatedProcess
	// heard is the highest Word.Heard in an accepted heartbeat.
	heard uint64
	// echoChallenger alternates the echo between the current process and a candidate.
	echoChallenger bool
}

// peerProcess is the current process of a peer: the latest one that has proved itself by echoing our session.
type peerProcess struct {
	boot       ids.Boot
	session    uint64
	start      uint64
	highestSeq uint64
	lastBeatAt time.Duration
	links      []linkSeq
}

// linkSeq is the highest sequence number accepted from a process on one local interface.
type linkSeq struct {
	iface string
	seq   uint64
}

// bootSeq is the highest sequence number accepted from one boot of a peer.
type bootSeq struct {
	boot ids.Boot
	seq  uint64
}

// outdatedProcess is a process whose heartbeats are older than others that were already accepted from its boot.
// The filter has such a process notified of the highest accepted sequence number. If the heartbeats are
// replays, the reply is harmless. If the machine was restored from a memory snapshot, the reply lets it detect
// the rollback.
type outdatedProcess struct {
	boot      ids.Boot
	session   uint64
	repliedAt time.Duration
}

// candidate is a process of a peer that has sent heartbeats, but has not yet echoed our session.
type candidate struct {
	boot       ids.Boot
	session    uint64
	start      uint64
	seq        uint64
	lastBeatAt time.Duration
	repliedAt  time.Duration
	hasReplied bool // repliedAt is valid
}

// NewReplayFilter returns a ReplayFilter for the process with the given session. interval is the heartbeat
// interval: an unverified session gets at most one reply per half interval. window is how far a heartbeat may
// lag behind the newest one from the same peer.
func NewReplayFilter(session uint64, interval, window time.Duration) *ReplayFilter {
	f := &ReplayFilter{session: session, peers: map[ids.Node]*peerRecord{}}
	f.SetTimings(interval, window)
	return f
}

// SetTimings replaces the interval and window that were passed to NewReplayFilter.
func (f *ReplayFilter) SetTimings(interval, window time.Duration) {
	f.replyInterval = interval / 2
	f.window = window
}

// SetPeers sets the peers whose heartbeats can be accepted. It keeps the state of peers that remain, and
// discards that of all others.
func (f *ReplayFilter) SetPeers(peers []ids.Node) {
	next := make(map[ids.Node]*peerRecord, len(peers))
	for _, p := range peers {
		if rec := f.peers[p]; rec != nil {
			next[p] = rec
			continue
		}
		next[p] = &peerRecord{}
	}
	f.peers = next
}

// Check classifies a heartbeat that was read from the local interface iface at time now. now must come from the
// clock that this process uses for its own sequence numbers. If heartbeats reach one interface by routes with different
// delays, pass a different name for each route.
//
// If reply is true, the caller should immediately send the peer a heartbeat that echoes b.Session, so that two
// new processes accept each other within one round trip. Replies are rate-limited per session. A heartbeat that
// is older than one already accepted from its boot also gets a reply; see HighestAcceptedSeq.
func (f *ReplayFilter) Check(now time.Duration, iface string, b Beat) (v Verdict, reply bool) {
	rec := f.peers[b.From]
	if rec == nil {
		return Unknown, false
	}
	if b.Session == 0 {
		return Unverified, false
	}
	isCurrent := rec.current != nil && rec.current.isSenderOf(b)
	switch {
	case b.Seq <= rec.highestSeq(b.Boot) && (!isCurrent || rec.current.isFarAhead(b.Seq, f.window)):
		if f.isRolledBack(now, b, rec) {
			return RolledBack, rec.recordOutdatedProcess(now, b, f.replyInterval)
		}
		return Replayed, rec.recordOutdatedProcess(now, b, f.replyInterval)
	case isCurrent && b.Echo == f.session:
		return rec.current.acceptSeq(now, iface, b, rec), false
	case isCurrent:
		return Unverified, false
	case b.Echo != f.session:
		return rec.recordCandidate(now, b, f.replyInterval)
	case rec.isFromEarlierBoot(b) && (rec.highestSeq(b.Boot) > 0 || now-rec.current.lastBeatAt <= f.window):
		return Replayed, false
	}
	rec.setCurrent(b)
	return rec.current.acceptSeq(now, iface, b, rec), true
}

// isRolledBack reports whether b comes from a machine whose clock has gone back, rather than being a replay.
// Such a heartbeat acknowledges one that this process sent within the window, so it was built recently, and yet
// it lags the newest one from its boot by more than twice the window.
//
// It must also acknowledge more than any accepted heartbeat did. If this machine was paused together with its clock,
// the heartbeats that were queued for it would otherwise seem recent.
func (f *ReplayFilter) isRolledBack(now time.Duration, b Beat, rec *peerRecord) bool {
	return b.Echo == f.session && b.Heard > rec.heard && now-time.Duration(b.Heard) <= f.window &&
		rec.highestSeq(b.Boot)-b.Seq > uint64(2*f.window)
}

// NextEchoSession returns the session to echo in the next regular heartbeat to peer, or 0 if none is known.
//
// Normally this is the session of the peer's current process. If a candidate may have replaced that process
// (see findChallenger), successive calls alternate between the two. A replayed packet then costs the real peer
// at most every second echo, and a restarted peer gets its echo even if the reply that Check requested was
// lost.
func (f *ReplayFilter) NextEchoSession(now time.Duration, peer ids.Node) uint64 {
	rec := f.peers[peer]
	if rec == nil {
		return 0
	}
	best := rec.findChallenger(now, f.window)
	switch {
	case best == nil && rec.current == nil:
		return 0
	case best == nil:
		return rec.current.session
	case rec.current == nil:
		return best.session
	}
	rec.echoChallenger = !rec.echoChallenger
	if rec.echoChallenger {
		return best.session
	}
	return rec.current.session
}

// HighestAcceptedSeq returns the highest sequence number accepted from the given session of a peer, or 0 if there
// is none. For an outdated process, it returns the highest one accepted from that process's boot. If the
// process was restored from a memory snapshot, the result is ahead of its clock, which reveals the rollback.
func (f *ReplayFilter) HighestAcceptedSeq(peer ids.Node, session uint64) uint64 {
	rec := f.peers[peer]
	switch {
	case rec == nil || session == 0:
		return 0
	case rec.current != nil && rec.current.session == session:
		return rec.current.highestSeq
	case rec.outdated.session == session:
		return rec.highestSeq(rec.outdated.boot)
	}
	return 0
}

// recordOutdatedProcess records the sender of b as the peer's outdated process, and reports whether it should get a
// reply. It does neither if the previous reply was less than replyInterval ago.
func (rec *peerRecord) recordOutdatedProcess(now time.Duration, b Beat, replyInterval time.Duration) bool {
	if rec.outdated.session != 0 && now-rec.outdated.repliedAt < replyInterval {
		return false
	}
	rec.outdated = outdatedProcess{boot: b.Boot, session: b.Session, repliedAt: now}
	return true
}

func (p *peerProcess) isSenderOf(b Beat) bool { return p.boot == b.Boot && p.session == b.Session }

// isFarAhead reports whether the process's highest sequence number exceeds seq by more than window, so that a
// heartbeat with seq is too old to show that the process is still alive.
func (p *peerProcess) isFarAhead(seq uint64, window time.Duration) bool {
	return seq < p.highestSeq && p.highestSeq-seq > uint64(max(window, 0))
}

// acceptSeq checks that b.Seq is higher than every earlier sequence number from the process on iface, and records
// it if so.
func (p *peerProcess) acceptSeq(now time.Duration, iface string, b Beat, rec *peerRecord) Verdict {
	seq := b.Seq
	i := slices.IndexFunc(p.links, func(m linkSeq) bool { return m.iface == iface })
	switch {
	case i < 0 && len(p.links) >= maxInterfaces:
		return Unknown
	case i < 0:
		p.links = append(p.links, linkSeq{iface: iface, seq: seq})
	case seq <= p.links[i].seq:
		return Replayed
	default:
		p.links[i].seq = seq
	}
	p.highestSeq = max(p.highestSeq, seq)
	p.lastBeatAt = now
	rec.heard = max(rec.heard, b.Heard)
	rec.recordSeq(p.boot, p.highestSeq)
	return Accepted
}

// isFromEarlierBoot reports whether the start counter of b places it in a boot before the current one. The
// result is wrong only if the peer's state directory was restored from a backup, in which case the boot is one
// that was never seen before.
func (rec *peerRecord) isFromEarlierBoot(b Beat) bool {
	return rec.current != nil && b.Boot != rec.current.boot && b.Start <= rec.current.start
}

// highestSeq returns the highest sequence number accepted from boot b, or 0 if there is none.
func (rec *peerRecord) highestSeq(b ids.Boot) uint64 {
	for _, m := range rec.boots {
		if m.boot == b {
			return m.seq
		}
	}
	return 0
}

// recordSeq raises the highest sequence number of boot b to seq. If maxBoots are already known, a new boot
// replaces the oldest.
func (rec *peerRecord) recordSeq(b ids.Boot, seq uint64) {
	for i := range rec.boots {
		if rec.boots[i].boot == b {
			rec.boots[i].seq = max(rec.boots[i].seq, seq)
			return
		}
	}
	if len(rec.boots) >= maxBoots {
		rec.boots = slices.Delete(rec.boots, 0, 1)
	}
	rec.boots = append(rec.boots, bootSeq{boot: b, seq: seq})
}

// recordCandidate records a process that does not know our session yet. It returns the verdict for b and
// whether to reply.
func (rec *peerRecord) recordCandidate(now time.Duration, b Beat, replyInterval time.Duration) (Verdict, bool) {
	i := slices.IndexFunc(rec.candidates, func(c candidate) bool {
		return c.boot == b.Boot && c.session == b.Session
	})
	if i < 0 {
		if len(rec.candidates) >= maxCandidates && !rec.evictCandidate(b.Start) {
			return Unverified, false
		}
		rec.candidates = append(rec.candidates, candidate{boot: b.Boot, session: b.Session})
		i = len(rec.candidates) - 1
	}
	c := &rec.candidates[i]
	if b.Seq <= c.seq {
		return Replayed, false
	}
	c.start, c.seq, c.lastBeatAt = b.Start, b.Seq, now
	if c.hasReplied && now-c.repliedAt < replyInterval {
		return Unverified, false
	}
	c.hasReplied, c.repliedAt = true, now
	return Unverified, true
}

// evictCandidate removes a candidate to make space for one with the given start counter, and reports whether it
// did. It removes the candidate with the lowest counter, and among equals the least recently seen, because
// replays are older than the live process. It never removes a candidate whose counter is higher than start.
func (rec *peerRecord) evictCandidate(start uint64) bool {
	worst := slices.MinFunc(rec.candidates, func(x, y candidate) int {
		return cmp.Or(cmp.Compare(x.start, y.start), cmp.Compare(x.lastBeatAt, y.lastBeatAt))
	})
	if worst.start > start {
		return false
	}
	rec.candidates = slices.DeleteFunc(rec.candidates, func(c candidate) bool { return c == worst })
	return true
}

// findChallenger returns the candidate whose session should be echoed in alternation with that of the current
// process, or on its own if there is no current process. It returns nil if there is none.
//
// A candidate qualifies if it has been seen since the current process was, and either it can succeed that
// process (it has the same boot or a higher start counter) or that process has been silent for longer than
// window. The candidate with the highest start counter wins, and among equals the most recently seen.
func (rec *peerRecord) findChallenger(now, window time.Duration) *candidate {
	var best *candidate
	for i := range rec.candidates {
		c := &rec.candidates[i]
		if rec.current != nil {
			if c.lastBeatAt < rec.current.lastBeatAt {
				continue
			}
			follows := c.boot == rec.current.boot || c.start > rec.current.start
			if !follows && now-rec.current.lastBeatAt <= window {
				continue
			}
		}
		if best == nil || cmp.Or(cmp.Compare(c.start, best.start), cmp.Compare(c.lastBeatAt, best.lastBeatAt)) > 0 {
			best = c
		}
	}
	return best
}

// setCurrent makes the sender of b the peer's current process, and discards the candidates that it supersedes.
func (rec *peerRecord) setCurrent(b Beat) {
	rec.current = &peerProcess{boot: b.Boot, session: b.Session, start: b.Start}
	rec.candidates = slices.DeleteFunc(rec.candidates, func(c candidate) bool {
		return c.boot == b.Boot && (c.session == b.Session || c.seq <= b.Seq)
	})
}
