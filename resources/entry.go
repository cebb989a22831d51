package resources

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// entry is one resource of the group. Three state machines describe it: run says whether the resource may be running,
// proof says whether a successful stop would prove that it is not, and trial says whether it is handled apart from the
// rest of the group.
type entry struct {
	spec  Spec
	run   runState
	proof proofState
	trial trialState

	// state and err are what Resources reports. state also records the result of the last health check, so it cannot be
	// derived from run. It never decides whether the resource may still be running.
	state string
	err   string

	// The following flags are independent facts and not stages: they can hold together, and none of them is tied to
	// one of the states above.
	adopt   bool // it may have been running before the current start, which then takes it over
	dropped bool // no longer in the group; removed once it is stopped
	restart bool // it must be stopped and started again in its turn; a verified stop clears the flag

	// adoptedAlone is set once a request of Runner.AdoptOnly has succeeded. adoptionErr is the error of the latest one.
	adoptedAlone bool
	adoptionErr  string
	// observed is set while the resource has health checks in PhaseStopped (Runner.Observe).
	observed bool

	// op is the operation in progress, or nil.
	op *pendingOp
	// abandonedStart is the sequence number of a start that was abandoned without a result, or 0. That start
	// may still take effect, so no stop counts as verified while the field is set.
	abandonedStart uint64
	// stopFailures counts consecutive failed stops, and stopRetryAt is when the next attempt is due.
	stopFailures int
	stopRetryAt  time.Duration

	// The remaining fields belong to the health checks. notQueried and suspected are independent of each other
	// and of the states above.

	// advisedTimeout is the StartInfo.Patience of the last start. unsureCount counts consecutive inconclusive
	// checks, and unsureDepth is the greatest depth among them.
	advisedTimeout           time.Duration
	unsureCount, unsureDepth int
	notQueried               bool // the latest check did not reach the service
	// inherited is set while unsureCount stems from an earlier process, or from an observation that has ended.
	// failedUnanswered is set if the latest failure was a series of inconclusive checks.
	inherited, failedUnanswered bool
	// streak counts the consecutive probes of a built-in check that contradict its state. The first of them began at
	// streakBeganAt.
	streak        int
	streakBeganAt time.Duration
	// doubted is set from Runner.VerifyHealth until the next successful probe of a built-in check.
	doubted bool
	// checkBeganAt is when the latest check began or, during a series of inconclusive checks, when the first of
	// them began. checkDuration is how long the last successful check took, measured from checkBeganAt.
	checkBeganAt, checkDuration time.Duration
	nextCheckAt                 time.Duration   // when the next regular check is due or, in trialStuck, the next stop
	nextDeepCheckAt             []time.Duration // when each check in spec.Deep is due
	failedDepth                 int             // depth of the check that failed last
	pendingReport               *ResourceState  // finding that MonitorFailures has not returned yet
	// suspected is set while the resource is being checked because a later resource has failed. reportBy is the
	// deadline for returning this entry's pendingReport. lastHealthyAt is the time of the last successful
	// check.
	suspected               bool
	reportBy, lastHealthyAt time.Duration
}

// runState is what the runner knows about whether a resource is running. The group counts as stopped only when every
// entry is in runStopped.
type runState uint8

const (
	// runStopped means that the resource needs no stop: it was never started, or a stop has been verified since. The
	// entry moves to runPossible when a start is requested, when MarkUnknown is called, or when an entry with adopt is
	// dropped or its group begins to stop.
	runStopped runState = iota
	// runPossible means that the resource may be running but does not count as started: a start or stop is in progress
	// or has failed, or nothing is known. A successful start leads to runSettling or runStarted. A verified stop (see
	// proofState) leads to runStopped, and is the only way to return to that state.
	runPossible
	// runSettling means that a start in PhaseStarting succeeded but could not tell whether the service stays up
	// (StartInfo.Settles). The group does not reach PhaseRunning yet, and a failed health check counts as a failed start.
	// The entry moves to runStarted after a successful health check, or when no check is possible because an earlier one
	// has not returned. It moves to runPossible when a stop is requested.
	runSettling
	// runStarted means that the start succeeded. A failed health check does not change this state. The entry moves to
	// runPossible when a stop is requested.
	runStarted
)

