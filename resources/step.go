package resources

import (
	"fmt"
	"time"
)

// A stop that failed is asked for again after a pause of minStopRetryDelay, which doubles up to maxStopRetryDelay.
const (
	minStopRetryDelay = 250 * time.Millisecond
	maxStopRetryDelay = 10 * time.Second
)

// maxResultMargin is the largest part of a budget that is kept for the answer of an operation that ran into its timeout; small
// budgets keep a sixteenth.
const maxResultMargin = 250 * time.Millisecond

// step looks at the state of the group and returns the requests that follow from it. Everything that changes the state
// calls it last.
func (r *Runner) step() []Request {
	reqs := r.stepPhase()
	r.trackProblem()
	return reqs
}

func (r *Runner) stepPhase() []Request {
	r.stepDueAt = nil
	switch r.phase {
	case PhaseStopping:
		r.abandonSlowOps()
		return r.stepStop()
	case PhaseStarting:
		return r.stepStart()
	case PhaseRunning:
		return append(r.stepTrials(), r.stepMonitor()...)
	}
	return nil
}

// stepStart first stops what was dropped or has not started completely, last one first, and then starts the first
// resource that does not run. One request is out at a time.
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
		if e.dropped && !e.isStuck() {
			r.removeEntry(i)
		}
	}
	r.stopBy = nil
	if r.startBy == nil {
		r.startBy = deadlineAfter(r.now, r.scaleStartTimeout(r.startTimeout))
	}
	for _, e := range r.entries {
		if e.isStarted() || r.runsWithout(e) {
			continue
		}
		if r.now >= *r.startBy {
			r.startTimedOut = true
			r.handleStartFailure(e, "the group's start timeout expired before this resource could be started")
			return r.step()
		}
		return []Request{r.requestStart(e)}
	}
	return r.finishStart()
}

// stepStop stops the last resource that may run. A start in flight, or the stop of a dropped
// resource, is waited for first; the stop budget begins after that.
func (r *Runner) stepStop() []Request {
	if r.parallel {
		return r.stepStopParallel()
	}
	if r.Busy() {
		return nil
	}
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		if e.mayRun() {
			return r.requestStop(e)
		}
		if e.dropped {
			r.removeEntry(i)
		}
	}
	r.finishStop()
	return nil
}

// finishStop ends a stop: everything is verified.
func (r *Runner) finishStop() {
	r.phase = PhaseStopped
	if r.undoingStart {
		r.phase = PhaseStartFailed
	}
	r.stopBy, r.undoingStart, r.expediteBy = nil, false, 0
}

// needsStop says that an entry has to be stopped before the group is as its list says.
func (e *entry) needsStop() bool {
	return e.mayRun() && !e.isStuck() && (e.dropped || !e.isStarted() || e.restart)
}

// requestStart asks for the start of one resource.
func (r *Runner) requestStart(e *entry) Request {
	e.run, e.state, e.err = runPossible, StateStarting, ""
	return r.newRequest(e, pendingOp{op: OpStart}, "start", *r.startBy, r.scaleStartTimeout(e.spec.StartTimeout),
		r.scaleStartTimeout(r.startTimeout))
}

// requestStop asks for the stop of one resource unless something keeps it waiting: an operation under way,
// or a start that was given up and has not answered.
func (r *Runner) requestStop(e *entry) []Request {
	if r.stopBy == nil {
		r.stopBy = deadlineAfter(r.now, r.stopTimeout)
	}
	if (e.op != nil && e.op.op != OpMonitor) || r.isOtherRevisionBusy(e) {
		return nil
	}
	if r.now >= *r.stopBy {
		why := "the group's stop timeout expired before this resource could be stopped"
		if e.proof == proofAwaitsStart {
			why = "an earlier start timed out without a result and may still take effect"
		} else if e.stopFailures > 0 {
			why = e.err
		}
		r.handleStopFailure(e, why)
		return nil
	}
	if e.proof == proofAwaitsStart || r.now < e.stopRetryAt {
		return nil
	}
	if e.op != nil { // a monitor: it may take long, and a stop waits for nothing that can be ended
		r.hungMonitors[e.spec.ID], r.opsToCancel[e.spec.ID] = e.op.seq, e.op.seq
	}
	by := *r.stopBy
	if r.expediteBy > r.now {
		by = min(by, r.expediteBy)
	}
	e.run, e.state = runPossible, StateStopping
	req := r.newRequest(e, pendingOp{op: OpStop}, "stop", by, e.spec.StopTimeout, r.stopTimeout)
	if e.op.deadline == r.expediteBy {
		e.op.limitText = "the node's lease"
		req.Timeout = e.op.timeout - min(e.op.timeout/8, maxResultMargin) // an answer that is late costs the machine
	}
	req.Ends = r.opsToCancel[e.spec.ID]
	delete(r.opsToCancel, e.spec.ID)
	return []Request{req}
}

