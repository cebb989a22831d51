package resources

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// stuckRetryDelay is the delay before another attempt to stop an added resource that failed to start and then
// failed to stop.
const stuckRetryDelay = 30 * time.Second

// SetAdded names the resources that were added to the group while it was running and have never run in it. The
// group runs without them: it waits for none of them, and if one fails to start, only that one is stopped.
// TryStartAdded starts them.
func (r *Runner) SetAdded(list []ids.Resource) {
	r.added = map[ids.Resource]bool{}
	for _, id := range list {
		r.added[id] = true
	}
	if r.phase == PhaseStarting || (r.phase == PhaseRunning && !r.hasConvergedToSpecs()) {
		r.phase, r.stepDueAt = PhaseStarting, deadlineAfter(r.now, 0)
	}
}

// AddedCount returns the number of resources given to the last call of SetAdded.
func (r *Runner) AddedCount() int { return len(r.added) }

// TryStartAdded starts an added resource (see SetAdded) in a running group. It returns nil if another start or
// stop is in progress, or if there is nothing to start. A resource whose earlier start failed is started again
// only after a verified stop.
func (r *Runner) TryStartAdded(now time.Duration, id ids.Resource) []Request {
	r.advanceClock(now)
	if r.phase != PhaseRunning || r.Busy() {
		return nil
	}
	for _, e := range r.entries {
		if e.spec.ID == id && !e.dropped && r.groupRunsWithout(e) && !e.mayBeRunning() && !hasOtherRevision(r.entries, e) {
			e.run, e.trial, e.state, e.err = runPossible, trialActive, StateStarting, ""
			e.adopt = e.adopt && !e.isCheck() // An adopted check counts as passing, which this one has yet to show.
			return []Request{
				r.newRequest(e, pendingOp{op: OpStart}, "start", r.now+r.startTimeout, e.spec.StartTimeout, r.startTimeout),
			}
		}
	}
	return nil
}

// HasUnstopped reports whether a resource that was dropped from the group has not been stopped yet.
func (r *Runner) HasUnstopped() bool {
	for _, e := range r.entries {
		if e.dropped {
			return true
		}
	}
	return false
}

// RunsWithout reports whether the given resource was added to the running group and has not started yet.
func (r *Runner) RunsWithout(id ids.Resource) bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.spec.ID == id && !e.dropped && r.groupRunsWithout(e) })
}

// groupRunsWithout reports whether the group runs without e, and so does not wait for e to start. That includes an
// entry whose previous revision fails to stop, because such an entry cannot start.
func (r *Runner) groupRunsWithout(e *entry) bool {
	return !e.isStarted() &&
		(e.isOnTrial() || r.added[e.spec.ID] || (r.hasReplacements && !e.dropped && hasOtherRevision(r.entries, e) && r.hasStuckTrialStop(e.spec.ID)))
}

// hasStuckTrialStop reports whether any revision of the resource is in trialStuck.
func (r *Runner) hasStuckTrialStop(id ids.Resource) bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.spec.ID == id && e.isTrialStopStuck() })
}

// stopFailedTrials stops the added resources that failed to start, while the rest of the group keeps running.
func (r *Runner) stopFailedTrials() []Request {
	var out []Request
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		switch {
		case !e.isOnTrial() || e.op != nil || (e.isTrialStopStuck() && r.now < e.nextCheckAt):
		case e.mayBeRunning():
			e.allowTrialStopRetry()
			out = append(out, r.requestStop(e)...)
		case e.dropped:
			r.removeEntry(i)
		}
	}
	return out
}

// deferTrialStop keeps the failed stop of a resource on trial from failing the whole group, and reports whether
// it did. The stop is retried after stuckRetryDelay, or when the whole group stops.
func (r *Runner) deferTrialStop(e *entry) bool {
	if !e.isOnTrial() || (r.phase != PhaseRunning && r.phase != PhaseStarting) {
		return false
	}
	e.trial, e.nextCheckAt, r.stopBy, r.stepDueAt = trialStuck, r.now+stuckRetryDelay, nil, deadlineAfter(r.now, 0)
	return true
}
