package raftnode

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// A verification round proves that this node was the leader at some point after the round began. It succeeds
// when a quorum of voters has reported, in response to requests sent after the round began, that its term is
// the one in which this node leads. DESIGN.md gives the proof.
//
// Raft's own VerifyLeader does not prove this, because it counts responses to heartbeats that were already in
// flight when it was called (notifyAll in replication.go of hashicorp/raft).

const (
	// roundPollInterval is how often a round probes the voters that have not confirmed yet, and checks that
	// this node is still the leader.
	roundPollInterval = 10 * time.Millisecond
	// roundElectionTimeouts is the maximum duration of a round, in election timeouts.
	roundElectionTimeouts = 2
)

// roundQueue lets concurrent callers share verification rounds. A caller that arrives during a round waits for
// the next one, so that its round always begins after its call.
type roundQueue struct {
	mu      sync.Mutex
	running bool
	next    *verifyRound
}

// verifyRound is the result of one verification round. err is valid once done is closed.
type verifyRound struct {
	done chan struct{}
	err  error
}

// join returns the next round to begin. If first is true, no goroutine is running rounds, and the caller must
// start one.
func (r *roundQueue) join() (next *verifyRound, first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &verifyRound{done: make(chan struct{})}
	}
	first, r.running = !r.running, true
	return r.next, first
}

// takeNext returns the next round and closes it to further callers. It returns nil if no caller is waiting.
func (r *roundQueue) takeNext() *verifyRound {
	r.mu.Lock()
	defer r.mu.Unlock()
	current := r.next
	r.next, r.running = nil, current != nil
	return current
}

// VerifyLeader returns nil if a quorum of voters confirms that this node was the leader at some point after the
// call began. Otherwise the error wraps ErrNotLeader or ErrUnknown. Concurrent calls share a round.
func (n *Node) VerifyLeader(ctx context.Context) error {
	r, first := n.rounds.join()
	if first && !n.spawn(n.runVerifyRounds) {
		return fmt.Errorf("%w: the node is shut down", ErrNotLeader)
	}
	select {
	case <-r.done:
		return r.err
	case <-n.quit:
		return fmt.Errorf("%w: the node is shut down", ErrNotLeader)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}
}

// runVerifyRounds runs one round after another for as long as callers are waiting.
func (n *Node) runVerifyRounds() {
	for current := n.rounds.takeNext(); current != nil; current = n.rounds.takeNext() {
		current.err = n.runVerifyRound()
		close(current.done)
	}
}

// runVerifyRound probes the voters until a quorum confirms that this node is the leader, the node loses its
// leadership, or the round times out.
func (n *Node) runVerifyRound() error {
	c, err := n.startTally()
	if err != nil {
		return err
	}
	ticker := time.NewTicker(roundPollInterval)
	defer ticker.Stop()
	for deadline := time.Now().Add(roundElectionTimeouts * n.trans.timing.Load().RaftElection); ; {
		for _, v := range c.pendingVoters() {
			n.trans.probeTerm(v, c)
		}
		select {
		case <-c.done:
			return n.checkTally(c)
		case <-n.quit:
			return fmt.Errorf("%w: the node is shut down", ErrNotLeader)
		case <-ticker.C:
		}
		switch {
		case n.leaderTerm() != c.term:
			return ErrNotLeader
		case time.Now().After(deadline):
			return fmt.Errorf("%w: no quorum responded", ErrUnknown)
		}
	}
}

// startTally returns an empty tally for the term in which this node leads. It must read the term before the
// configuration.
func (n *Node) startTally() (*termTally, error) {
	term := n.leaderTerm()
	if term == 0 {
		return nil, ErrNotLeader
	}
	n.trans.roundHistory.record(term)
	var others []ids.Node
	voters, own := 0, 0
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		switch name := ids.Node(s.ID); {
		case s.Suffrage != raft.Voter:
			continue
		case name == n.opts.Name:
			own = 1
		default:
			others = append(others, name)
		}
		voters++
	}
	return newTermTally(term, voters/2+1-own, others...), nil
}

// checkTally returns the result of a finished tally. It checks that none of the confirming voters reveals a
// rollback of this process. It then reads this node's own term again, because this node counts toward the
// quorum.
func (n *Node) checkTally(c *termTally) error {
	if later := c.higherTermSeen(); later != 0 {
		n.wakeReplication() // Raft learns of the later term with its next entry.
		return fmt.Errorf("%w: there is a later term, %d", ErrNotLeader, later)
	}
	for _, v := range c.confirmed {
		if !n.trans.checkNotRolledBack(v) {
			return fmt.Errorf("%w: %w", ErrNotLeader, errRolledBack)
		}
	}
	if n.leaderTerm() != c.term {
		return ErrNotLeader
	}
	return nil
}

