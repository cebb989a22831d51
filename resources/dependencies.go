package resources

import (
	"slices"
	"time"
)

// What stands on a broken resource is often the first to look broken: a web server whose database has died. So before
// the failure of a monitor is told, what comes before it in an ordered group is looked at, and the first one that
// failed is told first. A restart of that restarts the rest as well.

// dependencyCheckWait is how long the failure of a monitor is held back for the answers of the resources below it, which may be
// the cause.
const dependencyCheckWait = unsureRetryDelay

// dependencyCheckMaxAge is how long a good answer still counts.
const dependencyCheckMaxAge = time.Second

// checkDependencies has the resources before one that failed checked now.
func (r *Runner) checkDependencies(e *entry) {
	e.reportBy = r.now
	if r.parallel {
		return
	}
	for _, dep := range r.entries[:slices.Index(r.entries, e)] {
		if dep.isStarted() && !dep.dropped && dep.spec.Monitor > 0 && dep.state == StateRunning && r.now-dep.lastHealthyAt >= dependencyCheckMaxAge {
			dep.suspected, dep.nextCheckAt, e.reportBy = true, min(dep.nextCheckAt, r.now), r.now+dependencyCheckWait
		}
	}
}

// isReportDue reports whether the failure of the i-th resource may be reported by now.
func (r *Runner) isReportDue(i int) bool {
	e := r.entries[i]
	return r.now >= e.reportBy || !slices.ContainsFunc(r.entries[:i], func(b *entry) bool { return b.suspected })
}

// heldReportDeadline is when the failure of a resource is reported at the latest, -1 if none is held back.
func (e *entry) heldReportDeadline(now time.Duration) time.Duration {
	if e.pendingReport == nil || e.reportBy <= now {
		return -1
	}
	return e.reportBy
}
