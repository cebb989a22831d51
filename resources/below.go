package resources

import (
	"slices"
	"time"
)

// What stands on a broken resource is often the first to look broken: a web server whose database has died. So before
// the failure of a monitor is told, what comes before it in an ordered group is looked at, and the first one that
// failed is told first. A restart of that restarts the rest as well.

// belowWait is how long the failure of a monitor is held back for the answers of the resources below it, which may be
// the cause.
const belowWait = doubtPause

// belowFresh is how long a good answer still counts.
const belowFresh = time.Second

// checkBelow has the resources before one that failed checked now.
func (r *Runner) checkBelow(e *entry) {
	e.reportBy = r.now
	if r.parallel {
		return
	}
	for _, b := range r.entries[:slices.Index(r.entries, e)] {
		if b.isStarted() && !b.dropped && b.spec.Monitor > 0 && b.state == StateRunning && r.now-b.lastWell >= belowFresh {
			b.beingChecked, b.next, e.reportBy = true, min(b.next, r.now), r.now+belowWait
		}
	}
}

// reportDue reports whether the failure of the i-th resource may be reported by now.
func (r *Runner) reportDue(i int) bool {
	e := r.entries[i]
	return r.now >= e.reportBy || !slices.ContainsFunc(r.entries[:i], func(b *entry) bool { return b.beingChecked })
}

// reportAt is when the failure of a resource is reported at the latest, -1 if none is held back.
func (e *entry) reportAt(now time.Duration) time.Duration {
	if e.report == nil || e.reportBy <= now {
		return -1
	}
	return e.reportBy
}
