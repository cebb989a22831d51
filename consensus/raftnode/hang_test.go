package raftnode

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// TestStandstill: the leader's raft is well, and what decides beside it hangs. Another node leads, and goes on to.
func TestStandstill(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		var hangs atomic.Value
		hangs.Store(ids.Node(""))
		c.tune = func(o *Options) {
			name := o.Name
			o.StandsStill = func(state.Timing) bool { return hangs.Load() == name }
		}
		c.up()
		was := c.leader()
		hangs.Store(was.name)
		wait.Until(t, 15*time.Second, "it leads no more", func() bool { return !was.node.IsLeader() })
		if was.node.Stand(0) {
			t.Error("it stands for election")
		}
		for range 20 {
			c.propose("x")
			if was.node.IsLeader() {
				t.Fatal("it leads again")
			}
		}
	})
}
