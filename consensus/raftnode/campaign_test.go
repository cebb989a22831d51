package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestCampaign checks that Stand starts an election without waiting for Raft's timeout, which is an hour here,
// and that it does not unseat a leader from which Raft has heard recently.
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
			t.Fatalf("a leader that is sending heartbeats was deposed: %v, term went from %d to %d", err, term, old.node.Term())
		}
		c.stop(old)
		successor.node.Stand(0)
		wait.Until(t, 10*time.Second, "the heir leads", successor.node.IsLeader)
	})
}

// TestDelayedCampaignSparesNewLeader checks that a campaign is dropped if another node has won since the decision.
func TestDelayedCampaignSparesNewLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _ := newProfileCluster(t, "default", 3)
		campaign, before := c.members[2].node.prepareCampaign(), c.members[0].node.Term()
		c.members[1].node.Stand(0)
		winner := c.awaitLeaderAfter(before).node
		term := winner.Term()
		time.Sleep(time.Second)
		campaign()
		time.Sleep(time.Second)
		if winner.leaderTerm() != term {
			t.Errorf("the leader of term %d was deposed", term)
		}
	})
}
