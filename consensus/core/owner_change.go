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

// takeOver puts in place what a new configuration changed of a group that this node owns, without giving it up: what
// goes is stopped, what is new is started, which needs the lease as any start does (rule 6). Before anything is
// touched it is written down what may run of both lists.
func (o *owner) takeOver(l *local, g *state.Group, phase resources.Phase) bool {
	if o.st.IsUnmanaged(g) || g.HeldAt <= l.heldAt || g.Phase == state.PhaseRevoked ||
		(phase != resources.PhaseRunning && phase != resources.PhaseStopped) {
		return false
	}
	if phase == resources.PhaseStopped && l.mayRun && len(g.Dropped) > 0 {
		return false // what an earlier process left running is taken over as it was, first
	}
	if phase == resources.PhaseRunning {
		if !o.covered(l) || !o.mayBegin() {
			return false
		}
		l.begun = o.now
	}
	l.heldAt = g.HeldAt
	l.held = g.Held
	l.parallel = g.HeldParallel
	l.dropped = nil
	if phase == resources.PhaseRunning {
		l.dropped, l.mayRun = g.Dropped, false // what an earlier process left running was taken over, or it would not be here
	}
	o.record()
	o.allow(l)
	l.runner.SetParallel(l.parallel)
	l.setAdded(g)
	l.runner.Update(o.now, specs(l.held))
	o.run(l, l.runner.Tick(o.now))
	return true
}

// settle tells the log when the resources that a new configuration took out of a group are stopped, verified: a running
// group has none left that it does not list (resources.Runner.Update). Only then may another owner have them.
func (o *owner) settle(l *local, g *state.Group) {
	if l.state != localActive || l.mayRun || g == nil || g.Owner != o.inc || g.Epoch != l.epoch ||
		l.heldAt != g.HeldAt {
		return
	}
	if len(l.dropped) > 0 {
		if l.runner.Phase() != resources.PhaseRunning || l.runner.HasUnstopped() {
			return
		}
		l.dropped = nil
		o.record()
	}
	if len(g.Dropped) > 0 {
		o.reports.say("settled/"+string(l.name), state.Settled{Group: l.name, Inc: o.inc, Epoch: l.epoch, At: g.HeldAt})
	}
}

// ordered reports whether the log wants something of a group that has not been begun here. That waits for no monitor.
func (o *owner) ordered(l *local) bool {
	g := o.st.Group(l.name)
	return g != nil && g.Epoch == l.epoch && (g.RestartAt > l.restarted || g.HeldAt > l.heldAt)
}

// halfChanged stops a group whose last owner process ended in the middle of a change: it is known what may run of it,
// not what does.
func (o *owner) halfChanged(l *local) bool {
	if !l.mayRun || len(l.dropped) == 0 {
		return false
	}
	o.stop(l, reason.New(reason.ConfigChanged))
	return true
}

// restart carries out the log's order to restart a resource, or the whole group, in place, once, under the epoch that
// the group has. As a start it needs the lease (rule 6); without one it waits, and the end of the lease stops the
// group.
func (o *owner) restart(l *local, g *state.Group) {
	if o.st.IsUnmanaged(g) || g.RestartAt <= l.restarted || g.Phase == state.PhaseRevoked || !o.covered(l) || !o.mayBegin() {
		return
	}
	l.restarted, l.begun = g.RestartAt, o.now
	l.failed = nil // what stands on it is restarted too; what still fails afterwards says so again
	o.allow(l)
	if l.runner.Restart(o.now, g.Restart) {
		o.run(l, l.runner.Tick(o.now))
	}
}

// failures tells of monitors that failed: one at a time, since each of them may order something, and numbered, so that
// one that is said twice is counted once. What they find while nobody is to touch the group is told (RESOURCE_TROUBLE)
// and not answered; what is still broken when that ends is.
func (o *owner) failures(l *local, g *state.Group) {
	found := l.runner.MonitorFailures()
	if g != nil && o.st.IsUnmanaged(g) {
		l.untouched, l.failed = true, nil
		return
	}
	if l.untouched {
		l.untouched = false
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
			l.failed = slices.DeleteFunc(l.failed, func(old resources.ResourceState) bool { return old.ID == m.ID })
			l.failed = append(l.failed, m)
		}
	}
	key := "monitor/" + string(l.name)
	if o.reports.open(key) != nil || len(l.failed) == 0 || l.state != localActive ||
		g == nil || g.Epoch != l.epoch || g.RestartAt > l.restarted {
		return
	}
	m := l.failed[0]
	l.failed = l.failed[1:]
	failed := state.MonitorFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: m.ID, Why: m.Err, N: g.MonitorSeen + 1}
	if x, ok := l.runner.Problem(o.now); ok && x.ID == m.ID && o.now-x.Since >= time.Second && o.st.FormatEnabled(8) {
		failed.Ago = (o.now - x.Since).Round(time.Second)
	}
	o.reports.say(key, failed)
}

// try is how often an added resource was started in vain, and when it may be tried again.
type try struct {
	n    int
	next time.Duration
}

// setAdded tells the runner without what the group runs, as the log has it.
func (l *local) setAdded(g *state.Group) {
	var list []ids.Resource
	for _, a := range g.Added {
		list = append(list, a.Resource)
	}
	l.runner.SetAdded(list)
}

// added starts what a group was given while it ran, beside the others, one at a time, and tells the log how it went.
// One that does not start is tried again for ever, after pauses that grow. It needs the lease as any start does
// (rule 6).
func (o *owner) added(l *local, g *state.Group) {
	if g == nil || len(g.Added)+l.runner.Added() == 0 || g.Epoch != l.epoch || g.Owner != o.inc ||
		l.state != localActive || l.mayRun || l.runner.Phase() != resources.PhaseRunning || l.heldAt != g.HeldAt ||
		o.st.IsUnmanaged(g) {
		return
	}
	if len(g.Added) < l.runner.Added() { // what has run in the group is started with it from now on
		l.setAdded(g)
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
			delete(l.tries, a.Resource)
			o.reports.say(key, state.Addition{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: a.Resource})
		default:
			if r.Err != "" {
				o.reports.say(key, state.Addition{Group: l.name, Inc: o.inc, Epoch: l.epoch, Resource: a.Resource, Why: r.Err})
			}
			if t := l.tries[a.Resource]; o.reached(t.next) && o.covered(l) {
				o.startAdded(l, a.Resource, t)
				return
			}
		}
	}
}

func (o *owner) startAdded(l *local, id ids.Resource, t try) {
	reqs := l.runner.Try(o.now, id)
	if len(reqs) == 0 {
		return
	}
	if l.tries == nil {
		l.tries = map[ids.Resource]try{}
	}
	t.n++
	t.next = o.now + plan.StartRetryDelay(t.n)
	l.tries[id] = t
	o.run(l, reqs)
}
