package resources

import (
	"slices"
	"time"
)

// A resource that depends on a broken one often fails its health check first, as a web server does when its
// database has died. Before the runner reports a failed health check in an ordered group, it therefore checks
// the resources that precede the failed one, and it reports the earliest failed resource first. Restarting that
// resource also restarts those that follow it.

// dependencyCheckWait is the longest time for which a failed health check is held back while the preceding
// resources, which may be the cause, are checked.
const dependencyCheckWait = unsureRetryDelay

// dependencyCheckMaxAge is how long a successful health check spares a resource another check when a later
// resource fails.
const dependencyCheckMaxAge = time.Second

// scheduleDependencyChecks makes a health check due at once for the resources that precede the failed entry e.
func (r *Runner) scheduleDependencyChecks(e *entry) {
	e.reportBy = r.now
	if r.parallel {
		return
	}
	for _, dep := range r.entries[:slices.Index(r.entries, e)] {
		if dep.isStarted() && !dep.dropped && !dep.isCheck() && dep.spec.Monitor > 0 && dep.state == StateRunning &&
			r.now-dep.lastHealthyAt >= dependencyCheckMaxAge {
			dep.suspected, dep.nextCheckAt, e.reportBy = true, min(dep.nextCheckAt, r.now), r.now+dependencyCheckWait
		}
	}
}

// isFailureReportDue reports whether the failure of the i-th resource may be reported now.
func (r *Runner) isFailureReportDue(i int) bool {
	e := r.entries[i]
	return r.now >= e.reportBy || !slices.ContainsFunc(r.entries[:i], func(b *entry) bool { return b.suspected })
}

// heldReportDeadline returns the time at which a failure that is being held back is reported at the latest, or
// -1 if none is held back.
func (e *entry) heldReportDeadline(now time.Duration) time.Duration {
	if e.pendingReport == nil || e.reportBy <= now {
		return -1
	}
	return e.reportBy
}
