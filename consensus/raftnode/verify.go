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
	// roundLook is how often a round asks again who has not answered, and looks whether this node still leads.
	roundLook = 10 * time.Millisecond
	// roundLimit is how many election timeouts a round may last.
	roundLimit = 2
)

// rounds has callers share them: who comes while one is under way waits for the next, which begins after he came.
type rounds struct {
	mu    sync.Mutex
	under bool
	next  *round
}

type round struct {
	done chan struct{}
	err  error
}

// join returns the round that begins next, and whether the caller has to see to it that there is one.
func (r *rounds) join() (next *round, first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &round{done: make(chan struct{})}
	}
	first, r.under = !r.under, true
	return r.next, first
}

// begin takes the round that nobody can join any more; nil when nobody waits.
func (r *rounds) begin() *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.next
	r.next, r.under = nil, now != nil
	return now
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
	for now := n.rounds.begin(); now != nil; now = n.rounds.begin() {
		now.err = n.round()
		close(now.done)
	}
}

// round asks the voters until a majority has confirmed that this node leads.
func (n *Node) round() error {
	c, err := n.tally()
	if err != nil {
		return err
	}
	look := time.NewTicker(roundLook)
	defer look.Stop()
	for end := time.Now().Add(roundLimit * n.trans.timing.Load().RaftElection); ; {
		for _, v := range c.missing() {
			n.trans.question(v, c)
		}
		select {
		case <-c.done:
			return n.counted(c)
		case <-n.quit:
			return fmt.Errorf("%w: the node is shut down", ErrNotLeader)
		case <-look.C:
		}
		switch {
		case n.leading() != c.term:
			return ErrNotLeader
		case time.Now().After(end):
			return fmt.Errorf("%w: no quorum responded", ErrUnknown)
		}
	}
}

// tally begins to count who confirms that this node leads. The term is read before the configuration.
func (n *Node) tally() (*tally, error) {
	term := n.leading()
	if term == 0 {
		return nil, ErrNotLeader
	}
	var others []ids.Node
	voters, own := 0, 0
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		switch name := ids.Node(s.ID); {
		case s.Suffrage != raft.Voter:
			continue
		case name == n.o.Name:
			own = 1
		default:
			others = append(others, name)
		}
		voters++
	}
	return newTally(term, voters/2+1-own, others...), nil
}

// counted is the outcome of a tally that is done. Those who have confirmed it must know of nothing that this process
// has forgotten. And this node's own term is read once more: its word is one of them.
func (n *Node) counted(c *tally) error {
	if later := c.later(); later != 0 {
		n.wake() // raft finds out with its next entry
		return fmt.Errorf("%w: there is a later term, %d", ErrNotLeader, later)
	}
	for _, v := range c.sure {
		if !n.trans.remembers(v) {
			return fmt.Errorf("%w: %w", ErrNotLeader, errSetBack)
		}
	}
	if n.leading() != c.term {
		return ErrNotLeader
	}
	return nil
}

// leading returns the term in which this node leads, 0 where it does not.
func (n *Node) leading() uint64 {
	term := n.trans.term()
	if n.raft.State() != raft.Leader || n.trans.term() != term {
		return 0
	}
	return term
}

// Word is what this node's heartbeats say of its raft: its term, and whether it leads in it. A term of 0 says nothing:
// the term is changing, or the node's votes are held back and its store may have forgotten a term.
func (n *Node) Word() (term uint64, leads bool) {
	if n.trans.votes.shut() {
		return 0, false
	}
	if term = n.leading(); term != 0 && !n.trans.stalled() {
		return term, true
	}
	return n.trans.term(), false
}

// question asks a node for its term, for a tally that runs. One question at a time is on its way to a node; a round for
// which an earlier one came too soon asks again.
func (t *transport) question(to ids.Node, c *tally) {
	if t.stalled() {
		return
	}
	if raft.ServerID(to) == voteID {
		if least, is, _ := t.holds(); is {
			c.take(to, max(c.term, least))
		}
		return
	}
	f := t.follower(to)
	if !f.questioned.CompareAndSwap(false, true) {
		return
	}
	if !t.spawn(func() {
		defer f.questioned.Store(false)
		var resp raft.AppendEntriesResponse
		if t.heartbeat(to, t.emptyHeartbeat(c.term), &resp) != nil {
			return
		}
		if resp.Term == c.term {
			t.met(to, resp.LastLog)
		}
		// A node whose votes are held back marks its answer (answerHeartbeat).
		if resp.Term > c.term || resp.Success && !resp.NoRetryBackoff {
			c.take(to, resp.Term)
		}
	}) {
		f.questioned.Store(false)
	}
}

// emptyHeartbeat is the request that raft sends as a leader to be heard.
func (t *transport) emptyHeartbeat(term uint64) *raft.AppendEntriesRequest {
	self := t.LocalAddr()
	return &raft.AppendEntriesRequest{Term: term, RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: t.EncodePeer(raft.ServerID(self), self)}}
}

// tally counts who has confirmed a term since it began.
type tally struct {
	term uint64
	done chan struct{} // closed when enough have, or one knows a later term

	mu    sync.Mutex
	open  map[ids.Node]bool // who has not
	need  int               // how many more of them
	newer uint64            // the later term
	sure  []ids.Node        // who has; to be read when it is done
}

func newTally(term uint64, need int, of ...ids.Node) *tally {
	c := &tally{term: term, done: make(chan struct{}), open: map[ids.Node]bool{}, need: need}
	for _, n := range of {
		c.open[n] = true
	}
	if need <= 0 {
		close(c.done)
	}
	return c
}

// take notes that a node's term was that at some moment since the tally began, or is a later one.
func (c *tally) take(from ids.Node, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.open[from] || c.need <= 0 || c.newer != 0 || term < c.term {
		return
	}
	if term > c.term {
		c.newer = term
		close(c.done)
		return
	}
	delete(c.open, from)
	c.sure = append(c.sure, from)
	if c.need--; c.need == 0 {
		close(c.done)
	}
}

// later is the term that ended it, 0 where enough have confirmed its own.
func (c *tally) later() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newer
}

// missing lists who has not confirmed it.
func (c *tally) missing() []ids.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]ids.Node, 0, len(c.open))
	for n := range c.open {
		out = append(out, n)
	}
	return out
}
