package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// resetIfDiskSuspended resets a machine that cannot stop a former group with a replicated disk, and reports whether it did so. Nothing
// else ends the suspended writes without acknowledging them, and until then the new owner has no replica (rule 22).
func (n *lifecycle) resetIfDiskSuspended() bool {
	if n.stage == lifeCatchUp || n.stage >= lifeLeaving {
		return false
	}
	for i := range n.st.FormerOwners {
		f := &n.st.FormerOwners[i]
		if !f.Owner.SameBoot(n.inc) || !f.HasSuspendedDisk() {
			continue
		}
		isFormer := func(r state.ResourceConfig) bool { return slices.Contains(f.StillRunning, r.ID) }
		for _, l := range n.owner.sortedGroups() { // Without a record, the group is a stray, perhaps under a new name.
			isStuck := l.stopFailure != "" && !l.isStopped() && slices.ContainsFunc(l.held, isFormer)
			if isStuck && n.isResetHarmless(f) {
				n.resetMachine(n.selfReason(reason.StopFailed, "group", string(l.name), "why", l.stopFailure))
				return true
			}
		}
	}
	return false
}

func (n *lifecycle) isResetHarmless(f *state.FormerOwner) bool {
	return n.leader != "" && !n.isNeededForQuorum() && n.st.FindResetObstacle(f) == state.NoResetObstacle
}
