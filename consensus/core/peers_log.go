package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// pace is how far another node has come in the log, by its heartbeats and on this node's clock. Nobody's clock is
// compared, and no entry is timed: a mark is set at this node's newest entry, and moved on when the other has reached
// it.
type pace struct {
	session uint64
	applied uint64        // the newest entry that it said it has applied
	rose    time.Duration // when that rose, or when the process began; 0: neither was seen
	mark    uint64        // an entry that this node had applied
	set     time.Duration // when the mark was set
	took    time.Duration // how long the one before was on its way; 0 where the other was level then
}

// hearPace takes in how far the sender of a heartbeat has come. A process that has just started reads its log first:
// nothing from before counts against it.
func (p *peers) hearPace(b heartbeat.Beat) {
	peer := p.paces[b.From]
	if peer == nil || peer.session != b.Session {
		peer = &pace{session: b.Session, applied: b.Applied, set: p.now, mark: p.st.Index}
		p.paces[b.From] = peer
	}
	if b.Applied > peer.applied {
		peer.rose = p.now
	}
	peer.applied = b.Applied
	switch {
	case b.Applied >= p.st.Index:
		peer.mark, peer.set, peer.took = p.st.Index, p.now, 0
	case b.Applied >= peer.mark:
		peer.mark, peer.set, peer.took = p.st.Index, p.now, p.now-peer.set
	}
}

// began takes in that a node has announced itself: its process has written to its disk when it opened its store.
func (p *peers) began(cmd state.NodeUp) {
	peer := p.paces[cmd.Node]
	if peer == nil || peer.session != cmd.Session {
		peer = &pace{session: cmd.Session, set: p.now, mark: p.st.Index}
		p.paces[cmd.Node] = peer
	}
	peer.rose = p.now
}

// lag says for how long a node has lacked entries that this one has, 0 where it lacks none, and for how long it has
// not taken in a new one.
func (p *peers) lag(n ids.Node) (lag, still time.Duration) {
	peer := p.paces[n]
	if peer == nil || n == p.opt.Self {
		return 0, 0
	}
	if peer.applied < p.st.Index {
		lag = max(p.now-peer.set, peer.took, 1)
	}
	return lag, p.now - peer.rose
}

// latePace takes the time out during which this process did not run.
func (p *peers) latePace(move func(time.Duration) time.Duration) {
	for _, peer := range p.paces {
		peer.rose, peer.set = move(peer.rose), move(peer.set)
	}
	for n, at := range p.mute {
		p.mute[n] = move(at)
	}
}

// setMute takes in who does not answer raft.
func (p *peers) setMute(list []ids.Node) {
	for n := range p.mute {
		if !slices.Contains(list, n) {
			delete(p.mute, n)
			p.unmuted[n] = p.now
		}
	}
	for _, n := range list {
		since(p.mute, n, p.now)
	}
	p.changed()
}

// unanswered is for how long a node has not answered raft; 0 while it does.
func (p *peers) unanswered(n ids.Node) time.Duration {
	if at, ok := p.mute[n]; ok {
		return p.timing.Dead + p.now - at
	}
	return 0
}

// justUnmuted reports whether a node has answered raft again for less time than an owner may go without a lease.
func (p *peers) justUnmuted(n ids.Node) bool {
	at, ok := p.unmuted[n]
	return ok && !p.passed(at, p.timing.LostTimeout())
}

// replicates reports whether a node can be counted on to store an entry: it is heard, answers raft as far as this
// node knows, and its log does not stand still.
func (p *peers) replicates(n ids.Node) bool {
	if n == p.opt.Self {
		return true
	}
	f := plan.NodeFact{Mute: p.unanswered(n)}
	f.Lag, f.Still = p.lag(n)
	return p.hears(n) && f.IsReplicating(p.timing)
}
