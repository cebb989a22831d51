package resources

import (
	"fmt"
	"time"
)

// A stop that failed is asked for again after a pause of leastPause, which doubles up to longestPause.
const (
	leastPause   = 250 * time.Millisecond
	longestPause = 10 * time.Second
)

// margin is the largest part of a budget that is kept for the answer of an operation that ran into its timeout; small
// budgets keep a sixteenth.
const margin = 250 * time.Millisecond

// step looks at the state of the group and returns the requests that follow from it. Everything that changes the state
// calls it last.
func (r *Runner) step() []Request {
	reqs := r.follow()
	r.noteProblem()
	return reqs
}

func (r *Runner) follow() []Request {
	r.due = nil
	switch r.phase {
	case PhaseStopping:
		r.cut()
		return r.stepStop()
	case PhaseStarting:
		return r.stepStart()
	case PhaseRunning:
		return append(r.stepAlone(), r.stepMonitor()...)
	}
	return nil
}

// stepStart first stops what was dropped or has not started completely, last one first, and then starts the first
// resource that does not run. One request is out at a time.
func (r *Runner) stepStart() []Request {
	if r.parallel {
		return r.startAll()
	}
	if r.Busy() {
		return nil
	}
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		if e.unwanted() {
			return r.stop(e)
		}
		if e.dropped && !e.isStuck() {
			r.remove(i)
		}
	}
	r.stopBy = nil
	if r.startBy == nil {
		r.startBy = after(r.now, r.startTime(r.startTimeout))
	}
	for _, e := range r.entries {
		if e.isStarted() || r.runsWithout(e) {
			continue
		}
		if r.now >= *r.startBy {
			r.late = true
			r.startFailed(e, "the group's start timeout expired before this resource could be started")
			return r.step()
		}
		return []Request{r.start(e)}
	}
	return r.settle()
}

// stepStop stops the last resource that may run. A start in flight, or the stop of a dropped
// resource, is waited for first; the stop budget begins after that.
func (r *Runner) stepStop() []Request {
	if r.parallel {
		return r.stopAllNow()
	}
	if r.Busy() {
		return nil
	}
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		if e.mayRun() {
			return r.stop(e)
		}
		if e.dropped {
			r.remove(i)
		}
	}
	r.rest()
	return nil
}

// rest ends a stop: everything is verified.
func (r *Runner) rest() {
	r.phase = PhaseStopped
	if r.undo {
		r.phase = PhaseStartFailed
	}
	r.stopBy, r.undo, r.hurry = nil, false, 0
}

// unwanted says that an entry has to be stopped before the group is as its list says.
func (e *entry) unwanted() bool {
	return e.mayRun() && !e.isStuck() && (e.dropped || !e.isStarted() || e.redo)
}

// start asks for the start of one resource.
func (r *Runner) start(e *entry) Request {
	e.run, e.state, e.err = runPossible, StateStarting, ""
	return r.request(e, flight{op: OpStart}, "start", *r.startBy, r.startTime(e.spec.StartTimeout),
		r.startTime(r.startTimeout))
}

// stop asks for the stop of one resource unless something keeps it waiting: an operation under way,
// or a start that was given up and has not answered.
func (r *Runner) stop(e *entry) []Request {
	if r.stopBy == nil {
		r.stopBy = after(r.now, r.stopTimeout)
	}
	if (e.op != nil && e.op.op != OpMonitor) || r.twinAtWork(e) {
		return nil
	}
	if r.now >= *r.stopBy {
		why := "the group's stop timeout expired before this resource could be stopped"
		if e.proof == proofAwaitsStart {
			why = "an earlier start timed out without a result and may still take effect"
		} else if e.fails > 0 {
			why = e.err
		}
		r.stopFailed(e, why)
		return nil
	}
	if e.proof == proofAwaitsStart || r.now < e.retry {
		return nil
	}
	if e.op != nil { // a monitor: it may take long, and a stop waits for nothing that can be ended
		r.hung[e.spec.ID], r.ends[e.spec.ID] = e.op.seq, e.op.seq
	}
	by := *r.stopBy
	if r.hurry > r.now {
		by = min(by, r.hurry)
	}
	e.run, e.state = runPossible, StateStopping
	req := r.request(e, flight{op: OpStop}, "stop", by, e.spec.StopTimeout, r.stopTimeout)
	if e.op.deadline == r.hurry {
		e.op.limit = "the node's lease"
		req.Timeout = e.op.span - min(e.op.span/8, margin) // an answer that is late costs the machine
	}
	req.Ends = r.ends[e.spec.ID]
	delete(r.ends, e.spec.ID)
	return []Request{req}
}

// request numbers a request and notes that it is out. It ends with the group's budget or with the resource's own time
// for such an operation, whichever is first.
func (r *Runner) request(e *entry, f flight, what string, by, own, group time.Duration) Request {
	r.seq++
	f.seq, f.deadline, f.limit = r.seq, by, fmt.Sprintf("the group's %s timeout of %v", what, group)
	if own > 0 && r.now+own < by {
		f.deadline, f.limit = r.now+own, fmt.Sprintf("the resource's %s timeout of %v", what, own)
	}
	left := f.deadline - r.now
	f.span, e.op = left, &f
	return Request{
		Seq:      r.seq,
		Group:    r.group,
		Resource: e.spec.ID,
		Op:       f.op,
		Rev:      e.spec.Rev,
		Depth:    f.depth,
		Epoch:    r.epoch,
		Timeout:  left - min(left/16, margin),
		Adopt:    f.op == OpStart && e.adopt,
	}
}

