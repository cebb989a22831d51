package heartbeat

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Bounds on what a Judge remembers of one peer, so that no amount of replayed packets can make
// it grow.
const (
	maxCandidates = 4
	maxBoots      = 32
	maxInterfaces = 64
)

// ReplayFilter decides whether a beat is news. It learns the sessions of the peers, tells what to echo to them, and refuses
// recordings: a packet recorded yesterday is still authentic. A beat is news if (1) it echoes our own session, so that
// it was built after this process started; (2) its sequence is above every earlier one of the same process on the same
// interface, and not further than the window behind the newest on any interface; (3) if it is of another process of the
// peer than the current one, its sequence is above all that was ever accepted of that boot, and its start counter does
// not go back while the current process still sends. A Judge is not safe for concurrent use.
type ReplayFilter struct {
	session       uint64
	replyInterval time.Duration
	window        time.Duration
	peers         map[ids.Node]*peerRecord // looked up by name only, never iterated into output
}

// peerRecord is what a Judge knows of one peer.
type peerRecord struct {
	current        *peerProcess
	boots          []bootSeq // highest accepted sequence per boot, oldest first
	candidates     []candidate
	outdated       outdatedProcess
	echoChallenger bool
}

// peerProcess is one process of a peer that has proved to be current.
type peerProcess struct {
	boot       ids.Boot
	session    uint64
	start      uint64
	highestSeq uint64
	lastBeatAt time.Duration
	links      []linkSeq
}

type linkSeq struct {
	iface string
	seq   uint64
}

type bootSeq struct {
	boot ids.Boot
	seq  uint64
}

// outdatedProcess is a process whose beats are long over, and when it was last told its newest sequence. That does no harm if
// it is a recording; a machine that was set back to a snapshot with its memory learns what it has forgotten.
type outdatedProcess struct {
	boot      ids.Boot
	session   uint64
	repliedAt time.Duration
}

// candidate is a process that was heard but has not yet proved that it knows our session.
type candidate struct {
	boot       ids.Boot
	session    uint64
	start      uint64
	seq        uint64
	lastBeatAt time.Duration
	repliedAt  time.Duration
	hasReplied bool // answered holds a time
}

// NewReplayFilter returns a Judge of the process whose session is own. interval spaces the answers to
// one unverified session (one per half an interval); window is the furthest a beat may lag
// behind the newest one of its peer.
func NewReplayFilter(session uint64, interval, window time.Duration) *ReplayFilter {
	f := &ReplayFilter{session: session, peers: map[ids.Node]*peerRecord{}}
	f.SetTimings(interval, window)
	return f
}

// SetTimings replaces the timings given to NewReplayFilter.
func (f *ReplayFilter) SetTimings(interval, window time.Duration) {
	f.replyInterval = interval / 2
	f.window = window
}

// SetPeers forgets every peer that is not listed. A Judge only learns of listed peers.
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

// Check says what a beat read at time now from the local interface iface is worth; now is of the clock that this
// process takes its own sequences from. answer asks the caller to send the peer a beat at once that echoes b.Session,
// so that two new processes know each other within a round trip. Answers are limited per session. A beat that is older
// than what was heard of its boot is answered in the same way: see Heard.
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
		if f.isRolledBack(now, b, rec.highestSeq(b.Boot)) {
			return RolledBack, rec.recordOutdated(now, b, f.replyInterval)
		}
		return Replayed, rec.recordOutdated(now, b, f.replyInterval)
	case isCurrent && b.Echo == f.session:
		return rec.current.acceptSeq(now, iface, b.Seq, rec), false
	case isCurrent:
		return Unverified, false
	case b.Echo != f.session:
		return rec.recordCandidate(now, b, f.replyInterval)
	case rec.isFromEarlierBoot(b) && (rec.highestSeq(b.Boot) > 0 || now-rec.current.lastBeatAt <= f.window):
		return Replayed, false
	}
	rec.setCurrent(b)
	return rec.current.acceptSeq(now, iface, b.Seq, rec), true
}

// isRolledBack recognises a machine whose clock went back, and not a recording of it: the beat answers one that left here
// within the window, so it was built since, and yet it is further behind the newest of its boot than the window.
func (f *ReplayFilter) isRolledBack(now time.Duration, b Beat, newest uint64) bool {
	return b.Echo == f.session && b.Heard != 0 && now-time.Duration(b.Heard) <= f.window &&
		newest-b.Seq > uint64(2*f.window)
}

// NextEcho returns the session to echo in the next regular beat to the peer, 0 for none. It is the current process's. If
// another process was heard later that can follow the current one (same boot, or a higher start counter), or any other
// once the current one is silent for longer than the window, the two take turns: whoever replays an old packet then
// costs the true peer every second echo at most, and a restarted peer is answered even if the answer asked for by Check
// was lost.
func (f *ReplayFilter) NextEcho(now time.Duration, peer ids.Node) uint64 {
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

// HighestAccepted returns the sequence of the newest beat accepted from that process of a peer, 0 for none; of an outdated
// process, that of the newest accepted of its boot. It is ahead of a process that was set back in time.
func (f *ReplayFilter) HighestAccepted(peer ids.Node, session uint64) uint64 {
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

// recordOutdated notes a process whose beats are long over, and reports whether it is to be answered.
func (rec *peerRecord) recordOutdated(now time.Duration, b Beat, replyInterval time.Duration) bool {
	if rec.outdated.session != 0 && now-rec.outdated.repliedAt < replyInterval {
		return false
	}
	rec.outdated = outdatedProcess{boot: b.Boot, session: b.Session, repliedAt: now}
	return true
}

func (p *peerProcess) isSenderOf(b Beat) bool { return p.boot == b.Boot && p.session == b.Session }

// isFarAhead reports whether the process was heard so much later that a beat says nothing about now.
func (p *peerProcess) isFarAhead(seq uint64, window time.Duration) bool {
	return seq < p.highestSeq && p.highestSeq-seq > uint64(max(window, 0))
}

// acceptSeq applies the sequence rules within one process.
func (p *peerProcess) acceptSeq(now time.Duration, iface string, seq uint64, rec *peerRecord) Verdict {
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
	rec.recordSeq(p.boot, p.highestSeq)
	return Accepted
}

// isFromEarlierBoot says that by its start counter a beat belongs to a boot before the current one. Only
// a restored state directory makes that wrong; then the boot is one that was never heard.
func (rec *peerRecord) isFromEarlierBoot(b Beat) bool {
	return rec.current != nil && b.Boot != rec.current.boot && b.Start <= rec.current.start
}

// highestSeq returns the highest sequence accepted of a boot, 0 if none.
func (rec *peerRecord) highestSeq(b ids.Boot) uint64 {
	for _, m := range rec.boots {
		if m.boot == b {
			return m.seq
		}
	}
	return 0
}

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

// recordCandidate notes a process that does not know our session yet.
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

// evictCandidate makes room for a candidate with the given start counter. The lowest counter goes first,
// and among equals the one heard longest ago: recordings are older than the living.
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

// findChallenger returns the candidate that may deserve an echo besides, or instead of, the current process: the one with
// the highest start counter, then the one heard last.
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

// setCurrent makes the process of a beat the current one.
func (rec *peerRecord) setCurrent(b Beat) {
	rec.current = &peerProcess{boot: b.Boot, session: b.Session, start: b.Start}
	rec.candidates = slices.DeleteFunc(rec.candidates, func(c candidate) bool {
		return c.boot == b.Boot && (c.session == b.Session || c.seq <= b.Seq)
	})
}
