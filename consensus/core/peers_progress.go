package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// logProgress is how far another node has come in the log, by its heartbeats and on this node's clock. Nobody's clock is
// compared, and no entry is timed: a mark is set at this node's newest entry, and moved on when the other has reached
// it.
type logProgress struct {
	session    uint64
	applied    uint64        // the newest entry that it said it has applied
	advancedAt time.Duration // when that rose, or when the process began; 0: neither was seen
	mark       uint64        // an entry that this node had applied
	markedAt   time.Duration // when the mark was set
	lastLag    time.Duration // how long the one before was on its way; 0 where the other was level then
}

// updateProgress takes in how far the sender of a heartbeat has come. A process that has just started reads its log first:
// nothing from before counts against it.
func (p *peers) updateProgress(b heartbeat.Beat) {
	peer := p.progress[b.From]
	if peer == nil || peer.session != b.Session {
		peer = &logProgress{session: b.Session, applied: b.Applied, markedAt: p.now, mark: p.st.Index}
		p.progress[b.From] = peer
	}
	if b.Applied > peer.applied {
		peer.advancedAt = p.now
	}
	peer.applied = b.Applied
	switch {
	case b.Applied >= p.st.Index:
		peer.mark, peer.markedAt, peer.lastLag = p.st.Index, p.now, 0
	case b.Applied >= peer.mark:
		peer.mark, peer.markedAt, peer.lastLag = p.st.Index, p.now, p.now-peer.markedAt
	}
}

// onNodeUp takes in that a node has announced itself: its process has written to its disk when it opened its store.
func (p *peers) onNodeUp(cmd state.NodeUp) {
	peer := p.progress[cmd.Node]
	if peer == nil || peer.session != cmd.Session {
		peer = &logProgress{session: cmd.Session, markedAt: p.now, mark: p.st.Index}
		p.progress[cmd.Node] = peer
	}
	peer.advancedAt = p.now
}

// lag says for how long a node has lacked entries that this one has, 0 where it lacks none, and for how long it has
// not taken in a new one.
func (p *peers) lag(n ids.Node) (lag, stalled time.Duration) {
	peer := p.progress[n]
	if peer == nil || n == p.opt.Self {
		return 0, 0
	}
	if peer.applied < p.st.Index {
		lag = max(p.now-peer.markedAt, peer.lastLag, 1)
	}
	return lag, p.now - peer.advancedAt
}

// discountProgressDelay takes the time out during which this process did not run.
func (p *peers) discountProgressDelay(shift func(time.Duration) time.Duration) {
	for _, peer := range p.progress {
		peer.advancedAt, peer.markedAt = shift(peer.advancedAt), shift(peer.markedAt)
	}
	for n, at := range p.unresponsiveSince {
		p.unresponsiveSince[n] = shift(at)
	}
}

// setUnresponsive takes in who does not answer raft.
func (p *peers) setUnresponsive(list []ids.Node) {
	for n := range p.unresponsiveSince {
		if !slices.Contains(list, n) {
			delete(p.unresponsiveSince, n)
			p.recoveredAt[n] = p.now
		}
	}
	for _, n := range list {
		ageOrStart(p.unresponsiveSince, n, p.now)
	}
	p.requestReplan()
}

// unresponsiveFor is for how long a node has not answered raft; 0 while it does.
func (p *peers) unresponsiveFor(n ids.Node) time.Duration {
	if at, ok := p.unresponsiveSince[n]; ok {
		return p.timing.Dead + p.now - at
	}
	return 0
}

// hasRecentlyRecovered reports whether a node has answered raft again for less time than an owner may go without a lease.
func (p *peers) hasRecentlyRecovered(n ids.Node) bool {
	at, ok := p.recoveredAt[n]
	return ok && !p.hasElapsed(at, p.timing.LostTimeout())
}

// isReplicating reports whether a node can be counted on to store an entry: it is heard, answers raft as far as this
// node knows, and its log does not stand still.
func (p *peers) isReplicating(n ids.Node) bool {
	if n == p.opt.Self {
		return true
	}
	f := plan.NodeFact{Mute: p.unresponsiveFor(n)}
	f.Lag, f.Still = p.lag(n)
	return p.isReachable(n) && f.IsReplicating(p.timing)
}
