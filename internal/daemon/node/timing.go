package node

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// refreshTiming applies and saves the timing of the current cluster configuration. It does nothing while the
// log is being replayed, because the replay passes through old configurations and the saved timing is newer
// than those.
func (n *Node) refreshTiming() {
	replayed := n.peers.Replayed() // This must be read before the state.
	s := n.replica.State()
	if s.Revision == 0 || !replayed {
		return
	}
	t := s.Config.Timing
	if err := n.udp.SetTimings(t.Interval, t.Dead); err != nil {
		n.log.Error("failed to apply the heartbeat timing", "code", reason.SettingsNotApplied, "err", err)
	}
	if err := n.raft.ReloadTiming(t); err != nil {
		n.log.Error("failed to apply the Raft timing", "code", reason.SettingsNotApplied, "err", err)
	}
	n.files.Write(members.TimingFile, "the timing settings", t)
}

// pendingTimingConditions returns a condition if part of a slower timing takes effect only at the next start of
// this daemon.
func (n *Node) pendingTimingConditions() []plan.Condition {
	lease := n.raft.OutdatedLeaderLease()
	if lease == 0 {
		return nil
	}
	return []plan.Condition{{Subject: string(n.self), Reason: reason.New(reason.TimingPending, "node", string(n.self), "pause", lease.String())}}
}

// timing returns the active timing. Until s contains a cluster configuration, that is the timing that the
// previous process saved, or the default profile.
func (n *Node) timing(s state.State) state.Timing {
	if s.Revision != 0 {
		return s.Config.Timing
	}
	return n.savedTiming
}

// deadTimeout returns how long a peer may go without sending heartbeats before it counts as unreachable.
func (n *Node) deadTimeout() time.Duration { return n.timing(n.replica.State()).Dead }

// livenessCallback returns the function that the driver calls from each iteration of its event loop, or nil if
// Options.Turns is nil. The function calls Options.Turns at most four times per core.MaxStall.
func (n *Node) livenessCallback() func(now time.Duration) {
	if n.opt.Turns == nil {
		return nil
	}
	var next time.Duration
	return func(now time.Duration) {
		if now < next {
			return
		}
		within := core.MaxStall(n.timing(n.replica.State()))
		next = now + within/4
		n.opt.Turns(within)
	}
}
