package raftnode

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// commitTimeout is how long an idle leader waits before it contacts its followers again to replicate. It need
// not be short, because followers are notified of commits immediately (pipeline.notifyCommit) and a broken
// stream wakes the leader (Node.wakeReplication).
const commitTimeout = time.Second

// defaultSnapshotThreshold limits the entries that a restarted daemon replays before it can renew its lease. On a slow
// machine, Raft's default of 8192 takes longer than an expiring address lasts.
const defaultSnapshotThreshold = 1024

// snapshotCheckInterval is the minimum time between two checks whether a snapshot is due; the maximum is twice
// as long (runSnapshots in snapshot.go of hashicorp/raft). With Raft's default of two minutes, a daemon that is
// restarted more often than that would never take a snapshot, and each start would have more to replay.
const snapshotCheckInterval = 5 * time.Second

// heartbeatPause returns how long the transport delays each Raft heartbeat. Raft itself waits between a tenth
// and a fifth of the heartbeat timeout between heartbeats (heartbeat in replication.go of hashicorp/raft). That
// rate is higher than the leader lease requires, and accounts for most of the work of an idle leader.
func heartbeatPause(lease time.Duration) time.Duration { return lease / 5 }

// heartbeatTimeout returns the heartbeat timeout of t, limited to the range that suits the leader lease with
// which Raft is running. The library rejects a timeout that is shorter than the lease, and with a timeout of
// more than twice the lease, heartbeats would be too infrequent to maintain the lease.
func heartbeatTimeout(t state.Timing, lease time.Duration) time.Duration {
	return min(max(t.RaftHeartbeat, lease), 2*lease)
}

// OutdatedLeaderLease returns the leader lease with which Raft was started if the current timing requires a
// longer one, and 0 otherwise. Until the daemon restarts, such a node gives up its leadership after shorter
// interruptions than the timing is designed to tolerate.
func (n *Node) OutdatedLeaderLease() time.Duration {
	if n.lease < n.trans.timing.Load().LeaderLease() {
		return n.lease
	}
	return 0
}

// ReloadTiming applies the Raft timing settings of a new configuration. The library cannot change the leader lease
// while it is running (ReloadableConfig in config.go of hashicorp/raft), so until the daemon restarts, the
// other timeouts are limited to what the original lease allows.
func (n *Node) ReloadTiming(t state.Timing) error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	previous := n.trans.timing.Swap(&t)
	if want := t.LeaderLease(); want != n.lease && want != previous.LeaderLease() {
		n.log.Info("the new raft_lease takes effect after a restart or picket reload", "raft_lease", want, "until_then", n.lease)
	}
	c := n.raft.ReloadableConfig()
	heartbeat := heartbeatTimeout(t, n.lease)
	election := max(t.RaftElection, heartbeat)
	if c.HeartbeatTimeout == heartbeat && c.ElectionTimeout == election {
		return nil
	}
	c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, election
	if err := n.raft.ReloadConfig(c); err != nil {
		return fmt.Errorf("apply the Raft timing settings: %w", err)
	}
	return nil
}
