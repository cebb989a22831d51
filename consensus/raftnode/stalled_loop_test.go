package raftnode

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// TestLeaderWithStalledLoopIsReplaced: the leader's raft is well, and what decides beside it hangs. Another node leads, and goes on to.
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
			t.Error("it stands for election")
		}
		for range 20 {
			c.propose("x")
			if old.node.IsLeader() {
				t.Fatal("it leads again")
			}
		}
	})
}
