package raftnode

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// TestLeaderWithStalledLoopIsReplaced checks that a leader whose Raft instance is healthy but whose event loop
// is stalled loses its leadership and does not regain it.
func TestLeaderWithStalledLoopIsReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		var stalledNode atomic.Value
		stalledNode.Store(ids.Node(""))
		c.tuneOptions = func(o *Options) {
			name := o.Name
			o.StandsStill = func(state.Timing) bool { return stalledNode.Load() == name }
		}
		c.bootstrap()
		old := c.waitForLeader()
		stalledNode.Store(old.name)
		wait.Until(t, 15*time.Second, "it leads no more", func() bool { return !old.node.IsLeader() })
		if old.node.Stand(0) {
			t.Error("the stalled node started an election")
		}
		for range 20 {
			c.propose("x")
			if old.node.IsLeader() {
				t.Fatal("the stalled node became the leader again")
			}
		}
	})
}
