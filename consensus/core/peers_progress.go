package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// logProgress tracks how far another node has applied the log, according to its heartbeats and on this node's
// clock. It neither compares clocks nor times each entry. Instead it sets a mark at this node's newest entry,
// and moves the mark when the other node reaches it.
type logProgress struct {
	session    uint64
	applied    uint64        // newest index that the node has reported as applied
	advancedAt time.Duration // when applied last increased or the node announced itself, or 0
	mark       uint64        // this node's applied index when the mark was set
	markedAt   time.Duration
	lastLag    time.Duration // time that the node took to reach the previous mark, or 0 if it was then up to date
}

// updateProgress records the applied index in a heartbeat. Tracking starts over for a new process, which must
// first replay its log, so that earlier lag does not count against it.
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

// onNodeUp counts an announcement as progress, because the new process wrote to its disk when it opened its
// Raft store.
func (p *peers) onNodeUp(cmd state.NodeUp) {
	peer := p.progress[cmd.Node]
	if peer == nil || peer.session != cmd.Session {
		peer = &logProgress{session: cmd.Session, markedAt: p.now, mark: p.st.Index}
		p.progress[cmd.Node] = peer
	}
	peer.advancedAt = p.now
}

// lag returns how long node n has lacked entries that this node has, or 0 if it lacks none, and how long it has
// not applied a new entry.
func (p *peers) lag(n ids.Node) (lag, stalled time.Duration) {
	peer := p.progress[n]
	if peer == nil || n == p.opt.Self {
		return 0, 0
	}
	if peer.applied < p.st.Index {
		lag = max(p.now-peer.markedAt, peer.lastLag, 1)
	} else if p.uncommitted != 0 && p.isVoter(n) && p.elapsedOrWake(p.uncommittedSince, p.timing.Dead) {
		// A node that is needed for quorum cannot fall behind, because nothing is committed without it.
		lag = p.now - p.uncommittedSince
	}
	return lag, p.now - peer.advancedAt
}

// discountPauseFromProgress shifts the progress timestamps by the time in which this process did not run.
func (p *peers) discountPauseFromProgress(shift func(time.Duration) time.Duration) {
	for _, peer := range p.progress {
		peer.advancedAt, peer.markedAt = shift(peer.advancedAt), shift(peer.markedAt)
	}
	p.uncommittedSince = shift(p.uncommittedSince)
	for n, at := range p.unresponsiveSince {
		p.unresponsiveSince[n] = shift(at)
	}
}

func (p *peers) setUncommitted(index uint64) { p.uncommitted, p.uncommittedSince = index, p.now }

// setUnresponsive records which nodes do not answer Raft messages.
func (p *peers) setUnresponsive(list []ids.Node) {
	for n := range p.unresponsiveSince {
		if !slices.Contains(list, n) {
			delete(p.unresponsiveSince, n)
			p.recoveredAt[n] = p.now
		}
	}
	for _, n := range list {
		ageOrStartTimer(p.unresponsiveSince, n, p.now)
	}
	p.requestReplan()
}

// unresponsiveFor returns how long node n has not answered Raft messages, or 0 if it is answering.
func (p *peers) unresponsiveFor(n ids.Node) time.Duration {
	if at, ok := p.unresponsiveSince[n]; ok {
		return p.timing.Dead + p.now - at
	}
	return 0
}

func (p *peers) setAnswered(e RaftAnswered) {
	p.answered = e
	p.requestReplan()
}

// awaitsFirstAnswer reports whether this node leads, and node n has not answered any of its Raft messages in this term.
func (p *peers) awaitsFirstAnswer(n ids.Node) bool {
	return p.isLeader() && n != p.opt.Self && p.answered.Term == p.term && !slices.Contains(p.answered.Nodes, n)
}

// hasRecentlyRecovered reports whether node n resumed answering Raft messages less than Timing.OwnerLostTimeout ago,
// which is how long an owner may go without a lease.
func (p *peers) hasRecentlyRecovered(n ids.Node) bool {
	at, ok := p.recoveredAt[n]
	return ok && !p.elapsedOrWake(at, p.timing.OwnerLostTimeout())
}

// isReplicating reports whether node n can be relied on to store an entry. It must be reachable, must answer
// Raft messages as far as this node knows, and must not have a stalled log.
func (p *peers) isReplicating(n ids.Node) bool {
	if n == p.opt.Self {
		return true
	}
	f := plan.NodeFact{Mute: p.unresponsiveFor(n)}
	f.Lag, f.Still = p.lag(n)
	return p.isReachable(n) && f.IsReplicating(p.timing)
}

// recordCommand notes that the command at the given log index has been applied.
func (s *shared) recordCommand(index uint64) {
	s.recentCommands = append(s.recentCommands[max(0, len(s.recentCommands)-TransferLag):], index)
}

// isWithinTransferLag reports whether a node with the given applied index lacks at most TransferLag commands. The difference
// between two indexes overstates that, because any number of barriers can lie between two commands.
func (s *shared) isWithinTransferLag(applied uint64) bool {
	return applied+TransferLag >= s.st.Index || len(s.recentCommands) > 0 && applied >= s.recentCommands[0]
}
