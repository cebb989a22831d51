package resources

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// msgInheritedDoubt is the Problem.Err of a resource that has not been checked since it inherited inconclusive health checks.
const msgInheritedDoubt = "the service did not answer its latest health check"

// InconclusiveChecks returns the number of consecutive inconclusive health checks of each resource that has some, or nil. The next
// process passes it to InheritInconclusiveChecks.
func (r *Runner) InconclusiveChecks() (counts map[ids.Resource]int) {
	for _, e := range r.entries {
		if n := e.countInconclusiveChecks(); n > 0 {
			if counts == nil {
				counts = map[ids.Resource]int{}
			}
			counts[e.spec.ID] = n
		}
	}
	return counts
}

// countInconclusiveChecks leaves out checks that did not reach the service, and built-in checks, which count their probes instead.
func (e *entry) countInconclusiveChecks() int {
	switch {
	case e.isCheck() || !e.isStarted() && !e.observed && !e.inherited:
		return 0
	case e.state == StateFailed && e.failedUnanswered:
		return maxUnsureChecks
	case e.notQueried:
		return e.unsureCount - 1
	}
	return e.unsureCount
}

// InheritInconclusiveChecks continues the series of inconclusive health checks that an earlier process has counted, so that a restart
// neither hides a hung service nor delays its recovery. Such a resource is a Problem from now on, and is checked as soon as it has been
// adopted or is observed. It fails only if a check by this process is inconclusive too, because it may have recovered in the meantime.
func (r *Runner) InheritInconclusiveChecks(now time.Duration, counts map[ids.Resource]int) {
	r.advanceClock(now)
	for _, e := range r.entries {
		e.inherit(r.now, counts[e.spec.ID])
	}
}

func (e *entry) inherit(now time.Duration, count int) {
	if count > 0 && e.spec.Monitor > 0 {
		e.inherited, e.unsureCount, e.notQueried, e.checkBeganAt = true, min(count, maxUnsureChecks-1), false, now
	}
}

// findInheritedProblem returns the problem of a resource that cannot be checked again until its group has been adopted.
func (r *Runner) findInheritedProblem() (Problem, bool) {
	i := slices.IndexFunc(r.entries, func(e *entry) bool { return e.inherited && !e.observed && !e.restart && e.spec.Monitor > 0 })
	if i < 0 || r.phase != PhaseStopped && r.phase != PhaseStarting || r.HasFailedAdoption() {
		return Problem{}, false
	}
	e := r.entries[i]
	return Problem{ID: e.spec.ID, Op: OpMonitor, Err: msgInheritedDoubt, Since: e.checkBeganAt, Inherited: true}, true
}
