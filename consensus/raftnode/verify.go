package raftnode

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// A round proves that this node led at some moment after the round began: a majority of the voters has answered, to a
// request that was sent after the question, that its term is the one in which this node leads. DESIGN.md has the proof.
//
// Raft's own VerifyLeader does not prove it: it counts an answer to a heartbeat that was under way when it was called
// (notifyAll in replication.go of hashicorp/raft).

const (
	// roundPollInterval is how often a round asks again who has not answered, and looks whether this node still leads.
	roundPollInterval = 10 * time.Millisecond
	// roundElectionTimeouts is how many election timeouts a round may last.
	roundElectionTimeouts = 2
)

// roundQueue has callers share them: who comes while one is under way waits for the next, which begins after he came.
type roundQueue struct {
	mu      sync.Mutex
	running bool
	next    *verifyRound
}

type verifyRound struct {
	done chan struct{}
	err  error
}

// join returns the round that begins next, and whether the caller has to see to it that there is one.
func (r *roundQueue) join() (next *verifyRound, first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &verifyRound{done: make(chan struct{})}
	}
	first, r.running = !r.running, true
	return r.next, first
}

// takeNext takes the round that nobody can join any more; nil when nobody waits.
func (r *roundQueue) takeNext() *verifyRound {
	r.mu.Lock()
	defer r.mu.Unlock()
	current := r.next
	r.next, r.running = nil, current != nil
	return current
}

// VerifyLeader returns nil when this node has led at some moment since the call, as a majority of the voters has
// confirmed since. The error wraps ErrNotLeader or ErrUnknown. Calls that come together share a round.
func (n *Node) VerifyLeader(ctx context.Context) error {
	r, first := n.rounds.join()
	if first && !n.spawn(n.runRounds) {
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

// runRounds runs one round after the other while somebody waits for one.
func (n *Node) runRounds() {
	for current := n.rounds.takeNext(); current != nil; current = n.rounds.takeNext() {
		current.err = n.runRound()
		close(current.done)
	}
}

// runRound asks the voters until a majority has confirmed that this node leads.
func (n *Node) runRound() error {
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

// startTally begins to count who confirms that this node leads. The term is read before the configuration.
func (n *Node) startTally() (*termTally, error) {
	term := n.leaderTerm()
	if term == 0 {
		return nil, ErrNotLeader
	}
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

// checkTally is the outcome of a tally that is done. Those who have confirmed it must know of nothing that this process
// has forgotten. And this node's own term is read once more: its word is one of them.
func (n *Node) checkTally(c *termTally) error {
	if later := c.higherTermSeen(); later != 0 {
		n.wakeReplication() // raft finds out with its next entry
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

// leaderTerm returns the term in which this node leads, 0 where it does not.
func (n *Node) leaderTerm() uint64 {
	term := n.trans.stableTerm()
	if n.raft.State() != raft.Leader || n.trans.stableTerm() != term {
		return 0
	}
	return term
}

// AdvertisedTerm is what this node's heartbeats say of its raft: its term, and whether it leads in it. A term of 0 says nothing:
// the term is changing, or the node's votes are held back and its store may have forgotten a term.
func (n *Node) AdvertisedTerm() (term uint64, leads bool) {
	if n.trans.votes.isClosed() {
		return 0, false
	}
	if term = n.leaderTerm(); term != 0 && !n.trans.isStalled() {
		return term, true
	}
	return n.trans.stableTerm(), false
}

// probeTerm asks a node for its term, for a tally that runs. One question at a time is on its way to a node; a round for
// which an earlier one came too soon asks again.
func (t *transport) probeTerm(to ids.Node, c *termTally) {
	if t.isStalled() {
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
			t.recordContact(to, resp.LastLog)
		}
		// A node whose votes are held back marks its answer (handleHeartbeat).
		if resp.Term > c.term || resp.Success && !resp.NoRetryBackoff {
			c.record(to, resp.Term)
		}
	}) {
		f.probing.Store(false)
	}
}

// newHeartbeat is the request that raft sends as a leader to be heard.
func (t *transport) newHeartbeat(term uint64) *raft.AppendEntriesRequest {
	self := t.LocalAddr()
	return &raft.AppendEntriesRequest{Term: term, RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: t.EncodePeer(raft.ServerID(self), self)}}
}

// termTally counts who has confirmed a term since it began.
type termTally struct {
	term uint64
	done chan struct{} // closed when enough have, or one knows a later term

	mu         sync.Mutex
	pending    map[ids.Node]bool // who has not
	needed     int               // how many more of them
	higherTerm uint64            // the later term
	confirmed  []ids.Node        // who has; to be read when it is done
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

// record notes that a node's term was that at some moment since the tally began, or is a later one.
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

// higherTermSeen is the term that ended it, 0 where enough have confirmed its own.
func (c *termTally) higherTermSeen() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.higherTerm
}

// pendingVoters lists who has not confirmed it.
func (c *termTally) pendingVoters() []ids.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]ids.Node, 0, len(c.pending))
	for n := range c.pending {
		out = append(out, n)
	}
	return out
}
