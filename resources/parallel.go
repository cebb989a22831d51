package resources

// parallelMax is how many starts, or stops, of one parallel group are under way at a time. More would only wait for
// each other, and hold up everything else on the machine.
const parallelMax = 64

// startAll is stepStart of a parallel group: what is unwanted is stopped first, then everything else is started at
// once.
func (r *Runner) startAll() []Request {
	var out []Request
	waits, starts, stops := false, r.underWay(OpStart), r.underWay(OpStop)
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		switch {
		case e.in(OpStart):
			waits = waits || e.dropped || e.redo
		case e.in(OpStop):
			waits = true
		case e.unwanted():
			waits = true
			if stops < parallelMax {
				reqs := r.stop(e)
				out, stops = append(out, reqs...), stops+len(reqs)
			}
			if r.phase != PhaseStarting {
				return out // it cannot be stopped
			}
		case e.dropped && !e.isStuck():
			r.remove(i)
		}
	}
	if waits {
		return out
	}
	r.stopBy = nil
	if r.startBy == nil {
		r.startBy = after(r.now, r.startTime(r.startTimeout))
	}
	for _, e := range r.entries {
		switch {
		case e.isStarted(), r.runsWithout(e):
		case e.in(OpStart):
			waits = true
		case r.now >= *r.startBy:
			r.late = true
			r.startFailed(e, "the group's start timeout expired before this resource could be started")
			return append(out, r.step()...)
		default:
			waits = true
			if starts < parallelMax {
				out = append(out, r.start(e))
				starts++
			}
		}
	}
	if !waits {
		return append(out, r.settle()...)
	}
	return out
}

// stopAllNow is stepStop of a parallel group. Starts in flight are waited for first, as in an ordered group: the stop
// budget begins after them. A stop that fails leaves the others to go on.
func (r *Runner) stopAllNow() []Request {
	if r.underWay(OpStart) > 0 {
		return nil
	}
	var out []Request
	waits, stops := false, r.underWay(OpStop)
	for i := len(r.entries) - 1; i >= 0; i-- {
		e := r.entries[i]
		switch {
		case e.in(OpStop):
			waits = true
		case e.mayRun():
			waits = true
			if stops < parallelMax {
				reqs := r.stop(e)
				out, stops = append(out, reqs...), stops+len(reqs)
			}
			if r.phase != PhaseStopping {
				return out
			}
		case e.dropped:
			r.remove(i)
		}
	}
	if !waits {
		r.rest()
	}
	return out
}

// in reports whether an operation of that kind is under way.
func (e *entry) in(op Op) bool { return e.op != nil && e.op.op == op }

// underWay counts the operations of that kind that are.
func (r *Runner) underWay(op Op) int {
	n := 0
	for _, e := range r.entries {
		if e.in(op) {
			n++
		}
	}
	return n
}
