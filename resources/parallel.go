package resources

// maxParallelOps is how many starts, or stops, of one parallel group are under way at a time. More would only wait for
// each other, and hold up everything else on the machine.
const maxParallelOps = 64

// stepStartParallel is stepStart of a parallel group: what is unwanted is stopped first, then everything else is started at
// once.
func (r *Runner) stepStartParallel() []Request {
	var out []Request
	waiting, starts, stops := false, r.countPending(OpStart), r.countPending(OpStop)
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		switch {
		case e.hasPending(OpStart):
			waiting = waiting || e.dropped || e.restart
		case e.hasPending(OpStop):
			waiting = true
		case e.needsStop():
			waiting = true
			if stops < maxParallelOps {
				reqs := r.requestStop(e)
				out, stops = append(out, reqs...), stops+len(reqs)
			}
			if r.phase != PhaseStarting {
				return out // it cannot be stopped
			}
		case e.dropped && !e.isStuck():
			r.removeEntry(i)
		}
	}
	if waiting {
		return out
	}
	r.stopBy = nil
	if r.startBy == nil {
		r.startBy = deadlineAfter(r.now, r.scaleStartTimeout(r.startTimeout))
	}
	for _, e := range r.entries {
		switch {
		case e.isStarted(), r.runsWithout(e):
		case e.hasPending(OpStart):
			waiting = true
		case r.now >= *r.startBy:
			r.startTimedOut = true
			r.handleStartFailure(e, "the group's start timeout expired before this resource could be started")
			return append(out, r.step()...)
		default:
			waiting = true
			if starts < maxParallelOps {
				out = append(out, r.requestStart(e))
				starts++
			}
		}
	}
	if !waiting {
		return append(out, r.finishStart()...)
	}
	return out
}

// stepStopParallel is stepStop of a parallel group. Starts in flight are waited for first, as in an ordered group: the stop
// budget begins after them. A stop that fails leaves the others to go on.
func (r *Runner) stepStopParallel() []Request {
	if r.countPending(OpStart) > 0 {
		return nil
	}
	var out []Request
	waiting, stops := false, r.countPending(OpStop)
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		switch {
		case e.hasPending(OpStop):
			waiting = true
		case e.mayRun():
			waiting = true
			if stops < maxParallelOps {
				reqs := r.requestStop(e)
				out, stops = append(out, reqs...), stops+len(reqs)
			}
			if r.phase != PhaseStopping {
				return out
			}
		case e.dropped:
			r.removeEntry(i)
		}
	}
	if !waiting {
		r.finishStop()
	}
	return out
}

// hasPending reports whether an operation of that kind is under way.
func (e *entry) hasPending(op Op) bool { return e.op != nil && e.op.op == op }

// countPending counts the operations of that kind that are.
func (r *Runner) countPending(op Op) int {
	n := 0
	for _, e := range r.entries {
		if e.hasPending(op) {
			n++
		}
	}
	return n
}
