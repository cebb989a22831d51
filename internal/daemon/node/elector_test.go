//go:build integration

package node

import (
	"slices"
	"sync"
	"testing"
	"time"
)

// An elector starts an election when a test has started or stopped a node and there is no leader. This lets a
// cluster have Raft timeouts that are too long to expire under load, without every test waiting for them. It
// starts at most one election per change; if that fails, the timeouts apply as usual.
type elector struct {
	mu        sync.Mutex
	nodes     []*Node // running nodes
	due       bool    // nodes has changed, and no leader has been seen or proposed since
	candidate *Node   // node that last started an election; nil once a leader is seen
	disabled  bool
}

// newElector returns an elector that runs until the test ends.
func newElector(t *testing.T) *elector {
	e := &elector{}
	ctx, done := t.Context(), make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			e.step()
		}
	}()
	return e
}

// disable leaves all further elections to the nodes. Tests of elections call it.
func (e *elector) disable() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.disabled = true
}

func (e *elector) add(n *Node) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.nodes, e.due = append(e.nodes, n), true
}

func (e *elector) remove(n *Node) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.nodes, e.due = slices.DeleteFunc(e.nodes, func(x *Node) bool { return x == n }), true
}

// step starts the election that is due, as soon as a node can win it.
func (e *elector) step() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if slices.ContainsFunc(e.nodes, func(n *Node) bool { return n.raft.IsLeader() }) {
		e.due, e.candidate = false, nil
		return
	}
	// A second election would depose the winner of one that is still in progress.
	if e.disabled || !e.due || slices.Contains(e.nodes, e.candidate) {
		return
	}
	for _, n := range e.nodes {
		if e.canWin(n) && n.raft.Stand(0) {
			e.due, e.candidate = false, n
			return
		}
	}
}

// canWin reports whether a quorum of the voters is running, may vote, and has a log that is no longer than the
// candidate's.
func (e *elector) canWin(candidate *Node) bool {
	servers, _, err := candidate.raft.Servers()
	if err != nil {
		return false
	}
	voters, votes := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if slices.ContainsFunc(e.nodes, func(n *Node) bool {
			return n.self == s.Name && !n.raft.VotesHeld() && n.raft.LastIndex() <= candidate.raft.LastIndex()
		}) {
			votes++
		}
	}
	return 2*votes > voters
}
