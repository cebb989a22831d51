package node

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Version is the product's version. make links it in, with the commit; main knows that of the source.
var Version = DevVersion

// DevVersion is the version of a program that was built without make.
const DevVersion = "dev"

// refreshTiming takes over the timing of a new configuration. What the log is replayed through were configurations
// once: the timing that was kept is newer.
func (n *Node) refreshTiming() {
	replayed := n.peers.Replayed() // before the state is read
	s := n.replica.State()
	if s.Revision == 0 || !replayed {
		return
	}
	t := s.Config.Timing
	if err := n.udp.SetTimings(t.Interval, t.Dead); err != nil {
		n.log.Error("failed to apply the heartbeat timing", "code", reason.SettingsNotApplied, "err", err)
	}
	if err := n.raft.Reload(t); err != nil {
		n.log.Error("failed to apply the Raft timing", "code", reason.SettingsNotApplied, "err", err)
	}
	n.files.Write(members.TimingFile, "the timing settings", t)
}

// pendingTimingConditions says that a part of a slower timing waits for the next start of this daemon.
func (n *Node) pendingTimingConditions() []plan.Condition {
	lease := n.raft.OutdatedLeaderLease()
	if lease == 0 {
		return nil
	}
	return []plan.Condition{{Subject: string(n.self), Reason: reason.New(reason.TimingPending, "node", string(n.self), "pause", lease.String())}}
}

// timing is what is in force: what the last process kept, or the default profile, while the log names no cluster file
// yet.
func (n *Node) timing(s state.State) state.Timing {
	if s.Revision != 0 {
		return s.Config.Timing
	}
	return n.savedTiming
}

// deadTimeout is how long a silent node is waited for.
func (n *Node) deadTimeout() time.Duration { return n.timing(n.replica.State()).Dead }

// livenessCallback hears of each turn of the driver's loop, in that loop, and passes a few of them on.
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

// CheckFiles reads every file that a start reads before it joins in.
func CheckFiles(p config.Paths) error {
	if _, err := members.LoadFiles(p); err != nil {
		return err
	}
	if err := readStateFile(p.StateDir, members.PeersFile, new([]members.Peer)); err != nil {
		return err
	}
	if _, err := pki.LoadRing(filepath.Join(p.StateDir, members.PKIDir)); err != nil {
		return err
	}
	timing, _ := state.Profile("default")
	if err := readStateFile(p.StateDir, members.TimingFile, &timing); err != nil {
		return err
	}
	if err := state.CheckTiming(timing); err != nil {
		return fmt.Errorf("%s: %w", members.TimingFile, err)
	}
	return checkWritable(p.StateDir)
}
