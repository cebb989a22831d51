package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// applyConfigChange applies a configuration change to a group that this node owns, without releasing the group,
// and reports whether it did so. Removed resources are stopped and new ones are started, which requires a lease
// like any other start (rule 6). The record lists both the old and the new resources before any of them is
// touched.
func (o *owner) applyConfigChange(l *localGroup, g *state.Group, phase resources.Phase) bool {
	if o.st.IsUnmanaged(g) || g.HeldAt <= l.heldAt || g.Phase == state.PhaseRevoked ||
		(phase != resources.PhaseRunning && phase != resources.PhaseStopped) {
		return false
	}
	if phase == resources.PhaseStopped && l.leftover && len(g.Dropped) > 0 {
		return false // The resources that an earlier process left running must first be adopted unchanged.
	}
	if phase == resources.PhaseRunning {
		if o.isDrainingConnections(l) || !o.leaseAllowsStart(l) || !o.admitStart(l) || !adoptServicesWithGainedDeadlines(l, g.Held) {
			return false
		}
		l.startedAt = o.now
	}
	o.noteInterruption(l, true)
	l.heldAt = g.HeldAt
	l.held = g.Held
	l.parallel = g.HeldParallel
	l.dropped = nil
	if phase == resources.PhaseRunning {
		l.dropped, l.leftover = g.Dropped, false // The group is running, so any leftover resources have been adopted.
	}
	o.reserveRecordAction()
	o.raiseTimeouts(l)
	l.runner.SetParallel(l.parallel)
	for _, r := range g.Dropped {
		delete(l.retries, r.ID) // A corrected resource is tried at once.
	}
	l.syncAddedResources(g)
	l.runner.Update(o.now, runnerSpecs(l.held))
	o.emitRuns(l, l.runner.Tick(o.now))
	return true
}

// reportRemovedResourcesStopped reports state.Settled once the resources that a configuration change removed from the group are
// verified to be stopped (see resources.Runner.Update). Until then, they remain reserved for this owner (rule
// 4).
func (o *owner) reportRemovedResourcesStopped(l *localGroup, g *state.Group) {
	if l.state != localActive || l.leftover || g == nil || g.Owner != o.inc || g.Epoch != l.epoch ||
		l.heldAt != g.HeldAt {
		return
	}
	if len(l.dropped) > 0 {
		if l.runner.Phase() != resources.PhaseRunning || l.runner.HasUnstopped() {
			return
		}
		l.dropped = nil
		o.reserveRecordAction()
	}
	if len(g.Dropped) > 0 {
		o.disks.forgetDroppedKeys(l)
		o.reports.enqueue("settled/"+string(l.name), state.Settled{Group: l.name, Inc: o.inc, Epoch: l.epoch, At: g.HeldAt})
	}
}

// hasPendingRestartOrChange reports whether the log has ordered a restart or a configuration change of the group that has
// not been begun. Such an order does not wait for throttled health checks.
func (o *owner) hasPendingRestartOrChange(l *localGroup) bool {
	g := o.st.Group(l.name)
	return g != nil && g.Epoch == l.epoch && (g.RestartAt > l.lastRestart || g.HeldAt > l.heldAt)
}

// stopIfHalfChanged stops a group whose previous process ended in the middle of a configuration change, and
// reports whether it did so. The record shows which resources may be running, but not which of them are.
func (o *owner) stopIfHalfChanged(l *localGroup) bool {
	if !l.leftover || len(l.dropped) == 0 {
		return false
	}
	o.beginStop(l, reason.New(reason.ConfigChanged))
	return true
}

// restartIfOrdered carries out the log's order to restart one resource or the whole group in place, under the
// current epoch. Each order is carried out once. A restart requires a lease like any other start (rule 6).
// Without one it waits, and the end of the lease stops the group.
func (o *owner) restartIfOrdered(l *localGroup, g *state.Group) {
	if o.st.IsUnmanaged(g) || g.RestartAt <= l.lastRestart || g.Phase == state.PhaseRevoked ||
		o.isDrainingConnections(l) || !o.leaseAllowsStart(l) || !o.admitStart(l) {
		return
	}
	o.noteInterruption(l, true)
	l.lastRestart, l.startedAt = g.RestartAt, o.now
	l.pendingFailures = nil // Dependent resources are restarted too, and any that still fail will be reported again.
	o.raiseTimeouts(l)
	if l.runner.Restart(o.now, g.Restart) {
		o.emitRuns(l, l.runner.Tick(o.now))
	}
}

