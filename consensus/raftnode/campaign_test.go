package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestCampaign: who knows that the leader is gone need not wait for raft to find out, which would take minutes here; and
// nobody unseats a leader that raft hears.
func TestCampaign(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) {
			if o.Name != "node1" {
				setRaftTimeouts(o, time.Hour)
			}
		}
		c.bootstrap()
		old, successor := c.members[0], c.members[1]
		term := old.node.Term()
		successor.node.Stand(time.Hour)
		old.node.Stand(0)
		if err := old.node.Barrier(t.Context()); err != nil || old.node.Term() != term {
			t.Fatalf("a leader that is heard was unseated: %v, term %d, then %d", err, term, old.node.Term())
		}
		c.stop(old)
		successor.node.Stand(0)
		wait.Until(t, 10*time.Second, "the heir leads", successor.node.IsLeader)
	})
}
