package core

import (
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// noteInterruption records whether a stop, restart or change that is about to begin interrupts a working service on
// purpose. It must be called before the runner begins that operation, because the group does not count as healthy afterward.
func (o *owner) noteInterruption(l *localGroup, planned bool) {
	g := o.groupInLog(l)
	l.plannedInterruption = planned && g != nil && o.isHealthy(l, g)
}

// isPlannedStop reports whether a stop with the given reason is a shutdown, or was ordered although the group works.
func (o *owner) isPlannedStop(l *localGroup, why reason.Reason) bool {
	g := o.groupInLog(l)
	ordered := g != nil && g.Phase == state.PhaseRevoked && g.Why.Code == why.Code
	return why.Code == reason.CleanStop || ordered && plan.AllowsPause(why)
}

// isHandover reports whether the stop of resource r may take the time to pause clients. That is worthwhile only if the
// same resource is going to be started again, and allowed only while nothing makes the stop urgent.
func (o *owner) isHandover(l *localGroup, r state.ResourceConfig) bool {
	if !l.plannedInterruption || !r.PausesClients() {
		return false
	}
	g, conf := o.groupInLog(l), o.st.Config.Group(l.name)
	if g == nil || conf == nil || g.Stopped {
		return false
	}
	next := conf.Resource(r.ID)
	startsAgain := next != nil && state.SameParameters(*next, r)
	hasTime := g.Epoch == l.epoch && g.LapseAt == 0 && !o.reachedOrWakeAt(o.latestStopStartTime(l))
	return startsAgain && hasTime
}

// cancelPause ends the wait for a pool's transactions, because the stop has become urgent.
func (o *owner) cancelPause(l *localGroup) {
	if id := l.pausing; id != "" {
		l.pausing, l.plannedInterruption = "", false
		l.markChanged()
		o.emitRuns(l, l.runner.RepeatStop(o.now, id))
	}
}
