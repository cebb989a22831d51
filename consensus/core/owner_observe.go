package core

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// observeUnmanagedGroup runs the health checks of an unmanaged group that an earlier process has left running, so that its outages are
// reported. Such a group cannot be adopted, because an adoption starts what is not running.
func (o *owner) observeUnmanagedGroup(l *localGroup) {
	g := o.groupInLog(l)
	isInherited := l.leftover && l.state == localActive && l.runner.Phase() == resources.PhaseStopped
	if !isInherited || g == nil || g.Owner != o.inc || g.Epoch != l.epoch || g.Phase != state.PhaseStarted || !o.isUnmanaged(l, g) {
		l.runner.EndObservation()
		return
	}
	if l.runner.IsObserving() || !o.admitMonitor(l) {
		return
	}
	selected := map[ids.Resource]bool{}
	for _, r := range l.held {
		selected[r.ID] = isObservable(r) && g.FindAdded(r.ID) == nil
	}
	o.emitRuns(l, l.runner.Observe(o.now, l.epoch, selected))
}

// isUnmanaged reports whether a group is unmanaged according to the log or, if it is kept without quorum, the record.
func (o *owner) isUnmanaged(l *localGroup, g *state.Group) bool {
	return o.st.IsUnmanaged(g) || l.keep.inEffect && l.keep.unmanaged
}

// isObservable reports whether a health check without a start applies to r. Expiring addresses are adopted first, clones report through
// their replicas, a connection pool has no health check, and only the process that has reserved a disk can verify its reservation.
func isObservable(r state.ResourceConfig) bool {
	return !r.IsExpiringAddress() && !r.RunsEverywhere() && !r.PausesClients() && !r.IsDisk()
}
