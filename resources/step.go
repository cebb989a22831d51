package resources

import (
	"fmt"
	"time"
)

// A failed stop is retried after minStopRetryDelay. The delay doubles with each failure, up to
// maxStopRetryDelay.
const (
	minStopRetryDelay = 250 * time.Millisecond
	maxStopRetryDelay = 10 * time.Second
)

// maxResultMargin is the most that is deducted from an operation's timeout so that its result can arrive before
// the Runner's own deadline. Short timeouts lose a sixteenth instead.
const maxResultMargin = 250 * time.Millisecond

// step returns the requests that follow from the current state of the group. Every method that changes the
// state either calls it last or leaves it to the next Tick.
func (r *Runner) step() []Request {
	reqs := r.stepPhase()
	r.updateProblemSeries()
	return reqs
}

// stepPhase runs the step function of the current phase.
func (r *Runner) stepPhase() []Request {
	r.stepDueAt = nil
	switch r.phase {
	case PhaseStopping:
		r.abandonCheckStarts()
		r.abandonSlowOps()
		return r.stepStop()
	case PhaseStarting:
		r.abandonCheckStarts()
		return r.stepStart()
	case PhaseRunning:
		return append(r.stopFailedTrials(), r.stepMonitor()...)
	case PhaseStopped:
		return r.stepMonitor()
	}
	return nil
}

// stepStart first stops the entries that need a stop, in reverse order, and then starts the first resource that
// is not running. In an ordered group, only one start or stop is in progress at a time.
func (r *Runner) stepStart() []Request {
	if r.parallel {
		return r.stepStartParallel()
	}
	if r.Busy() {
		return nil
	}
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		if e.needsStop() {
			return r.requestStop(e)
		}
		if e.dropped && !e.isTrialStopStuck() {
			r.removeEntry(i)
		}
	}
	r.stopBy = nil
	if r.startBy == nil {
		r.startBy = deadlineAfter(r.now, r.scaleStartTimeout(r.startTimeout))
	}
	for _, e := range r.entries {
		if e.isStarted() || r.groupRunsWithout(e) {
			continue
		}
		if r.now >= *r.startBy {
			r.startTimedOut = true
			r.handleStartFailure(e, "the group's start timeout expired before this resource could be started")
			return r.step()
		}
		return []Request{r.requestStart(e)}
	}
	return r.stepSettling()
}

// stepStop stops the last resource that may be running. It first waits for a pending start, or for the pending
// stop of a dropped resource. The stop timeout begins only after that.
func (r *Runner) stepStop() []Request {
	if r.parallel {
		return r.stepStopParallel()
	}
	if r.Busy() {
		return nil
	}
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		if e.mayBeRunning() {
			return r.requestStop(e)
		}
		if e.dropped {
			r.removeEntry(i)
		}
	}
	r.finishStop()
	return nil
}

// finishStop ends the stop of the group once every resource has had a verified stop.
func (r *Runner) finishStop() {
	r.phase = PhaseStopped
	if r.undoingStart {
		r.phase = PhaseStartFailed
	}
	r.stopBy, r.undoingStart, r.expediteBy = nil, false, 0
}

// needsStop reports whether the entry must be stopped before the group can match its specs, because it was
// dropped, did not start completely or must be restarted.
func (e *entry) needsStop() bool {
	return e.mayBeRunning() && !e.isTrialStopStuck() && (e.dropped || !e.isStarted() || e.restart)
}

// requestStart returns the request to start one resource.
func (r *Runner) requestStart(e *entry) Request {
	e.run, e.state, e.err = runPossible, StateStarting, ""
	req := r.newRequest(e, pendingOp{op: OpStart}, "start", *r.startBy, r.scaleStartTimeout(e.spec.StartTimeout),
		r.scaleStartTimeout(r.startTimeout))
	if e.adopt { // See EndObservation.
		req.Ends = r.opsToCancel[e.spec.ID]
		delete(r.opsToCancel, e.spec.ID)
	}
	return req
}

// requestStop returns the request to stop one resource. It returns nil if the stop must wait for a pending
// operation, for an abandoned start or for its retry delay. If the group's stop timeout has expired, it records
// the failure instead.
func (r *Runner) requestStop(e *entry) []Request {
	if r.stopBy == nil {
		r.stopBy = deadlineAfter(r.now, r.stopTimeout)
	}
	if (e.op != nil && e.op.op != OpMonitor) || r.isOtherRevisionBusy(e) {
		return nil
	}
	timeout := e.spec.StopTimeout
	if e.isCheck() {
		timeout = checkStopTimeout
		if r.now >= *r.stopBy { // The resources before this one have used up the time, which must not fail a check.
			r.stopBy = deadlineAfter(r.now, timeout)
		}
	}
	if r.now >= *r.stopBy {
		why := "the group's stop timeout expired before this resource could be stopped"
		if e.proof == proofAwaitsStart {
			why = "an earlier start timed out without a result and may still take effect"
		} else if e.stopFailures > 0 {
			why = e.err
		}
		r.handleFinalStopFailure(e, why)
		return nil
	}
	if e.proof == proofAwaitsStart || r.now < e.stopRetryAt {
		return nil
	}
	if e.op != nil { // The pending operation is a health check. It may take long, so the stop cancels it instead of waiting.
		r.hungMonitors[e.spec.ID], r.opsToCancel[e.spec.ID] = e.op.seq, e.op.seq
	}
	by := *r.stopBy
	if r.expediteBy > r.now {
		by = min(by, r.expediteBy)
	}
	e.run, e.state = runPossible, StateStopping
	req := r.newRequest(e, pendingOp{op: OpStop}, "stop", by, timeout, r.stopTimeout)
	if e.op.deadline == r.expediteBy {
		e.op.limitText = "the node's lease"
		// The margin is larger here, because a late result causes the machine to be reset.
		req.Timeout = e.op.timeout - min(e.op.timeout/8, maxResultMargin)
	}
	req.Ends = r.opsToCancel[e.spec.ID]
	delete(r.opsToCancel, e.spec.ID)
	return []Request{req}
}

