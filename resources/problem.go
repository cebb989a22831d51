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
	r.clock(now)
	l, ok := r.findProblem()
	if !ok {
		return l, false
	}
	if r.lastProblem != nil {
		l.Since, l.Failed = min(l.Since, r.lastProblem.Since), l.Failed || r.lastProblem.Failed
	}
	return l, true
}

// noteProblem notes since when a group has a problem.
func (r *Runner) noteProblem() {
	l, ok := r.findProblem()
	switch {
	case !ok:
		r.lastProblem = nil
	case r.lastProblem == nil:
		r.lastProblem = &l
	default:
		r.lastProblem.Failed = r.lastProblem.Failed || l.Failed
	}
}

// What is said of a resource that is to be started again, and has not stopped yet.
const (
	stillStops = "the resource is still stopping"
	stopFails  = "the stop failed and is retried until stop_timeout expires: "
)

func (r *Runner) findProblem() (out Problem, ok bool) {
	for _, e := range r.entries {
		l := Problem{ID: e.spec.ID, Err: e.err, Since: r.now}
		switch {
		case r.phase == PhaseStarting && !e.dropped && (!e.isStarted() || e.redo || e.run == runSettling) && !r.runsWithout(e):
			l.Op, l.Failed = OpStart, e.state == StateFailed || e.fails > 0
			if i := slices.IndexFunc(r.entries, func(o *entry) bool { return o.in(OpStop) }); i >= 0 && l.Err == "" {
				l.ID, l.Err = r.entries[i].spec.ID, stillStops
			}
			if e.fails > 0 {
				l.Err = stopFails + e.err
			}
			return l, true
		case r.phase == PhaseStopping && e.in(OpStart): // the stop waits for it
			l.Op = OpStart
			return l, true
		case r.phase == PhaseStopping && e.mayRun():
			l.Op, l.Failed = OpStop, e.fails > 0 || r.undo
			if out, ok = l, true; e.fails > 0 {
				return out, true
			}
			out.Err = ""
		case r.phase == PhaseRunning && e.isStarted() && e.state == StateFailed:
			l.Op, l.Failed = OpMonitor, true
			return l, true
		case r.phase == PhaseRunning && e.isStarted() && e.owesAnswer(r.now):
			l.Op, l.Since, l.Unasked = OpMonitor, e.asked, e.unasked
			out, ok = l, true
		}
	}
	return out, ok
}

// owesAnswer reports whether the check of a running resource could not tell, or takes longer than doubtPause, and than
// twice the one before.
func (e *entry) owesAnswer(now time.Duration) bool {
	return e.doubts > 0 || e.in(OpMonitor) && now-e.asked > max(doubtPause, 2*e.took)
}