// leaderTerm returns the term in which this node is the leader, or 0 if it is not the leader.
func (n *Node) leaderTerm() uint64 {
	term := n.trans.currentTermOrZero()
	if n.raft.State() != raft.Leader || n.trans.currentTermOrZero() != term {
		return 0
	}
	return term
}

// AdvertisedTerm returns the Raft status that this node's heartbeats carry: its term, and whether it is the
// leader in that term. A term of 0 carries no information. It is returned while the term is changing, and while
// the node's votes are held because its store may have forgotten a term.
func (n *Node) AdvertisedTerm() (term uint64, leads bool) {
	if n.trans.votes.isClosed() {
		return 0, false
	}
	if term = n.leaderTerm(); term != 0 && !n.trans.isUnfitToLead() {
		return term, true
	}
	return n.trans.currentTermOrZero(), false
}

// probeTerm asks a voter for its term in the background and records the response in c. At most one probe per
// voter is in flight. If an earlier round's probe is still in flight, probeTerm does nothing, and the round
// tries again later.
func (t *transport) probeTerm(to ids.Node, c *termTally) {
	if t.isUnfitToLead() {
		return
	}
	if raft.ServerID(to) == witnessVoteID {
		if minTerm, held, _ := t.witnessVoteStatus(); held {
			c.record(to, max(c.term, minTerm))
		}
		return
	}
	f := t.follower(to)
	if !f.probing.CompareAndSwap(false, true) {
		return
	}
	if !t.spawn(func() {
		defer f.probing.Store(false)
		var resp raft.AppendEntriesResponse
		if t.sendHeartbeat(to, t.newHeartbeat(c.term), &resp) != nil {
			return
		}
		if resp.Term == c.term {
			t.recordContact(to, resp.Term, resp.LastLog)
		}
		// A node whose votes are held sets NoRetryBackoff (see handleHeartbeat), and its confirmation does not
		// count.
		if resp.Term > c.term || resp.Success && !resp.NoRetryBackoff {
			c.record(to, resp.Term)
		}
	}) {
		f.probing.Store(false)
	}
}

// newHeartbeat returns the request that Raft sends as a leader's heartbeat.
func (t *transport) newHeartbeat(term uint64) *raft.AppendEntriesRequest {
	self := t.LocalAddr()
	return &raft.AppendEntriesRequest{Term: term, RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: t.EncodePeer(raft.ServerID(self), self)}}
}

// termTally counts the voters that have confirmed a term since the tally was created.
type termTally struct {
	term uint64
	done chan struct{} // closed on a quorum or a higher term

	mu         sync.Mutex
	pending    map[ids.Node]bool // voters that have not confirmed
	needed     int               // confirmations still required
	higherTerm uint64            // higher term that ended the tally
	confirmed  []ids.Node        // voters that have confirmed; read only after done is closed
}

func newTermTally(term uint64, need int, voters ...ids.Node) *termTally {
	c := &termTally{term: term, done: make(chan struct{}), pending: map[ids.Node]bool{}, needed: need}
	for _, n := range voters {
		c.pending[n] = true
	}
	if need <= 0 {
		close(c.done)
	}
	return c
}

// record records the term that a voter had at some point since the tally was created. The tally's own term
// counts as a confirmation, a higher term ends the tally, and a lower term is ignored.
func (c *termTally) record(from ids.Node, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.pending[from] || c.needed <= 0 || c.higherTerm != 0 || term < c.term {
		return
	}
	if term > c.term {
		c.higherTerm = term
		close(c.done)
		return
	}
	delete(c.pending, from)
	c.confirmed = append(c.confirmed, from)
	if c.needed--; c.needed == 0 {
		close(c.done)
	}
}

// higherTermSeen returns the higher term that ended the tally, or 0 if there was none.
func (c *termTally) higherTermSeen() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.higherTerm
}

// pendingVoters returns the voters that have not confirmed the term.
func (c *termTally) pendingVoters() []ids.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]ids.Node, 0, len(c.pending))
	for n := range c.pending {
		out = append(out, n)
	}
	return out
}
