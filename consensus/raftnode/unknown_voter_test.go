package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestElectionWithUnknownVoter checks that two voters elect a leader even though one of them lacks the entry
// that made the other a voter.
func TestElectionWithUnknownVoter(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		for _, m := range c.members {
			c.start(m)
		}
		first, behind, promoted := c.members[0], c.members[1], c.members[2]
		if err := first.node.Bootstrap(); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, 10*time.Second, "the first leads", first.node.IsLeader)
		ctx := wait.Context(t, 30*time.Second)
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		waitCaughtUp := func(m *member) {
			t.Helper()
			wait.Until(t, 10*time.Second, string(m.name)+" has read all", func() bool {
				return m.node.LastIndex() >= first.node.LastIndex()
			})
		}
		for _, n := range []ids.Node{behind.name, promoted.name} {
			must(first.node.AddNonvoter(ctx, n))
		}
		must(first.node.AddVoter(ctx, behind.name))
		waitCaughtUp(behind)
		waitCaughtUp(promoted)
		c.stop(behind)
		must(first.node.AddVoter(ctx, promoted.name))
		waitCaughtUp(promoted)
		c.stop(first)
		c.start(behind)
		if l := c.waitForLeader(); l != promoted {
			t.Errorf("%s became the leader although it has the shorter log", l.name)
		}
		c.propose("they go on")
	})
}