// reportFailures reports the group's failed health checks. It reports one at a time, because each may cause the
// log to order an action, and numbers them so that a repeated report is counted once.
//
// Failures that occur while the group is unmanaged are logged (RESOURCE_TROUBLE) but not reported to the
// leader. Resources that are still failed when the group becomes managed again are reported then.
func (o *owner) reportFailures(l *localGroup, g *state.Group) {
	found := l.runner.MonitorFailures()
	if g != nil && o.st.IsUnmanaged(g) || l.runner.IsObserving() {
		l.wasUnmanaged, l.pendingFailures = true, nil
		return
	}
	if l.wasUnmanaged {
		l.wasUnmanaged = false
		works := func(r resources.ResourceState) bool { return r.State != resources.StateFailed }
		found = slices.DeleteFunc(l.runner.Resources(), works)
	}
	for _, m := range found {
		switch {
		case l.state != localActive:
		case m.State == resources.StateRunning:
			r := reason.New(reason.MonitorUnsure, "resource", string(m.ID), "group", string(l.name),
				"node", string(o.opt.Self), "why", m.Err)
			o.journal("group", 0, r, string(l.name), "")
		case g != nil && g.OnFail(m.ID) == state.OnFailIgnore:
			r := reason.New(reason.FailedIgnored, "resource", string(m.ID), "group", string(l.name),
				"node", string(o.opt.Self), "why", m.Err)
			o.journal("group", 0, r, string(l.name), "")
		default:
			l.pendingFailures = slices.DeleteFunc(l.pendingFailures, func(old resources.ResourceState) bool { return old.ID == m.ID })
			l.pendingFailures = append(l.pendingFailures, m)
		}
	}
	if len(l.pendingFailures) == 0 {
		return
	}
	key := "monitor/" + string(l.name)
	if o.reports.pendingCmd(key) != nil || l.state != localActive ||
		g == nil || g.Epoch != l.epoch || g.RestartAt > l.lastRestart {
		return
	}
	m := l.pendingFailures[0]
	l.pendingFailures = l.pendingFailures[1:]
	failed := state.MonitorFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: m.ID, Why: m.Err, N: g.MonitorSeen + 1}
	if x, ok := l.runner.Problem(o.now); ok && x.ID == m.ID && o.now-x.Since >= time.Second {
		failed.Ago = (o.now - x.Since).Round(time.Second)
	}
	o.reports.enqueue(key, failed)
}

// startRetry records how many times the start of an added resource has been attempted, and when the next
// attempt is allowed.
type startRetry struct {
	count int
	next  time.Duration
}

// syncAddedResources passes the log's list of added resources to the runner. The group counts as running without them.
func (l *localGroup) syncAddedResources(g *state.Group) {
	var list []ids.Resource
	for _, a := range g.Added {
		list = append(list, a.Resource)
	}
	l.added = g.Added
	l.runner.SetAdded(list)
}

// missingReplacement returns a resource that has taken the place of another, and is neither running nor starting.
func (l *localGroup) missingReplacement() (resources.ResourceState, bool) {
	for _, a := range l.added {
		for _, r := range l.runner.Resources() {
			if r.ID == a.Resource && a.ReplacedAt != 0 && r.State != resources.StateRunning && r.State != resources.StateStarting {
				return r, true
			}
		}
	}
	return resources.ResourceState{}, false
}

// stepAddedResources starts the resources that were added to a running group, one at a time and without disturbing the
// others, and reports the results. A resource that fails to start is retried indefinitely, with increasing
// delays. Like any other start, this requires a lease (rule 6).
func (o *owner) stepAddedResources(l *localGroup, g *state.Group) {
	if g == nil || len(g.Added)+l.runner.AddedCount() == 0 || g.Epoch != l.epoch || g.Owner != o.inc ||
		l.state != localActive || l.leftover || l.runner.Phase() != resources.PhaseRunning || l.heldAt != g.HeldAt {
		return
	}
	// A resource that has run once becomes a regular part of the group. One that is only no longer configured stays in an unmanaged group.
	if _, isMissing := l.missingReplacement(); len(g.Added) < l.runner.AddedCount() && !(isMissing && o.st.IsUnmanaged(g)) {
		l.syncAddedResources(g)
	}
	all := l.runner.Resources()
	for _, a := range g.Added {
		i := slices.IndexFunc(all, func(r resources.ResourceState) bool { return r.ID == a.Resource })
		if i < 0 {
			continue
		}
		key := "added/" + string(l.name) + "/" + string(a.Resource)
		switch r := all[i]; {
		case r.State == resources.StateStarting || r.State == resources.StateStopping:
			if t, ok := l.retries[a.Resource]; ok && slices.ContainsFunc(l.held, func(c state.ResourceConfig) bool { return c.ID == r.ID && c.IsCheck() }) {
				// A failing check uses its whole start timeout. The delay follows it, so that the other additions get a turn.
				l.retries[a.Resource] = startRetry{t.count, o.now + plan.StartRetryDelay(t.count)}
			}
			return
		case r.State == resources.StateRunning:
			delete(l.retries, a.Resource)
			o.reports.enqueue(key, state.Addition{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: a.Resource})
		default:
			if r.Err != "" {
				o.reports.enqueue(key, state.Addition{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: a.Resource, Why: r.Err})
			}
			if t := l.retries[a.Resource]; !o.st.IsUnmanaged(g) && o.reachedOrWakeAt(t.next) && o.leaseAllowsStart(l) {
				o.startAddedResource(l, a.Resource, t)
				return
			}
		}
	}
}

func (o *owner) startAddedResource(l *localGroup, id ids.Resource, t startRetry) {
	reqs := l.runner.TryStartAdded(o.now, id)
	if len(reqs) == 0 {
		return
	}
	if l.retries == nil {
		l.retries = map[ids.Resource]startRetry{}
	}
	t.count++
	t.next = o.now + plan.StartRetryDelay(t.count)
	l.retries[id] = t
	o.emitRuns(l, reqs)
}
