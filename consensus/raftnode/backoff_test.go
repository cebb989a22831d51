package raftnode

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// TestReturningFollowerCatchesUpPromptly checks that a follower receives its entries soon after a long absence.
// Unmodified, Raft backs off for up to 10 s, and would wait another 3 to 4 s after an absence of 7.5 s.
func TestReturningFollowerCatchesUpPromptly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		var lagging *member
		for _, m := range c.members {
			if m != lead {
				lagging = m
			}
		}
		c.stop(lagging)
		c.propose("one")
		time.Sleep(7500 * time.Millisecond)
		c.propose("two")
		if c.waitForLeader() != lead {
			t.Fatal("the absence of a follower caused an election")
		}
		last := lead.node.LastIndex()
		c.start(lagging)
		begin := time.Now()
		wait.Until(t, 15*time.Second, "the node that was away has everything", func() bool { return lagging.node.LastIndex() >= last })
		took := time.Since(begin)
		t.Logf("the follower caught up %d ms after its return", took.Milliseconds())
		if took > 2*time.Second {
			t.Errorf("the follower took %v to catch up, want at most 2s", took)
		}
		c.waitForAgreement(2)
	})
}

// TestWaitUntilReachableEnds checks that the wait for an unreachable follower ends when the follower responds,
// when another node becomes the leader, and when the mesh does not know the follower.
func TestWaitUntilReachableEnds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		tr, term := lead.node.trans, lead.node.Term()
		to := c.members[0]
		if to == lead {
			to = c.members[1]
		}
		if err := tr.waitUntilReachable("node9", term); err != nil {
			t.Errorf("waitUntilReachable returned %v for a node not marked unreachable, want nil", err)
		}
		tr.recordCallResult("node9", errFollowerUnreachable)
		if err := tr.waitUntilReachable("node9", term); err == nil {
			t.Error("waitUntilReachable succeeded for an unreachable node that the mesh does not know")
		}
		expectWaitEnds := func(what string, f func()) {
			t.Helper()
			c.stop(to)
			wait.Until(t, 10*time.Second, "it is away", func() bool {
				tr.mu.Lock()
				defer tr.mu.Unlock()
				return tr.followers[to.name].reachable != nil
			})
			done := make(chan error, 1)
			go func() { done <- tr.waitUntilReachable(raft.ServerID(to.name), term) }()
			select {
			case err := <-done:
				t.Fatalf("%s: waitUntilReachable returned without blocking: %v", what, err)
			case <-time.After(3 * followerPollInterval):
			}
			f()
			select {
			case <-done:
			case <-time.After(10 * time.Second):
				t.Fatalf("%s: waitUntilReachable is still blocked", what)
			}
		}
		expectWaitEnds("it answers", func() { c.start(to) })
		expectWaitEnds("another leads", func() {
			for _, m := range c.members {
				if m != to && m != lead {
					if err := lead.node.TransferLeadership(wait.Context(t, 5*time.Second), m.name); err != nil {
						t.Fatal(err)
					}
				}
			}
		})
	})
}
