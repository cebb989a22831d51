package raftnode

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestMute: a leader knows who does not answer it, and only a leader does.
func TestMute(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.up()
		lead := c.leader()
		gone := c.members[0]
		if gone == lead {
			gone = c.members[1]
		}
		const limit = 500 * time.Millisecond
		c.stop(gone)
		wait.Until(t, 15*time.Second, "the leader misses "+string(gone.name), func() bool {
			return slices.Equal(c.leader().node.Mute(limit), []ids.Node{gone.name})
		})
		c.start(gone)
		wait.Until(t, 15*time.Second, "all answer", func() bool { return len(c.leader().node.Mute(limit)) == 0 })
		for _, m := range c.members {
			if !m.node.IsLeader() && m.node.Mute(0) != nil {
				t.Errorf("%s does not lead and misses somebody", m.name)
			}
		}
	})
}
