package resources

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Problem describes why a group is not serving on this node, or might not be.
type Problem struct {
	ID ids.Resource
	// Op is the operation that the group is waiting for: a start, a stop or a health check.
	Op Op
	// Err is the most recent error, or empty if there has been none yet.
	Err string
	// Since is when the group last had no problem. Failed is set if something has failed since then, which
	// distinguishes an outage from a planned change.
	Since  time.Duration
	Failed bool
	// Unasked is set if the service could not be queried, although the kernel shows that it is running.
	Unasked bool
	// FailedProbes counts the consecutive failed probes of a built-in check that has not reached Fall.
	FailedProbes int
	// Doubted is set with FailedProbes if the check has not succeeded since VerifyHealth.
	Doubted bool
	// Inherited is set if the problem is known only from health checks before the adoption. See Runner.InheritInconclusiveChecks.
	Inherited bool
	// Left is the time until the resource's start or stop times out, or until a check with FailedProbes has reached Fall
	// at the latest. Otherwise it is 0.
	Left time.Duration
}

// Problem returns the resource that keeps the group from serving, and false if there is none. That is the first
// resource that is not running while the group is being started or changed, a resource that is being stopped,
// or a resource whose health check has failed, is inconclusive or is counting failed probes.
func (r *Runner) Problem(now time.Duration) (Problem, bool) {
	r.advanceClock(now)
	p, ok := r.findProblem()
	if !ok {
		return p, false
	}
	if p.continues(r.firstProblem) {
		p.Since, p.Failed = min(p.Since, r.firstProblem.Since), p.Failed || r.firstProblem.Failed
	}
	return p, true
}

// continues reports whether p belongs to the series of problems that began with first, which may be nil. A lost probe
// stays on record for a whole interval while the service may be fine, so only its own check continues its series.
func (p Problem) continues(first *Problem) bool {
	switch {
	case first == nil || p.FailedProbes > 0:
		return false
	case first.FailedProbes > 0 && !first.Failed:
		return p.ID == first.ID && p.Op == OpMonitor && (p.Failed || first.FailedProbes > 1)
	}
	return true
}

// updateProblemSeries records when the current series of problems began, and whether it includes a failure.
func (r *Runner) updateProblemSeries() {
	p, ok := r.findProblem()
	switch {
	case !ok:
		r.firstProblem = nil
	case !p.continues(r.firstProblem):
		r.firstProblem = new(p)
	default:
		r.firstProblem.Failed = r.firstProblem.Failed || p.Failed
	}
}

// Values of Problem.Err for a resource that must be restarted but has not stopped yet.
const (
	msgStillStopping = "the resource is still stopping"
	msgStopRetrying  = "the stop failed and is retried until stop_timeout expires: "
)

// findProblem returns the current problem, without regard to earlier ones.
func (r *Runner) findProblem() (out Problem, ok bool) {
	if p, ok := r.findInheritedProblem(); ok {
		return p, true
	}
	for _, e := range r.entries {
		p := Problem{ID: e.spec.ID, Err: e.err, Since: r.now}
		if e.hasPending(OpStart) || e.hasPending(OpStop) {
			p.Left = max(0, e.op.deadline-r.now)
		}
		switch {
		case r.phase == PhaseStopped && e.adoptionErr != "":
			p.Op, p.Err, p.Failed = OpStart, e.adoptionErr, true
			return p, true
		case r.phase == PhaseStarting && !e.dropped && (!e.isStarted() || e.restart || e.run == runSettling) && !r.groupRunsWithout(e):
			p.Op, p.Failed = OpStart, e.state == StateFailed || e.stopFailures > 0
			if i := slices.IndexFunc(r.entries, func(o *entry) bool { return o.hasPending(OpStop) }); i >= 0 && p.Err == "" {
				p.ID, p.Err = r.entries[i].spec.ID, msgStillStopping
			}
			if e.stopFailures > 0 {
				p.Err = msgStopRetrying + e.err
			}
			return p, true
		case r.phase == PhaseStopping && e.hasPending(OpStart): // The stop is waiting for this start.
			p.Op = OpStart
			return p, true
		case r.phase == PhaseStopping && e.mayBeRunning():
			p.Op, p.Failed = OpStop, e.stopFailures > 0 || r.undoingStart
			if out, ok = p, true; e.stopFailures > 0 {
				return out, true
			}
			out.Err = ""
		case r.isMonitored(e) && e.state == StateFailed:
			p.Op, p.Failed = OpMonitor, true
			return p, true
		case r.isMonitored(e) && e.isCheckInconclusive(r.now):
			p.Op, p.Since, p.Unasked = OpMonitor, e.checkBeganAt, e.notQueried
			if e.inherited {
				p.Err, p.Inherited = msgInheritedDoubt, true
			}
			out, ok = p, true
		case r.isMonitored(e) && e.streak > out.FailedProbes && (!ok || out.Unasked || out.FailedProbes > 0):
			p.Op, p.Since, p.FailedProbes = OpMonitor, e.streakBeganAt, e.streak
			p.Left, p.Doubted = e.timeUntilFall(r.now), e.doubted
			out, ok = p, true
		}
	}
	return out, ok
}

// isCheckInconclusive reports whether the last health check was inconclusive, or whether the pending one has
// taken longer than both unsureRetryDelay and twice the duration of the last successful check. See also supportsDoubt.
func (e *entry) isCheckInconclusive(now time.Duration) bool {
	return e.unsureCount > 0 || e.supportsDoubt(now) || e.hasPending(OpMonitor) && now-e.checkBeganAt > max(unsureRetryDelay, 2*e.checkDuration)
}
