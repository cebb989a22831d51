package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestStand: who knows that the leader is gone need not wait for raft to find out, which would take minutes here; and
// nobody unseats a leader that raft hears.
func TestStand(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tune = func(o *Options) {
			if o.Name != "node1" {
				setRaftTimeouts(o, time.Hour)
			}
		}
		c.up()
		old, heir := c.members[0], c.members[1]
		term := old.node.Term()
		heir.node.Stand(time.Hour)
		old.node.Stand(0)
		if err := old.node.Barrier(t.Context()); err != nil || old.node.Term() != term {
			t.Fatalf("a leader that is heard was unseated: %v, term %d, then %d", err, term, old.node.Term())
		}
		c.stop(old)
		heir.node.Stand(0)
		wait.Until(t, 10*time.Second, "the heir leads", heir.node.IsLeader)
	})
}