// newRequest numbers an operation, records it as pending and returns its request. The deadline is the earlier
// of groupDeadline and the expiry of resourceTimeout, if that is positive. opName and groupTimeout are used
// only in messages.
func (r *Runner) newRequest(e *entry, op pendingOp, opName string, groupDeadline, resourceTimeout, groupTimeout time.Duration) Request {
	r.seq++
	op.seq, op.deadline, op.limitText = r.seq, groupDeadline, fmt.Sprintf("the group's %s timeout of %v", opName, groupTimeout)
	if resourceTimeout > 0 && r.now+resourceTimeout < groupDeadline {
		op.deadline, op.limitText = r.now+resourceTimeout, fmt.Sprintf("the resource's %s timeout of %v", opName, resourceTimeout)
	}
	left := op.deadline - r.now
	op.timeout, e.op = left, &op
	return Request{
		Seq:       r.seq,
		Group:     r.group,
		Resource:  e.spec.ID,
		Op:        op.op,
		Rev:       e.spec.Rev,
		Depth:     op.depth,
		Epoch:     r.epoch,
		Timeout:   left - min(left/16, maxResultMargin),
		Adopt:     op.op == OpStart && e.adopt,
		Restart:   op.op == OpStop && e.restart && r.phase != PhaseStopping,
		Unstarted: e.observed && !e.adoptedAlone,
	}
}

// applyResult processes the result of an operation that has not been abandoned.
func (r *Runner) applyResult(e *entry, f *pendingOp, res Result) {
	err := res.Err
	if f.alone {
		e.finishAdoption(err)
		if e.adoptedAlone && r.observing {
			e.observe(r.now)
		}
		return
	}
	if f.op == OpStop && err != "" && res.Advancing {
		// The next step repeats the stop. The timeout restarts for the whole group, so that the resources that
		// stop later lose no time.
		e.proof, e.err, r.stopBy = proofOpen, err, nil
		return
	}
	switch f.op {
	case OpStart:
		if err != "" {
			r.startTimedOut = f.isNearDeadline(r.now)
			r.handleStartFailure(e, err)
			return
		}
		e.run, e.trial, e.state, e.err = runStarted, trialNone, StateRunning, ""
		e.advisedTimeout, e.unsureDepth, e.streak = res.Patience, 0, 0
		e.resetCheckSchedule(r.now)
		if e.inherited = e.inherited && e.adopt && res.Settles == 0 && e.spec.Monitor > 0; e.inherited {
			e.nextCheckAt = r.now
		} else {
			e.unsureCount = 0
		}
		if res.Settles > 0 {
			e.nextCheckAt = r.now + res.Settles
			if r.phase == PhaseStarting {
				e.run = runSettling
			}
		}
	case OpStop:
		if err != "" && e.stopFailures > 0 && f.isNearDeadline(r.now) {
			err = e.err // The last attempt was cut short, so only an earlier one names the cause.
		}
		r.handleStopResult(e, err)
	case OpMonitor:
		if err == "" {
			e.checkDuration = r.now - e.checkBeganAt
		}
		r.handleMonitorResult(e, f.depth, err, res.certainty())
	}
}

// isNearDeadline reports whether an operation that fails at the given time has probably run out of time. The
// test is approximate because a slow program is terminated some time before the deadline.
func (f *pendingOp) isNearDeadline(now time.Duration) bool { return f.deadline-now <= f.timeout/4 }

// handleStopResult processes the result of a stop. A successful stop counts as verified only if no start of the
// resource can have taken effect after the stop examined it.
func (r *Runner) handleStopResult(e *entry, err string) {
	switch {
	case err != "" && !e.isCheck():
		r.scheduleStopRetry(e, err)
	case e.proof == proofStale:
		e.proof = proofOpen
	case e.abandonedStart != 0:
		e.proof = proofAwaitsStart
		e.state = StateUnknown
	default:
		e.run, e.adopt, e.restart, e.inherited = runStopped, false, false, false
		e.state, e.stopFailures, e.stopRetryAt = StateStopped, 0, 0
		if r.phase == PhaseRunning {
			r.stopBy = nil
		}
	}
}