// mayBeRunning reports whether the resource needs a verified stop before the group counts as stopped.
func (e *entry) mayBeRunning() bool { return e.run != runStopped }

// isStarted reports whether the last start succeeded and no stop has been requested since.
func (e *entry) isStarted() bool { return e.run == runSettling || e.run == runStarted }

// markMayBeRunning makes the resource need a verified stop. A started resource remains started.
func (e *entry) markMayBeRunning() {
	if e.run == runStopped {
		e.run = runPossible
	}
}

// endSettling stops waiting for the first health check of a settling resource. It has no effect in other states.
func (e *entry) endSettling() {
	if e.run == runSettling {
		e.run = runStarted
	}
}

// proofState tracks the verification of a stop. A successful stop proves that the resource is down only if no start can
// have taken effect after the stop examined it.
type proofState uint8

const (
	// proofOpen is the normal state. A successful stop is verified, unless an abandoned start (entry.abandonedStart) has not
	// returned, in which case the entry moves to proofAwaitsStart. The entry moves to proofStale if the abandoned start
	// returns, or MarkUnknown is called, while a stop is in progress.
	proofOpen proofState = iota
	// proofStale means that a stop is in progress and will prove nothing, so another stop must follow. The entry returns
	// to proofOpen when the stop ends, whatever its result, or is abandoned.
	proofStale
	// proofAwaitsStart means that a stop succeeded while an abandoned start could still take effect. No operation is in
	// progress, and no further stop is requested in this state. The entry returns to proofOpen, and is stopped again,
	// when that start returns or when a new stop of the whole group begins.
	proofAwaitsStart
)

// trialState says whether a resource is on trial: TryStartAdded started it beside a group that runs without it,
// and it has not started successfully since. While the group is starting or running, the failures of such a
// resource do not fail the group.
type trialState uint8

const (
	// trialNone means that the resource is not on trial. TryStartAdded moves the entry to trialActive.
	trialNone trialState = iota
	// trialActive means that the start by TryStartAdded is in progress or has failed. After a failure the
	// resource is stopped on its own, and remains in this state, even across a stop of the group, until
	// TryStartAdded starts it successfully. That leads to trialNone. A stop that fails while the group is
	// starting or running leads to trialStuck.
	trialActive
	// trialStuck means that the resource failed to stop and may still be running (runPossible). No operation is in
	// progress, and the group carries on without it. The entry returns to trialActive, and the stop is retried, after
	// stuckRetryDelay in a running group or when a stop of the whole group begins.
	trialStuck
)

// isOnTrial reports whether TryStartAdded started the resource and it has not started successfully since.
func (e *entry) isOnTrial() bool { return e.trial != trialNone }

// isTrialStopStuck reports whether the resource is on trial and waits for its failed stop to be retried.
func (e *entry) isTrialStopStuck() bool { return e.trial == trialStuck }

// allowTrialStopRetry allows the stop of a stuck resource to be retried. It has no effect in other states.
func (e *entry) allowTrialStopRetry() {
	if e.trial == trialStuck {
		e.trial = trialActive
	}
}

// AdoptOnly takes over the selected resources of a group that an earlier process has left running, and does not touch the others.
// The group stays in PhaseStopped, and a failure stops nothing. It is reported by Problem, and the
// caller may call AdoptOnly again. A later Start or Stop waits for the requests.
func (r *Runner) AdoptOnly(now time.Duration, epoch ids.Epoch, selected map[ids.Resource]bool) (out []Request) {
	r.advanceClock(now)
	if r.phase != PhaseStopped {
		return nil
	}
	r.epoch = epoch
	for _, e := range r.entries {
		if selected[e.spec.ID] && !e.adoptedAlone && e.op == nil && e.abandonedStart == 0 {
			e.adopt = true
			op := pendingOp{op: OpStart, alone: true}
			out = append(out, r.newRequest(e, op, "start", r.now+r.startTimeout, e.spec.StartTimeout, r.startTimeout))
		}
	}
	return out
}

// finishAdoption records the result of a request of AdoptOnly. err is empty if it has succeeded.
func (e *entry) finishAdoption(err string) { e.adoptedAlone, e.adoptionErr = err == "", err }

// HasFailedAdoption reports whether the latest request of AdoptOnly for some resource has failed.
func (r *Runner) HasFailedAdoption() bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.adoptionErr != "" })
}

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
