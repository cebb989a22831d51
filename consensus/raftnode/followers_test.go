package raftnode

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestAnsweredInTerm checks that an answer counts only for its term, and that only the first one is announced.
func TestAnsweredInTerm(t *testing.T) {
	n, calls := &Node{trans: &transport{followers: map[ids.Node]*followerState{}}}, 0
	n.OnFirstAnswer(func() { calls++ })
	n.trans.recordContact("a", 2, 10)
	n.trans.recordContact("b", 3, 10)
	n.trans.recordContact("b", 3, 11)
	n.trans.recordContact("b", 2, 9)
	if got := n.AnsweredInTerm(3); !slices.Equal(got, []ids.Node{"b"}) || calls != 2 {
		t.Errorf("got %v after %d calls, want [b] after 2", got, calls)
	}
}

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
