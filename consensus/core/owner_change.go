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

// applyConfigChange puts in place what a new configuration changed of a group that this node owns, without giving it up: what
// goes is stopped, what is new is started, which needs the lease as any start does (rule 6). Before anything is
// touched it is written down what may run of both lists.
func (o *owner) applyConfigChange(l *localGroup, g *state.Group, phase resources.Phase) bool {
	if o.st.IsUnmanaged(g) || g.HeldAt <= l.heldAt || g.Phase == state.PhaseRevoked ||
		(phase != resources.PhaseRunning && phase != resources.PhaseStopped) {
		return false
	}
	if phase == resources.PhaseStopped && l.leftover && len(g.Dropped) > 0 {
		return false // what an earlier process left running is taken over as it was, first
	}
	if phase == resources.PhaseRunning {
		if !o.leaseAllowsStart(l) || !o.admitStart() {
			return false
		}
		l.startedAt = o.now
	}
	l.heldAt = g.HeldAt
	l.held = g.Held
	l.parallel = g.HeldParallel
	l.dropped = nil
	if phase == resources.PhaseRunning {
		l.dropped, l.leftover = g.Dropped, false // what an earlier process left running was taken over, or it would not be here
	}
	o.requestRecord()
	o.raiseTimeouts(l)
	l.runner.SetParallel(l.parallel)
	l.syncAdded(g)
	l.runner.Update(o.now, runnerSpecs(l.held))
	o.emitRuns(l, l.runner.Tick(o.now))
	return true
}

// reportSettled tells the log when the resources that a new configuration took out of a group are stopped, verified: a running
// group has none left that it does not list (resources.Runner.Update). Only then may another owner have them.
func (o *owner) reportSettled(l *localGroup, g *state.Group) {
	if l.state != localActive || l.leftover || g == nil || g.Owner != o.inc || g.Epoch != l.epoch ||
		l.heldAt != g.HeldAt {
		return
	}
	if len(l.dropped) > 0 {
		if l.runner.Phase() != resources.PhaseRunning || l.runner.HasUnstopped() {
			return
		}
		l.dropped = nil
		o.requestRecord()
	}
	if len(g.Dropped) > 0 {
		o.reports.enqueue("settled/"+string(l.name), state.Settled{Group: l.name, Inc: o.inc, Epoch: l.epoch, At: g.HeldAt})
	}
}

// hasPendingOrder reports whether the log wants something of a group that has not been begun here. That waits for no monitor.
func (o *owner) hasPendingOrder(l *localGroup) bool {
	g := o.st.Group(l.name)
	return g != nil && g.Epoch == l.epoch && (g.RestartAt > l.lastRestart || g.HeldAt > l.heldAt)
}

// stopIfHalfChanged stops a group whose last owner process ended in the middle of a change: it is known what may run of it,
// not what does.
func (o *owner) stopIfHalfChanged(l *localGroup) bool {
	if !l.leftover || len(l.dropped) == 0 {
		return false
	}
	o.beginStop(l, reason.New(reason.ConfigChanged))
	return true
}

// restartIfOrdered carries out the log's order to restart a resource, or the whole group, in place, once, under the epoch that
// the group has. As a start it needs the lease (rule 6); without one it waits, and the end of the lease stops the
// group.
func (o *owner) restartIfOrdered(l *localGroup, g *state.Group) {
	if o.st.IsUnmanaged(g) || g.RestartAt <= l.lastRestart || g.Phase == state.PhaseRevoked || !o.leaseAllowsStart(l) || !o.admitStart() {
		return
	}
	l.lastRestart, l.startedAt = g.RestartAt, o.now
	l.pendingFailures = nil // what stands on it is restarted too; what still fails afterwards says so again
	o.raiseTimeouts(l)
	if l.runner.Restart(o.now, g.Restart) {
		o.emitRuns(l, l.runner.Tick(o.now))
	}
}

// reportFailures tells of monitors that failed: one at a time, since each of them may order something, and numbered, so that
// one that is said twice is counted once. What they find while nobody is to touch the group is told (RESOURCE_TROUBLE)
// and not answered; what is still broken when that ends is.
func (o *owner) reportFailures(l *localGroup, g *state.Group) {
	found := l.runner.MonitorFailures()
	if g != nil && o.st.IsUnmanaged(g) {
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
	key := "monitor/" + string(l.name)
	if o.reports.pendingCmd(key) != nil || len(l.pendingFailures) == 0 || l.state != localActive ||
		g == nil || g.Epoch != l.epoch || g.RestartAt > l.lastRestart {
		return
	}
	m := l.pendingFailures[0]
	l.pendingFailures = l.pendingFailures[1:]
	failed := state.MonitorFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: m.ID, Why: m.Err, N: g.MonitorSeen + 1}
	if x, ok := l.runner.Problem(o.now); ok && x.ID == m.ID && o.now-x.Since >= time.Second && o.st.FormatEnabled(8) {
		failed.Ago = (o.now - x.Since).Round(time.Second)
	}
	o.reports.enqueue(key, failed)
}

// startRetry is how often an added resource was started in vain, and when it may be tried again.
type startRetry struct {
	count int
	next  time.Duration
}

// syncAdded tells the runner without what the group runs, as the log has it.
func (l *localGroup) syncAdded(g *state.Group) {
	var list []ids.Resource
	for _, a := range g.Added {
		list = append(list, a.Resource)
	}
	l.runner.SetAdded(list)
}

// stepAdded starts what a group was given while it ran, beside the others, one at a time, and tells the log how it went.
// One that does not start is tried again for ever, after pauses that grow. It needs the lease as any start does
// (rule 6).
func (o *owner) stepAdded(l *localGroup, g *state.Group) {
	if g == nil || len(g.Added)+l.runner.AddedCount() == 0 || g.Epoch != l.epoch || g.Owner != o.inc ||
		l.state != localActive || l.leftover || l.runner.Phase() != resources.PhaseRunning || l.heldAt != g.HeldAt ||
		o.st.IsUnmanaged(g) {
		return
	}
	if len(g.Added) < l.runner.AddedCount() { // what has run in the group is started with it from now on
		l.syncAdded(g)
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
			return
		case r.State == resources.StateRunning:
			delete(l.retries, a.Resource)
			o.reports.enqueue(key, state.Addition{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: a.Resource})
		default:
			if r.Err != "" {
				o.reports.enqueue(key, state.Addition{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: a.Resource, Why: r.Err})
			}
			if t := l.retries[a.Resource]; o.hasReached(t.next) && o.leaseAllowsStart(l) {
				o.startAdded(l, a.Resource, t)
				return
			}
		}
	}
}

func (o *owner) startAdded(l *localGroup, id ids.Resource, t startRetry) {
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
