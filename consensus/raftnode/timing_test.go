package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// TestHeartbeatTimeoutFitsLease: with the lease of any profile, the heartbeat timeout of any other is one that the library
// takes, and calls the followers often enough for the lease.
func TestHeartbeatTimeoutFitsLease(t *testing.T) {
	for _, started := range state.Profiles {
		from, err := state.Profile(started)
		if err != nil {
			t.Fatal(err)
		}
		lease := from.LeaderLease()
		if lease < from.RaftLease || heartbeatTimeout(from, lease) != from.RaftHeartbeat {
			t.Errorf("%s: raft is not given what the profile says", started)
		}
		for _, now := range state.Profiles {
			to, err := state.Profile(now)
			if err != nil {
				t.Fatal(err)
			}
			heartbeat := heartbeatTimeout(to, lease)
			if pause := heartbeat/5 + heartbeatPause(lease); heartbeat < lease || pause > lease*2/3 {
				t.Errorf("started with %s, now %s: a lease of %v, a heartbeat timeout of %v", started, now, lease, heartbeat)
			}
		}
	}
}

// TestReload: a leader keeps its office while the timing changes from any profile to any other.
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
				if err := m.node.Reload(timing); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			time.Sleep(time.Second)
			if _, _, err := lead.node.Propose(wait.Context(t, 5*time.Second), []byte(name)); err != nil || lead.node.Term() != term {
				t.Fatalf("%s: %v, term %d, was %d", name, err, lead.node.Term(), term)
			}
		}
	})
}
