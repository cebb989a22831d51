package resources

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Problem is why a group does not serve on this node, or may not.
type Problem struct {
	ID ids.Resource
	// Op is what is waited for: a start, a stop, or the answer of a check.
	Op Op
	// Err is what went wrong last; empty for nothing yet.
	Err string
	// Since is when the group was last complete. Failed says that something of it failed since, so that it is no
	// planned change.
	Since  time.Duration
	Failed bool
	// Unasked says that the service could not be asked, and that the kernel shows it running.
	Unasked bool
}

// Problem says which resource keeps a group from serving: the first that does not run while the group is being started
// or changed, one that is being stopped, or one whose check failed or has no answer.
func (r *Runner) Problem(now time.Duration) (Problem, bool) {
	r.advanceClock(now)
	p, ok := r.findProblem()
	if !ok {
		return p, false
	}
	if r.firstProblem != nil {
		p.Since, p.Failed = min(p.Since, r.firstProblem.Since), p.Failed || r.firstProblem.Failed
	}
	return p, true
}

// trackProblem notes since when a group has a problem.
func (r *Runner) trackProblem() {
	p, ok := r.findProblem()
	switch {
	case !ok:
		r.firstProblem = nil
	case r.firstProblem == nil:
		r.firstProblem = &p
	default:
		r.firstProblem.Failed = r.firstProblem.Failed || p.Failed
	}
}

// What is said of a resource that is to be started again, and has not stopped yet.
const (
	msgStillStopping = "the resource is still stopping"
	msgStopRetrying  = "the stop failed and is retried until stop_timeout expires: "
)

func (r *Runner) findProblem() (out Problem, ok bool) {
	for _, e := range r.entries {
		p := Problem{ID: e.spec.ID, Err: e.err, Since: r.now}
		switch {
		case r.phase == PhaseStarting && !e.dropped && (!e.isStarted() || e.restart || e.run == runSettling) && !r.runsWithout(e):
			p.Op, p.Failed = OpStart, e.state == StateFailed || e.stopFailures > 0
			if i := slices.IndexFunc(r.entries, func(o *entry) bool { return o.hasPending(OpStop) }); i >= 0 && p.Err == "" {
				p.ID, p.Err = r.entries[i].spec.ID, msgStillStopping
			}
			if e.stopFailures > 0 {
				p.Err = msgStopRetrying + e.err
			}
			return p, true
		case r.phase == PhaseStopping && e.hasPending(OpStart): // the stop waits for it
			p.Op = OpStart
			return p, true
		case r.phase == PhaseStopping && e.mayRun():
			p.Op, p.Failed = OpStop, e.stopFailures > 0 || r.undoingStart
			if out, ok = p, true; e.stopFailures > 0 {
				return out, true
			}
			out.Err = ""
		case r.phase == PhaseRunning && e.isStarted() && e.state == StateFailed:
			p.Op, p.Failed = OpMonitor, true
			return p, true
		case r.phase == PhaseRunning && e.isStarted() && e.isCheckInconclusive(r.now):
			p.Op, p.Since, p.Unasked = OpMonitor, e.checkBeganAt, e.notQueried
			out, ok = p, true
		}
	}
	return out, ok
}

// isCheckInconclusive reports whether the check of a running resource could not tell, or takes longer than unsureRetryDelay, and than
// twice the one before.
func (e *entry) isCheckInconclusive(now time.Duration) bool {
	return e.unsureCount > 0 || e.hasPending(OpMonitor) && now-e.checkBeganAt > max(unsureRetryDelay, 2*e.checkDuration)
}
