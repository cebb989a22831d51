package resources

// maxParallelOps limits the number of concurrent starts, and of concurrent stops, in one parallel group. More
// operations would only wait for each other and delay everything else on the machine.
const maxParallelOps = 64

// stepStartParallel is stepStart for a parallel group. It first stops the entries that need a stop, and then
// starts all others concurrently, except that checks start before or after the rest.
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
				return out // The stop has failed.
			}
		case e.dropped && !e.isTrialStopStuck():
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
	stage := r.currentStartStage()
	for _, e := range r.entries {
		switch {
		case e.isStarted(), r.groupRunsWithout(e):
		case e.hasPending(OpStart), e.startStage() > stage:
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
		return append(out, r.stepSettling()...)
	}
	return out
}

// stepStopParallel is stepStop for a parallel group. As in an ordered group, it first waits for pending starts,
// and the stop timeout begins only after them. A failed attempt to stop one resource does not delay the others.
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
		case e.mayBeRunning():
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

// hasPending reports whether the given operation is in progress on the entry.
func (e *entry) hasPending(op Op) bool { return e.op != nil && e.op.op == op }

// countPending returns the number of entries on which the given operation is in progress.
func (r *Runner) countPending(op Op) int {
	n := 0
	for _, e := range r.entries {
		if e.hasPending(op) {
			n++
		}
	}
	return n
}
