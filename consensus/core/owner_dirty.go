package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file selects the groups that a step of the owner visits. A node with hundreds of groups that visited each of them
// after every event would have no time left to renew its lease. The end of the lease is checked for all groups regardless.

// steadyRecheckInterval is how often a group is visited even though no event has concerned it.
const steadyRecheckInterval = time.Second

// markAffectedGroupsDirty marks the groups that an applied command may have affected.
func (o *owner) markAffectedGroupsDirty(cmd state.Command) {
	if _, tick := cmd.(state.LeaseTick); tick {
		return
	}
	if g := state.AffectedGroup(cmd); g == "" {
		o.markAllDirty()
	} else if l := o.byName[g]; l != nil {
		l.recheckAt = 0
	}
}

func (o *owner) markAllDirty() { o.allDirty = true }

// markChanged must be called when the group's state or its runner changes outside of a visit.
func (l *localGroup) markChanged() { l.steady, l.recheckAt = false, 0 }

// needsVisit reports whether the current step must examine the group.
func (o *owner) needsVisit(l *localGroup) bool {
	// recheckAt is tested in every step, but does not cause one.
	return o.allDirty || o.now >= l.recheckAt
}

// hasNothingPending reports whether the log assigns the group to this incarnation, and no adoption, restart, change or
// report of a failure is pending.
func (o *owner) hasNothingPending(l *localGroup, g *state.Group) bool {
	return !l.leftover && !l.wasUnmanaged && len(l.pendingFailures)+len(l.dropped) == 0 &&
		g != nil && g.Owner == o.inc && g.Epoch == l.epoch &&
		g.HeldAt <= l.heldAt && g.RestartAt <= l.lastRestart && len(g.Dropped)+len(g.Added)+len(l.keep.added) == 0 && !o.st.IsUnmanaged(g) && !l.keep.inEffect
}

// isSteady reports whether all of the group's resources are running, nothing is pending, and the log agrees.
func (o *owner) isSteady(l *localGroup, g *state.Group) bool {
	return l.runner.Phase() == resources.PhaseRunning && l.state == localActive && o.hasNothingPending(l, g) && g.Phase == state.PhaseStarted
}

// awaitsResultOrEntry reports whether a group that is starting or stopping can advance only when an operation ends, or when
// the log records its report.
func (o *owner) awaitsResultOrEntry(l *localGroup, g *state.Group) bool {
	if !o.hasNothingPending(l, g) {
		return false
	}
	switch phase := l.runner.Phase(); l.state {
	case localActive:
		return g.Phase == state.PhaseGranted && (phase == resources.PhaseStarting || phase == resources.PhaseRunning)
	case localStopping:
		return phase == resources.PhaseStopping && l.drainPhase != drainWaiting
	}
	return l.state == localReleased
}

// scheduleVisit records when the group must next be visited unless an event concerns it. advanced tells whether the
// current visit has changed the group, which may then be able to advance further.
func (o *owner) scheduleVisit(l *localGroup, advanced bool) {
	g := o.st.Group(l.name)
	l.steady, l.recheckAt, l.runnerDue = o.isSteady(l, g), 0, l.runner.NextTick()
	o.wakeAt(l.runnerDue)
	if !l.steady && (advanced || !o.awaitsResultOrEntry(l, g)) {
		return
	}
	l.recheckAt = o.now + steadyRecheckInterval
	if l.runnerDue >= 0 {
		l.recheckAt = min(l.recheckAt, l.runnerDue)
	}
}
