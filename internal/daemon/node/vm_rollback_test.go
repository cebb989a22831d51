//go:build integration

package node

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

// TestVMRollbackResetsMachine checks that a node stops voting and resets its machine exactly once when a peer
// acknowledges a heartbeat that the node does not remember sending. After the reboot it votes again, because
// its disk has lost nothing.
func TestVMRollbackResetsMachine(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.waitForVoters(3)
	rolledBack := tc.waitForLeader()
	n, peer := rolledBack.runningNode(), tc.machines[0]
	if peer == rolledBack {
		peer = tc.machines[1]
	}
	deliverAck := func(heard time.Duration) {
		n.handleHeartbeat(BootClock(), "lo", heartbeat.Beat{From: ids.Node(peer.name), Word: heartbeat.Word{Term: 1, Heard: uint64(heard)}})
	}
	resets := func() []reason.Reason {
		rolledBack.mu.Lock()
		defer rolledBack.mu.Unlock()
		return append([]reason.Reason(nil), rolledBack.resets...)
	}
	deliverAck(BootClock())
	if n.raft.VotesHeld() {
		t.Fatal("a normal heartbeat acknowledgment blocked the node from voting")
	}
	for range 3 {
		deliverAck(BootClock() + time.Hour)
	}
	if !n.raft.VotesHeld() {
		t.Error("the node is still allowed to vote after acknowledgments from the future revealed a rollback")
	}
	eventually(t, waitTimeout, "it resets its machine", func() bool { return len(resets()) > 0 })
	eventually(t, waitTimeout, "another leads", func() bool { l := tc.leader(); return l != nil && l != rolledBack })
	if r := resets(); len(r) != 1 || r[0].Code != reason.MemorySetBack || r[0].Get("by") != peer.name {
		t.Errorf("resets: %v", r)
	}
	rolledBack.reboot()
	tc.waitForVoters(3)
	eventually(t, waitTimeout, "it votes again", func() bool { return !rolledBack.runningNode().raft.VotesHeld() })
}
