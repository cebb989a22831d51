package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestHeldVotes checks that a node whose votes are held neither grants nor requests a vote, does not contribute
// to an election, and still follows a leader.
func TestHeldVotes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		c.propose("one")
		c.waitForAgreement(1)
		for _, m := range c.members {
			c.stop(m)
		}
		c.tuneOptions = func(o *Options) { o.HoldVotes = o.Name != "node1" }
		a, b, d := c.members[0], c.members[1], c.members[2]
		c.start(a)
		c.start(b)
		terms := []uint64{a.node.Term(), b.node.Term()}
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			if a.node.IsLeader() || b.node.IsLeader() {
				t.Fatal("a node was elected with a withheld vote")
			}
		}
		if a.node.Term() != terms[0] || b.node.Term() != terms[1] {
			t.Errorf("the terms rose from %v to %d and %d while votes were withheld", terms, a.node.Term(), b.node.Term())
		}
		if !b.node.VotesHeld() {
			t.Error("VotesHeld = false, want true")
		}
		b.node.ReleaseVotes()
		c.waitForLeader()

		// The third node holds its votes but must still follow.
		c.start(d)
		c.propose("two")
		c.waitForAgreement(2)
		l := c.waitForLeader()
		if l == d {
			t.Fatal("a non-voter became the leader")
		}
		if err := l.node.TransferLeadership(wait.Context(t, 2*time.Second), d.name); err == nil {
			t.Error("the leadership was transferred to a non-voter")
		}
		if d.node.IsLeader() {
			t.Error("the non-voter is the leader after the transfer")
		}
		c.propose("three")
		c.waitForAgreement(3)
	})
}
