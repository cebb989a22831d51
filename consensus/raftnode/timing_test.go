package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// TestHeartbeatTimeoutFitsLease checks, for the lease of any profile and the timing of any other, that the
// library accepts the heartbeat timeout and that heartbeats are frequent enough for the lease.
func TestHeartbeatTimeoutFitsLease(t *testing.T) {
	for _, started := range state.Profiles {
		from, err := state.Profile(started)
		if err != nil {
			t.Fatal(err)
		}
		lease := from.LeaderLease()
		if lease < from.RaftLease || heartbeatTimeout(from, lease) != from.RaftHeartbeat {
			t.Errorf("%s: the Raft lease or heartbeat timeout does not match the profile", started)
		}
		for _, now := range state.Profiles {
			to, err := state.Profile(now)
			if err != nil {
				t.Fatal(err)
			}
			heartbeat := heartbeatTimeout(to, lease)
			if pause := heartbeat/5 + heartbeatPause(lease); heartbeat < lease || pause > lease*2/3 {
				t.Errorf("started with %s, now %s: lease %v and heartbeat timeout %v are incompatible", started, now, lease, heartbeat)
			}
		}
	}
}

// TestReload checks that the leader keeps its role while the timing changes between profiles.
func TestReload(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		var err error
		if c.timing, err = state.Profile("cautious"); err != nil {
			t.Fatal(err)
		}
		c.bootstrap()
		lead := c.waitForLeader()
		term := lead.node.Term()
		for _, name := range []string{"fast", "cautious", "default", "cautious"} {
			timing, err := state.Profile(name)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range c.members {
				if err := m.node.ReloadTiming(timing); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			time.Sleep(time.Second)
			if _, _, err := lead.node.Propose(wait.Context(t, 5*time.Second), []byte(name)); err != nil || lead.node.Term() != term {
				t.Fatalf("%s: Propose returned %v in term %d, want success in term %d", name, err, lead.node.Term(), term)
			}
		}
	})
}