// handleTimeout handles an operation whose result has not arrived by its deadline. It abandons a start or a
// stop.
func (r *Runner) handleTimeout(e *entry) {
	f := e.op
	if f.alone {
		e.op, e.abandonedStart = nil, f.seq
		e.finishAdoption("the operation did not finish before " + f.limitText + " expired")
		return
	}
	switch f.op {
	case OpStart:
		e.op, e.abandonedStart, e.proof, r.startTimedOut = nil, f.seq, proofOpen, true
		if e.isCheck() { // A late start of a check has no effect, so the stop need not wait for it.
			e.abandonedStart, r.opsToCancel[e.spec.ID] = 0, f.seq
		}
		r.handleStartFailure(e, "the operation did not finish before "+f.limitText+" expired")
	case OpStop:
		e.op = nil
		why := "the operation did not finish before " + f.limitText + " expired"
		if e.stopFailures > 0 {
			why = e.err // The error of an earlier attempt is more informative than the timeout.
		}
		r.handleStopResult(e, why)
	case OpMonitor:
		// No second check may run concurrently, so each further timeout period without a result counts as
		// another inconclusive check.
		f.deadline = r.now + f.timeout
		r.handleMonitorResult(e, f.depth, "the health check did not finish within "+f.limitText, certaintyUnsure)
		f.overdue = e.state == StateFailed
	}
}

// scheduleStopRetry records a failed stop and schedules another attempt, because the cause may go away.
// Attempts continue until the group's stop timeout expires. The delays grow at first, and shrink again as that
// deadline approaches. If the group is not stopping, and is not starting with e as a regular member, the stop
// fails at once instead.
func (r *Runner) scheduleStopRetry(e *entry, why string) {
	e.proof = proofOpen
	if r.phase != PhaseStopping && (r.phase != PhaseStarting || e.isOnTrial()) {
		r.handleFinalStopFailure(e, why)
		return
	}
	pause := min(minStopRetryDelay<<min(e.stopFailures, 8), maxStopRetryDelay)
	if r.stopBy != nil {
		pause = min(pause, max((*r.stopBy-r.now)/2, minStopRetryDelay))
	}
	e.err, e.stopRetryAt = why, r.now+pause
	e.stopFailures++
}

// handleStartFailure records a failed start and begins to stop the group, unless the group is already stopping,
// or the resource has been dropped or is on trial.
func (r *Runner) handleStartFailure(e *entry, why string) {
	e.err = why
	if e.mayBeRunning() {
		e.state = StateFailed
	}
	if e.isOnTrial() && (r.phase == PhaseRunning || r.phase == PhaseStarting) {
		return // The rest of the group keeps running.
	}
	if r.phase != PhaseStopFailed { // A failed stop is more serious, so its message is kept.
		r.failure = fmt.Sprintf("resource %s failed to start: %s", e.spec.ID, why)
		r.failedResource = e.spec.ID
	}
	if r.phase == PhaseStarting && !e.dropped {
		r.beginStop()
		r.undoingStart = true
	}
}

// handleFinalStopFailure records that a stop has finally failed. Unless the resource is on trial, the group moves to
// PhaseStopFailed and stays there until Stop is called again. The resources that precede the failed one are
// left running, because it may still depend on them.
func (r *Runner) handleFinalStopFailure(e *entry, why string) {
	e.state, e.err = StateFailed, why
	if r.deferTrialStop(e) {
		return
	}
	r.failure = fmt.Sprintf("resource %s failed to stop: %s", e.spec.ID, why)
	r.phase, r.undoingStart = PhaseStopFailed, false
	r.startBy, r.stopBy = nil, nil
}

// beginStop moves the group to PhaseStopping. The stop timeout begins with the first stop that can be
// attempted.
func (r *Runner) beginStop() {
	r.phase, r.undoingStart = PhaseStopping, false
	r.startBy, r.stopBy = nil, nil
	for _, e := range r.entries {
		e.stopRetryAt, e.adoptionErr = 0, ""
		e.allowTrialStopRetry()
		if e.proof == proofAwaitsStart {
			e.proof = proofOpen
		}
		if e.adopt { // It may have been running all along, even if its start was never requested.
			e.markMayBeRunning()
		}
	}
}

// Busy reports whether a start or a stop is in progress.
func (r *Runner) Busy() bool {
	for _, e := range r.entries {
		if e.op != nil && e.op.op != OpMonitor {
			return true
		}
	}
	return false
}

// hasConvergedToSpecs reports whether the group needs no further start or stop: no dropped entry is waiting for its
// stop, and every required resource has started.
func (r *Runner) hasConvergedToSpecs() bool {
	for _, e := range r.entries {
		if (e.dropped && !e.isTrialStopStuck()) || (!e.isStarted() && !r.groupRunsWithout(e)) || e.restart {
			return false
		}
	}
	return true
}

func (r *Runner) removeEntry(i int) { r.entries = append(r.entries[:i], r.entries[i+1:]...) }