// newRequest numbers a request and notes that it is out. It ends with the group's budget or with the resource's own time
// for such an operation, whichever is first.
func (r *Runner) newRequest(e *entry, op pendingOp, opName string, groupDeadline, resourceTimeout, groupTimeout time.Duration) Request {
	r.seq++
	op.seq, op.deadline, op.limitText = r.seq, groupDeadline, fmt.Sprintf("the group's %s timeout of %v", opName, groupTimeout)
	if resourceTimeout > 0 && r.now+resourceTimeout < groupDeadline {
		op.deadline, op.limitText = r.now+resourceTimeout, fmt.Sprintf("the resource's %s timeout of %v", opName, resourceTimeout)
	}
	left := op.deadline - r.now
	op.timeout, e.op = left, &op
	return Request{
		Seq:      r.seq,
		Group:    r.group,
		Resource: e.spec.ID,
		Op:       op.op,
		Rev:      e.spec.Rev,
		Depth:    op.depth,
		Epoch:    r.epoch,
		Timeout:  left - min(left/16, maxResultMargin),
		Adopt:    op.op == OpStart && e.adopt,
	}
}

// applyResult takes in the result of an operation that was still waited for.
func (r *Runner) applyResult(e *entry, f *pendingOp, res Result) {
	err := res.Err
	if f.op == OpStop && err != "" && res.Advancing {
		// The next step asks again. The budget begins anew for the whole group: what comes after it loses no time by
		// it.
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
		e.advisedTimeout, e.unsureCount, e.unsureDepth = res.Patience, 0, 0
		e.resetCheckSchedule(r.now)
		if res.Settles > 0 {
			e.nextCheckAt = r.now + res.Settles
			if r.phase == PhaseStarting {
				e.run = runSettling
			}
		}
	case OpStop:
		if err != "" && e.stopFailures > 0 && f.isNearDeadline(r.now) {
			err = e.err // the last attempt was cut short, so only an earlier one names the cause
		}
		r.handleStopResult(e, err)
	case OpMonitor:
		if err == "" {
			e.checkDuration = r.now - e.checkBeganAt
		}
		r.handleMonitorResult(e, f.depth, err, res.certainty())
	}
}

// isNearDeadline reports whether an operation that fails at the given time has probably run out of time. A program that
// is late is terminated some time before the deadline.
func (f *pendingOp) isNearDeadline(now time.Duration) bool { return f.deadline-now <= f.timeout/4 }

// handleStopResult takes in the result of a stop. It is proof only if no start of the resource can have taken effect after the
// stop looked.
func (r *Runner) handleStopResult(e *entry, err string) {
	switch {
	case err != "":
		r.scheduleStopRetry(e, err)
	case e.proof == proofStale:
		e.proof = proofOpen
	case e.abandonedStart != 0:
		e.proof = proofAwaitsStart
		e.state = StateUnknown
	default:
		e.run, e.adopt, e.restart = runStopped, false, false
		e.state, e.stopFailures, e.stopRetryAt = StateStopped, 0, 0
		if r.phase == PhaseRunning {
			r.stopBy = nil
		}
	}
}

