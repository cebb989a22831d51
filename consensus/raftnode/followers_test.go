package raftnode

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestUnresponsivePeers checks that a leader reports the followers that do not respond, and that other nodes
// report none.
func TestUnresponsivePeers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader()
		stopped := c.members[0]
		if stopped == lead {
			stopped = c.members[1]
		}
		const limit = 500 * time.Millisecond
		c.stop(stopped)
		wait.Until(t, 15*time.Second, "the leader misses "+string(stopped.name), func() bool {
			return slices.Equal(c.waitForLeader().node.UnresponsivePeers(limit), []ids.Node{stopped.name})
		})
		c.start(stopped)
		wait.Until(t, 15*time.Second, "all answer", func() bool { return len(c.waitForLeader().node.UnresponsivePeers(limit)) == 0 })
		for _, m := range c.members {
			if !m.node.IsLeader() && m.node.UnresponsivePeers(0) != nil {
				t.Errorf("follower %s reports unresponsive peers", m.name)
			}
		}
	})
}
