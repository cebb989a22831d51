package raftnode

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// TestLongAwayIsServedAtOnce: raft alone waits up to 10 s before it sends anything to a node that was away
// for long. After 7.5 s of absence it waits for another three or four.
func TestLongAwayIsServedAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.up()
		lead := c.leader()
		var late *member
		for _, m := range c.members {
			if m != lead {
				late = m
			}
		}
		c.stop(late)
		c.propose("one")
		time.Sleep(7500 * time.Millisecond)
		c.propose("two")
		if c.leader() != lead {
			t.Fatal("the absence of a follower caused an election")
		}
		last := lead.node.LastIndex()
		c.start(late)
		begin := time.Now()
		wait.Until(t, 15*time.Second, "the node that was away has everything", func() bool { return late.node.LastIndex() >= last })
		took := time.Since(begin)
		t.Logf("everything %d ms after its return", took.Milliseconds())
		if took > 2*time.Second {
			t.Errorf("it waited %v", took)
		}
		c.agree(2)
	})
}

// TestAwayEndsWithLeadership: what waits for a node that is away ends when it answers, when another leads, and when the
// mesh knows no such node.
func TestAwayEndsWithLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.up()
		lead := c.leader()
		tr, term := lead.node.trans, lead.node.Term()
		to := c.members[0]
		if to == lead {
			to = c.members[1]
		}
		if err := tr.awaitReturn("node9", term); err != nil {
			t.Errorf("nobody said that it is away: %v", err)
		}
		tr.note("node9", errAway)
		if err := tr.awaitReturn("node9", term); err == nil {
			t.Error("a node that the mesh does not know answers")
		}
		ends := func(what string, f func()) {
			t.Helper()
			c.stop(to)
			wait.Until(t, 10*time.Second, "it is away", func() bool {
				tr.mu.Lock()
				defer tr.mu.Unlock()
				return tr.followers[to.name].back != nil
			})
			done := make(chan error, 1)
			go func() { done <- tr.awaitReturn(raft.ServerID(to.name), term) }()
			select {
			case err := <-done:
				t.Fatalf("%s: it did not wait: %v", what, err)
			case <-time.After(3 * awayLook):
			}
			f()
			select {
			case <-done:
			case <-time.After(10 * time.Second):
				t.Fatalf("%s: it waits still", what)
			}
		}
		ends("it answers", func() { c.start(to) })
		ends("another leads", func() {
			for _, m := range c.members {
				if m != to && m != lead {
					if err := lead.node.Transfer(wait.Context(t, 5*time.Second), m.name); err != nil {
						t.Fatal(err)
					}
				}
			}
		})
	})
}
