package core

import (
	"time"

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
		o.endObservation(l, g)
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

// endObservation remembers whether the group is down, because its adoption would otherwise look like the end of the outage.
func (o *owner) endObservation(l *localGroup, g *state.Group) {
	if !l.runner.IsObserving() {
		return
	}
	l.observedOutage = nil
	if p, ok := l.runner.Problem(o.now); ok && g != nil && l.hasFailedResource(g) {
		p.Op = resources.OpStart
		l.observedOutage = &p
	}
	l.runner.EndObservation()
}

// isRecoveringByAdoption reports whether the group is known to be down until its adoption has started it.
func (l *localGroup) isRecoveringByAdoption() bool {
	return l.leftover && l.observedOutage != nil && !l.runner.IsObserving()
}

// problem returns the runner's current problem, as the continuation of an observed outage if there is one.
func (l *localGroup) problem(now time.Duration) (resources.Problem, bool) {
	p, ok := l.runner.Problem(now)
	if !l.isRecoveringByAdoption() {
		return p, ok
	}
	if !ok {
		p = *l.observedOutage
	}
	p.Since, p.Failed = l.observedOutage.Since, true
	return p, true
}

// isUnmanaged reports whether a group is unmanaged according to the log or, if it is kept without quorum, the record.
func (o *owner) isUnmanaged(l *localGroup, g *state.Group) bool {
	return o.st.IsUnmanaged(g) || l.keep.inEffect && l.keep.unmanaged
}

// isObservable reports whether a health check without a start applies to r. Expiring addresses are adopted first, clones report through
// their replicas, and a connection pool has no health check.
func isObservable(r state.ResourceConfig) bool {
	return !r.IsExpiringAddress() && !r.RunsEverywhere() && !r.PausesClients()
}
