package resources

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Observable is implemented by a Resource whose Monitor also works for a service that only an earlier process has started.
type Observable interface {
	// Observe is called instead of Start before such a health check. It must not change the service.
	Observe(epoch ids.Epoch)
}

// observationTimeout stands in for StartInfo.Patience, which only a start reports.
const observationTimeout = 30 * time.Second

// Observe begins the regular health checks of the selected resources of a group that an earlier process has left running, for a caller
// that must not start them. The group stays in PhaseStopped. Failures are reported as in PhaseRunning, until EndObservation is called or
// the group is started, stopped or changed. The resources that AdoptOnly takes over are checked too.
func (r *Runner) Observe(now time.Duration, epoch ids.Epoch, selected map[ids.Resource]bool) []Request {
	r.advanceClock(now)
	if r.phase != PhaseStopped || r.observing {
		return nil
	}
	r.observing, r.epoch = true, epoch
	for _, e := range r.entries {
		if selected[e.spec.ID] || e.adoptedAlone {
			e.observe(r.now)
		} else if e.inherited { // No check would ever clear the doubt.
			e.inherited, e.unsureCount = false, 0
		}
	}
	return r.step()
}

func (e *entry) observe(now time.Duration) {
	e.resetCheckSchedule(now)
	e.observed, e.state, e.nextCheckAt, e.advisedTimeout = true, StateRunning, now, observationTimeout
}

// IsObserving reports whether a call of Observe is in effect.
func (r *Runner) IsObserving() bool { return r.observing }

// EndObservation ends the health checks that Observe has begun, and forgets their results, except that an adoption continues the count of
// inconclusive checks. The next start or stop of a resource cancels a check that is still in progress.
func (r *Runner) EndObservation() {
	if !r.observing {
		return
	}
	r.observing, r.failure, r.firstProblem = false, "", nil
	for _, e := range r.entries {
		if !e.observed {
			continue
		}
		if e.hasPending(OpMonitor) {
			r.opsToCancel[e.spec.ID], e.op = e.op.seq, nil
		}
		e.inherit(r.now, e.countInconclusiveChecks())
		e.observed, e.state, e.err, e.pendingReport = false, StateStopped, "", nil
	}
}

// isMonitored reports whether e gets regular health checks.
func (r *Runner) isMonitored(e *entry) bool {
	return e.observed || r.phase == PhaseRunning && e.isStarted()
}
