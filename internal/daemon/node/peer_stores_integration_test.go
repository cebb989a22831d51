//go:build integration

package node

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// TestHeartbeatsFeedPeerStoreTracker checks that a running node really uses its peerStoreTracker: heartbeats
// carry the sender's last log index, the receiver compares them with the recorded progress, and a node that was
// rolled back is refused.
func TestHeartbeatsFeedPeerStoreTracker(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	lead := tc.waitForLeader().runningNode()
	var others []ids.Node
	for _, m := range tc.machines {
		if n := m.runningNode(); n != lead {
			others = append(others, n.self)
		}
	}
	eventually(t, 10*time.Second, "heartbeats with the end of the log", func() bool {
		// The state machine does not see a barrier, so the log then ends beyond the applied index. That lasts only
		// until the new cluster writes another entry of its own.
		if lead.replica.State().Index == lead.raft.LastIndex() {
			if err := lead.raft.Barrier(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		v, err := tc.machine(others[0]).runningNode().View(t.Context())
		if err != nil {
			return false
		}
		for _, p := range v.Peers {
			if p.Peer == lead.self {
				return p.Beat.LastIndex > p.Beat.Applied && p.Beat.LastIndex == lead.raft.LastIndex()
			}
		}
		return false
	})
	for i, n := range others {
		eventually(t, 10*time.Second, "a memory of "+string(n), func() bool {
			progress := rememberedProgress(lead, n)
			return progress.Start > 0 && progress.Last > 0
		})
		if lead.peerStores.IsRolledBack(n) || !lead.isAdmitted(n, "") {
			t.Fatalf("%s is refused although its Raft store was not rolled back", n)
		}
		// Make the leader remember more than each peer has: more starts for the first, and more entries for the
		// second.
		progress, s := rememberedProgress(lead, n), lead.replica.State()
		inflated := heartbeat.Beat{From: n, Boot: "before", Session: tc.machine(n).runningNode().session, Start: progress.Start}
		if i == 0 {
			inflated.Start += 100
		} else {
			progress.Last += 1 << 20
		}
		inflated.LastIndex, inflated.Applied = progress.Last, progress.Last
		lead.peerStores.ObserveHeartbeat(s.Node(n).Admitted, s.Node(n).Key, inflated)
		eventually(t, 10*time.Second, string(n)+" to be refused", func() bool { return !lead.isAdmitted(n, "") })
		st, err := lead.status.Status(t.Context())
		if err != nil || !slices.ContainsFunc(st.Conditions, func(c control.Condition) bool {
			return c.Code == string(reason.NodeShutOut) && c.Subject == string(n) && c.Action != ""
		}) {
			t.Errorf("status does not say that %s is refused: %v, %v", n, st.Conditions, err)
		}
	}
}

// rememberedProgress returns the progress that n has recorded for a peer's store.
func rememberedProgress(n *Node, peer ids.Node) members.StoreMemory {
	s := n.replica.State()
	x := s.Node(peer)
	if x == nil {
		return members.StoreMemory{}
	}
	return n.peerStores.CheckStoreClaim(peer, x, members.StoreClaim{Key: x.Key})
}