// handleTimeout gives up an operation that was not answered in time.
func (r *Runner) handleTimeout(e *entry) {
	f := e.op
	switch f.op {
	case OpStart:
		e.op, e.abandonedStart, e.proof, r.startTimedOut = nil, f.seq, proofOpen, true
		r.handleStartFailure(e, "the operation did not finish before "+f.limitText+" expired")
	case OpStop:
		e.op = nil
		why := "the operation did not finish before " + f.limitText + " expired"
		if e.stopFailures > 0 {
			why = e.err // what an earlier try came to says more than that the last one was cut off
		}
		r.scheduleStopRetry(e, why)
	case OpMonitor: // no other can be asked beside it: each further span of its time without an answer counts as one
		f.deadline = r.now + f.timeout
		r.handleMonitorResult(e, f.depth, "the health check did not finish within "+f.limitText, certaintyUnsure)
		f.overdue = e.state == StateFailed
	}
}

// scheduleStopRetry notes why a stop failed. Another one follows after a pause as long as the group's time lasts, since the
// cause may go away. The pauses grow, and become shorter again towards the end of that time.
func (r *Runner) scheduleStopRetry(e *entry, why string) {
	e.proof = proofOpen
	if r.phase != PhaseStopping && (r.phase != PhaseStarting || e.isOnTrial()) {
		r.handleStopFailure(e, why)
		return
	}
	pause := min(minStopRetryDelay<<min(e.stopFailures, 8), maxStopRetryDelay)
	if r.stopBy != nil {
		pause = min(pause, max((*r.stopBy-r.now)/2, minStopRetryDelay))
	}
	e.err, e.stopRetryAt = why, r.now+pause
	e.stopFailures++
}

// handleStartFailure notes why a start failed and has the group stopped again, unless the group or the resource is to be
// stopped anyway.
func (r *Runner) handleStartFailure(e *entry, why string) {
	e.err = why
	if e.mayRun() {
		e.state = StateFailed
	}
	if e.isOnTrial() && (r.phase == PhaseRunning || r.phase == PhaseStarting) {
		return // the others run on
	}
	if r.phase != PhaseStopFailed { // what may still run is the graver news
		r.failure = fmt.Sprintf("resource %s failed to start: %s", e.spec.ID, why)
		r.failedResource = e.spec.ID
	}
	if r.phase == PhaseStarting && !e.dropped {
		r.beginStop()
		r.undoingStart = true
	}
}

// handleStopFailure notes why a stop failed. The group rests until Stop is called again: resources below
// the failed one are left alone, since it may still stand on them.
func (r *Runner) handleStopFailure(e *entry, why string) {
	e.state, e.err = StateFailed, why
	if r.deferTrialStop(e) {
		return
	}
	r.failure = fmt.Sprintf("resource %s failed to stop: %s", e.spec.ID, why)
	r.phase, r.undoingStart = PhaseStopFailed, false
	r.startBy, r.stopBy = nil, nil
}

// beginStop turns to stopping; the stop budget begins with the first stop that can be tried.
func (r *Runner) beginStop() {
	r.phase, r.undoingStart = PhaseStopping, false
	r.startBy, r.stopBy = nil, nil
	for _, e := range r.entries {
		e.stopRetryAt = 0
		e.clearStuck()
		if e.proof == proofAwaitsStart {
			e.proof = proofOpen
		}
		if e.adopt { // it may have been running all along, whether its turn had come or not
			e.markMayRun()
		}
	}
}

// Busy reports whether a start or a stop is under way: they go one at a time.
func (r *Runner) Busy() bool {
	for _, e := range r.entries {
		if e.op != nil && e.op.op != OpMonitor {
			return true
		}
	}
	return false
}

// matchesSpecs reports whether the group is as its list says: nothing dropped is left, everything is up.
func (r *Runner) matchesSpecs() bool {
	for _, e := range r.entries {
		if (e.dropped && !e.isStuck()) || (!e.isStarted() && !r.runsWithout(e)) || e.restart {
			return false
		}
	}
	return true
}

func (r *Runner) removeEntry(i int) { r.entries = append(r.entries[:i], r.entries[i+1:]...) }
