package resources

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// stuckRetryDelay is the time between two stops of an added resource that did not start and does not stop.
const stuckRetryDelay = 30 * time.Second

// SetAdded names the resources that were added to the group while it ran, and have never run in it. The group runs
// without them: it waits for none of them, and one that does not start is stopped alone. Try starts them.
func (r *Runner) SetAdded(list []ids.Resource) {
	r.added = map[ids.Resource]bool{}
	for _, id := range list {
		r.added[id] = true
	}
	if r.phase == PhaseStarting || (r.phase == PhaseRunning && !r.matchesSpecs()) {
		r.phase, r.stepDueAt = PhaseStarting, deadlineAfter(r.now, 0)
	}
}

// AddedCount returns how many resources the group runs without.
func (r *Runner) AddedCount() int { return len(r.added) }

// TryStartAdded starts an added resource of a running group. It returns nothing while another start or stop is under way, or if
// there is nothing to start. One that failed before has had a verified stop since.
func (r *Runner) TryStartAdded(now time.Duration, id ids.Resource) []Request {
	r.advanceClock(now)
	if r.phase != PhaseRunning || r.Busy() {
		return nil
	}
	for _, e := range r.entries {
		if e.spec.ID == id && !e.dropped && r.runsWithout(e) && !e.mayRun() && !hasOtherRevision(r.entries, e) {
			e.run, e.trial, e.state, e.err = runPossible, trialActive, StateStarting, ""
			return []Request{
				r.newRequest(e, pendingOp{op: OpStart}, "start", r.now+r.startTimeout, e.spec.StartTimeout, r.startTimeout),
			}
		}
	}
	return nil
}

// HasUnstopped reports whether something that is no longer in the list has not been stopped yet.
func (r *Runner) HasUnstopped() bool {
	for _, e := range r.entries {
		if e.dropped {
			return true
		}
	}
	return false
}

// runsWithout reports whether the group runs without an entry. An entry whose earlier form does not stop cannot start,
// either.
func (r *Runner) runsWithout(e *entry) bool {
	return !e.isStarted() &&
		(e.isOnTrial() || r.added[e.spec.ID] || (r.hasReplacements && !e.dropped && hasOtherRevision(r.entries, e) && r.hasStuckEntry(e.spec.ID)))
}

func (r *Runner) hasStuckEntry(id ids.Resource) bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.spec.ID == id && e.isStuck() })
}

// stepTrials stops added resources that did not start, while everything else runs.
func (r *Runner) stepTrials() []Request {
	var out []Request
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		switch {
		case !e.isOnTrial() || e.op != nil || (e.isStuck() && r.now < e.nextCheckAt):
		case e.mayRun():
			e.clearStuck()
			out = append(out, r.requestStop(e)...)
		case e.dropped:
			r.removeEntry(i)
		}
	}
	return out
}

// deferTrialStop keeps an entry that did not stop from failing the whole group: it is tried again after a while, and with the
// whole group.
func (r *Runner) deferTrialStop(e *entry) bool {
	if !e.isOnTrial() || (r.phase != PhaseRunning && r.phase != PhaseStarting) {
		return false
	}
	e.trial, e.nextCheckAt, r.stopBy, r.stepDueAt = trialStuck, r.now+stuckRetryDelay, nil, deadlineAfter(r.now, 0)
	return true
}
