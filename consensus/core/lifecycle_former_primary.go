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
		isFormer := func(r state.ResourceConfig) bool { return slices.Contains(f.Lasting, r.ID) }
		for _, l := range n.owner.sortedGroups() { // Without a record, the group is a stray, perhaps under a new name.
			isStuck := l.stopFailure != "" && !l.isStopped() && slices.ContainsFunc(l.held, isFormer)
			if isStuck && n.isResetAllowed(f) && !n.isNeededByOthers(f) {
				n.resetMachine(n.selfReason(reason.StopFailed, "group", string(l.name), "why", l.stopFailure))
				return true
			}
		}
	}
	return false
}

// isResetAllowed applies the restrictions on fencing after a failed stop to the former ownership f.
func (n *lifecycle) isResetAllowed(f *state.FormerOwner) bool {
	for _, r := range f.Lasting {
		gc := n.st.Config.Group(n.st.GroupOf(r)) // The group may have been renamed.
		if gc == nil {
			continue
		}
		g := n.st.Group(gc.Name)
		if g.Unmanaged || gc.OnStopFail == state.OnStopFailBlock || g.Fenced != nil && gc.OnStopFail != state.OnStopFailFence {
			return false
		}
	}
	return !n.st.NodeRestrictions(n.st.Node(n.opt.Self)).Forbids(state.ActManage)
}

// isNeededByOthers reports whether quorum, or a group other than that of f, may depend on this machine.
func (n *lifecycle) isNeededByOthers(f *state.FormerOwner) bool {
	isRequired := func(x state.Replica) bool {
		conf, _ := wantedReplica(&n.st, n.opt.Self, x.Resource)
		return !slices.Contains(f.Lasting, x.Resource) && slices.Contains(x.Complete, n.opt.Self) && len(x.Complete) <= 1+conf.MinStandbys
	}
	return n.leader == "" || n.isNeededForQuorum() || len(n.st.OwnedGroups(n.opt.Self, n.opt.Boot)) > 0 ||
		slices.ContainsFunc(n.st.Replicas, isRequired)
}
