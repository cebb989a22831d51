package resources

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// CheckSpec describes an entry that is a built-in health check. Such an entry only observes: its start waits until
// the check passes, each of its health checks is one probe, and it leaves nothing running. The Runner therefore
// never lets it delay or fail a stop, and restarts nothing when it is changed.
type CheckSpec struct {
	// Fall is the number of consecutive failed probes that count as a failure, and Rise is the number of
	// consecutive successful probes that end one. A probe that times out has failed.
	Rise, Fall int
	// Precondition is set if a parallel group starts the check before its other resources instead of after them.
	// In an ordered group, the position in the list decides.
	Precondition bool
	// Services lists the resources that a restart of the check restarts.
	Services []ids.Resource
}

// checkStopTimeout limits the stop of a check, which only has to cancel a probe.
const checkStopTimeout = time.Second

func (e *entry) isCheck() bool { return e.spec.Check != nil }

// startStage orders the starts in a parallel group. An entry starts once those of earlier stages have started.
func (e *entry) startStage() int {
	switch {
	case !e.isCheck():
		return 1
	case e.spec.Check.Precondition:
		return 0
	}
	return 2
}

// currentStartStage returns the earliest stage that has an entry for which the group is still waiting.
func (r *Runner) currentStartStage() int {
	stage := 2
	for _, e := range r.entries {
		if !e.isStarted() && !r.groupRunsWithout(e) {
			stage = min(stage, e.startStage())
		}
	}
	return stage
}

// countProbe counts the result of a probe toward Rise or Fall, and reports whether the result decides the state of
// the check. err is empty if the probe succeeded.
func (e *entry) countProbe(err string) (decides bool) {
	e.unsureCount, e.doubted = 0, e.doubted && err != ""
	failed, needed := e.state == StateFailed, e.spec.Check.Fall
	if failed {
		needed = e.spec.Check.Rise
	}
	if e.streak++; failed == (err != "") || e.streak >= needed {
		e.streak = 0
		return true
	}
	if !failed {
		e.err = err
		if e.streak == 1 {
			e.streakBeganAt = e.checkBeganAt
		}
		if e.streak == 1 && !e.restart {
			e.pendingReport = &ResourceState{ID: e.spec.ID, State: StateRunning, Err: fmt.Sprintf("%s (failed probe 1 of %d)", err, needed)}
		}
	}
	return false
}

// timeUntilFall returns the longest time that the remaining probes of a failing check can take.
func (e *entry) timeUntilFall(now time.Duration) time.Duration {
	timeout, laterProbes := e.monitorTimeout(-1), max(0, e.spec.Check.Fall-e.streak-1)
	return max(0, e.nextCheckAt+timeout-now) + time.Duration(laterProbes)*(e.spec.Monitor+timeout)
}

// markCheckedServicesForRestart marks the services that the entry e checks, if it is a check.
func (r *Runner) markCheckedServicesForRestart(e *entry) {
	for i, service := range r.entries {
		if e.checks(service) && service.isStarted() {
			r.markForRestart(i)
		}
	}
}

// checks reports whether e is a check of the given service.
func (e *entry) checks(service *entry) bool {
	return e.isCheck() && slices.Contains(e.spec.Check.Services, service.spec.ID)
}

// abandonCheckStarts gives up the pending starts of checks that a stop or a restart would otherwise wait for.
// Such a start lasts until its timeout if the check does not pass.
func (r *Runner) abandonCheckStarts() {
	for _, e := range r.entries {
		if e.isCheck() && e.hasPending(OpStart) && (r.phase == PhaseStopping || e.dropped || e.isOnTrial() ||
			slices.ContainsFunc(r.entries, func(o *entry) bool { return o.restart })) {
			r.opsToCancel[e.spec.ID], e.op = e.op.seq, nil
		}
	}
}

// VerifyHealth makes the health checks due now, because someone else has found the group not to be working. Until a
// built-in check has had a successful probe, even a slow probe is a Problem.
func (r *Runner) VerifyHealth(now time.Duration) {
	r.ScheduleMonitorsWithin(now, 0)
	for _, e := range r.entries {
		// Only the first probe of a series may be early, or the service would get less time than Fall allows it.
		if e.doubted = e.isCheck() && e.state == StateRunning; e.doubted && e.streak == 0 {
			e.nextCheckAt = min(e.nextCheckAt, r.now)
		}
	}
}

// minSlowProbe is the shortest time after which a pending probe supports a doubt.
const minSlowProbe = 200 * time.Millisecond

// supportsDoubt reports whether the first probe after VerifyHealth is slow.
func (e *entry) supportsDoubt(now time.Duration) bool {
	return e.doubted && e.streak == 0 && e.hasPending(OpMonitor) && now-e.checkBeganAt > max(minSlowProbe, 2*e.checkDuration)
}

// MayBeFailing reports whether a started resource for which counts returns true has failed, or has an inconclusive health
// check that can end in a failure.
func (r *Runner) MayBeFailing(counts func(ids.Resource) bool) bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool {
		return (e.isStarted() || e.observed || e.inherited) && (e.state == StateFailed || (e.streak > 0 || e.isCheckInconclusive(r.now)) && !e.notQueried) && counts(e.spec.ID)
	})
}