// answer takes in the result of an operation that was still waited for.
func (r *Runner) answer(e *entry, f *flight, res Result) {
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
			r.late = f.nearDeadline(r.now)
			r.startFailed(e, err)
			return
		}
		e.run, e.trial, e.state, e.err = runStarted, trialNone, StateRunning, ""
		e.patience, e.doubts, e.doubted = res.Patience, 0, 0
		e.schedule(r.now)
		if res.Settles > 0 {
			e.next = r.now + res.Settles
			if r.phase == PhaseStarting {
				e.run = runSettling
			}
		}
	case OpStop:
		if err != "" && e.fails > 0 && f.nearDeadline(r.now) {
			err = e.err // the last attempt was cut short, so only an earlier one names the cause
		}
		r.stopped(e, err)
	case OpMonitor:
		if err == "" {
			e.took = r.now - e.asked
		}
		r.monitored(e, f.depth, err, res.certainty())
	}
}

// nearDeadline reports whether an operation that fails at the given time has probably run out of time. A program that
// is late is terminated some time before the deadline.
func (f *flight) nearDeadline(now time.Duration) bool { return f.deadline-now <= f.span/4 }

// stopped takes in the result of a stop. It is proof only if no start of the resource can have taken effect after the
// stop looked.
func (r *Runner) stopped(e *entry, err string) {
	switch {
	case err != "":
		r.tryAgain(e, err)
	case e.proof == proofStale:
		e.proof = proofOpen
	case e.late != 0:
		e.proof = proofAwaitsStart
		e.state = StateUnknown
	default:
		e.run, e.adopt, e.redo = runStopped, false, false
		e.state, e.fails, e.retry = StateStopped, 0, 0
		if r.phase == PhaseRunning {
			r.stopBy = nil
		}
	}
}

// overdue gives up an operation that was not answered in time.
func (r *Runner) overdue(e *entry) {
	f := e.op
	switch f.op {
	case OpStart:
		e.op, e.late, e.proof, r.late = nil, f.seq, proofOpen, true
		r.startFailed(e, "the operation did not finish before "+f.limit+" expired")
	case OpStop:
		e.op = nil
		why := "the operation did not finish before " + f.limit + " expired"
		if e.fails > 0 {
			why = e.err // what an earlier try came to says more than that the last one was cut off
		}
		r.tryAgain(e, why)
	case OpMonitor: // no other can be asked beside it: each further span of its time without an answer counts as one
		f.deadline = r.now + f.span
		r.monitored(e, f.depth, "the health check did not finish within "+f.limit, unsure)
		f.overdue = e.state == StateFailed
	}
}

// tryAgain notes why a stop failed. Another one follows after a pause as long as the group's time lasts, since the
// cause may go away. The pauses grow, and become shorter again towards the end of that time.
func (r *Runner) tryAgain(e *entry, why string) {
	e.proof = proofOpen
	if r.phase != PhaseStopping && (r.phase != PhaseStarting || e.isOnTrial()) {
		r.stopFailed(e, why)
		return
	}
	pause := min(leastPause<<min(e.fails, 8), longestPause)
	if r.stopBy != nil {
		pause = min(pause, max((*r.stopBy-r.now)/2, leastPause))
	}
	e.err, e.retry = why, r.now+pause
	e.fails++
}

// startFailed notes why a start failed and has the group stopped again, unless the group or the resource is to be
// stopped anyway.
func (r *Runner) startFailed(e *entry, why string) {
	e.err = why
	if e.mayRun() {
		e.state = StateFailed
	}
	if e.isOnTrial() && (r.phase == PhaseRunning || r.phase == PhaseStarting) {
		return // the others run on
	}
	if r.phase != PhaseStopFailed { // what may still run is the graver news
		r.failure = fmt.Sprintf("resource %s failed to start: %s", e.spec.ID, why)
		r.culprit = e.spec.ID
	}
	if r.phase == PhaseStarting && !e.dropped {
		r.stopAll()
		r.undo = true
	}
}

// stopFailed notes why a stop failed. The group rests until Stop is called again: resources below
// the failed one are left alone, since it may still stand on them.
func (r *Runner) stopFailed(e *entry, why string) {
	e.state, e.err = StateFailed, why
	if r.setAside(e) {
		return
	}
	r.failure = fmt.Sprintf("resource %s failed to stop: %s", e.spec.ID, why)
	r.phase, r.undo = PhaseStopFailed, false
	r.startBy, r.stopBy = nil, nil
}

// stopAll turns to stopping; the stop budget begins with the first stop that can be tried.
func (r *Runner) stopAll() {
	r.phase, r.undo = PhaseStopping, false
	r.startBy, r.stopBy = nil, nil
	for _, e := range r.entries {
		e.retry = 0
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

// settled reports whether the group is as its list says: nothing dropped is left, everything is up.
func (r *Runner) settled() bool {
	for _, e := range r.entries {
		if (e.dropped && !e.isStuck()) || (!e.isStarted() && !r.runsWithout(e)) || e.redo {
			return false
		}
	}
	return true
}

func (r *Runner) remove(i int) { r.entries = append(r.entries[:i], r.entries[i+1:]...) }
