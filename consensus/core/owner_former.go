package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// This file holds the duties of a node whose ownership of a group has lapsed, and that has yet to stop the group (rule 31).

// hasLostOwnership reports whether the log shows that the epoch of a group on this node has ended. No node is then waiting for its
// stop, and the lease does not concern it.
func (o *owner) hasLostOwnership(l *localGroup) bool {
	g := o.st.Group(l.name)
	return l.state.holdsGrant() && uint64(l.epoch) <= o.st.Index && (g == nil || g.Epoch != l.epoch)
}

// mayBeRunningAsOwner is like mayBeRunning, but leaves out the groups whose ownership has ended, and those that run without a lease.
func (o *owner) mayBeRunningAsOwner() bool {
	return slices.ContainsFunc(o.sortedGroups(), func(l *localGroup) bool { return !l.isStopped() && !l.keep.inEffect && !o.hasLostOwnership(l) })
}

// reportFormerGroupsStopped reports those of this boot's former ownerships under which nothing runs any longer.
func (o *owner) reportFormerGroupsStopped() {
	if len(o.st.FormerOwners) == 0 || o.stage < lifeUp || o.reports.pendingCmd("former") != nil {
		return
	}
	var stopped []ids.Epoch
	for i := range o.st.FormerOwners {
		f := &o.st.FormerOwners[i]
		if !f.Owner.SameBoot(o.inc) || o.hasSuspendedPrimary(f) {
			continue
		}
		if l := o.byName[f.Group]; l == nil || l.epoch != f.Epoch || l.isStopped() {
			stopped = append(stopped, f.Epoch)
		}
	}
	if len(stopped) > 0 {
		slices.Sort(stopped)
		o.reports.enqueue("former", state.FormerOwnerStopped{Inc: o.inc, Epochs: stopped})
	}
}

// hasSuspendedPrimary reports whether a replicated disk of f has yet to be seen as a secondary. A process that starts in maintenance mode and
// without a record knows of no group that it must stop.
func (o *owner) hasSuspendedPrimary(f *state.FormerOwner) bool {
	return f.HasSuspendedDisk() && slices.ContainsFunc(f.StillRunning, func(r ids.Resource) bool {
		_, isTended := wantedReplica(&o.st, o.opt.Self, r)
		c := o.st.LatestReplicaReport(r, o.opt.Self)
		return isTended && (c == nil || c.Primary || c.Is == state.CopyFailed)
	})
}

// mayHaveSuspendedPrimary reports whether hasSuspendedPrimary applies to one of this boot's former ownerships.
func (o *owner) mayHaveSuspendedPrimary() bool {
	return slices.ContainsFunc(o.st.FormerOwners, func(f state.FormerOwner) bool { return f.Owner.SameBoot(o.inc) && o.hasSuspendedPrimary(&f) })
}

// unfinishedStops indexes the groups on this node whose ownership has ended, but that may still be running.
func (o *owner) unfinishedStops() *state.UnfinishedStops {
	var list []state.FormerOwner
	for _, l := range o.sortedGroups() {
		if !l.isStopped() && o.hasLostOwnership(l) {
			list = append(list, state.NewFormerOwner(l.name, o.inc, l.epoch, slices.Concat(l.held, l.dropped)))
		}
	}
	return state.IndexUnfinishedStops(list, o.opt.Self)
}

// declineIfStopFailed gives back the grant of g, which cannot be adopted before the stop of blocker is complete, if that
// stop has failed. The leader makes no such grant, because it knows the former owners.
func (o *owner) declineIfStopFailed(g *state.Group, blocker *localGroup) {
	if blocker.stopFailure == "" {
		return
	}
	o.declined[g.Name] = g.Epoch
	failed := state.StartFailed{Group: g.Name, Inc: o.inc, Epoch: g.Epoch, At: g.HeldAt,
		Why: "an earlier instance is still running on this node: " + blocker.stopFailure}
	o.reports.enqueue("group/"+string(g.Name), failed)
}
