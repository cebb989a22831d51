package raftnode

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// commitTimeout is how long a leader without new entries waits before it looks at its followers. It need not be short:
// followers are told at once what is committed (pipeline.notifyCommit), and a stream that breaks wakes it (Node.wakeReplication).
const commitTimeout = time.Second

// snapshotCheckInterval is the least time between two looks whether a snapshot is due, and half of the most (runSnapshots in
// raft's snapshot.go). With raft's two minutes a daemon that is restarted more often would never take one, and each start
// would have more to replay.
const snapshotCheckInterval = 5 * time.Second

// heartbeatPause is how long each heartbeat waits in the transport. Raft by itself pauses for a tenth to a fifth of the
// heartbeat timeout between two of them (heartbeat in replication.go of hashicorp/raft), which is more often than the
// leader lease needs, and most of what a leader at rest does.
func heartbeatPause(lease time.Duration) time.Duration { return lease / 5 }

// heartbeatTimeout is what raft is given of a timing while it runs with a lease: the library refuses one that is
// shorter than the lease, and with one of more than twice the lease its heartbeats would be too rare for that.
func heartbeatTimeout(t state.Timing, lease time.Duration) time.Duration {
	return min(max(t.RaftHeartbeat, lease), 2*lease)
}

// OutdatedLeaderLease returns the leader lease with which raft was started, if the timing in force wants a longer one; else 0. Until
// the daemon starts again, this node gives its office up after shorter pauses than that timing is made for.
func (n *Node) OutdatedLeaderLease() time.Duration {
	if n.lease < n.trans.timing.Load().LeaderLease() {
		return n.lease
	}
	return 0
}

// Reload takes over the raft timings of a new configuration. The library takes a new leader lease only when it is
// started (ReloadableConfig in config.go of hashicorp/raft): until the daemon starts again, the others stay within what
// the lease allows.
func (n *Node) Reload(t state.Timing) error {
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
