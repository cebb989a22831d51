package resources

import (
	"fmt"
	"slices"
	"time"
)

// stepMonitor returns requests for the health checks that are due. It skips resources that have an operation in
// progress.
func (r *Runner) stepMonitor() []Request {
	var out []Request
	for _, e := range r.entries {
		if !r.isMonitored(e) {
			continue
		}
		at, i, ok := e.nextCheck()
		if e.op != nil || !ok || r.now < at {
			continue
		}
		depth := 0
		if i >= 0 {
			depth = e.spec.Deep[i].Depth
		}
		if r.hungMonitors[e.spec.ID] != 0 {
			r.handleMonitorResult(e, depth, "an earlier health check has not returned", certaintyUnsure)
			continue
		}
		out = append(out, r.requestMonitor(e, depth, e.monitorTimeout(i)))
	}
	return out
}

// requestMonitor returns the request for one health check.
func (r *Runner) requestMonitor(e *entry, depth int, timeout time.Duration) Request {
	if e.unsureCount == 0 {
		e.checkBeganAt = r.now
	}
	req := r.newRequest(e, pendingOp{op: OpMonitor, depth: depth}, "", r.now+timeout, 0, 0)
	e.op.limitText = e.op.timeout.String()
	return req
}

// stepSettling moves the group to PhaseRunning once no resource is in runSettling. Until then it requests the
// first health check of each such resource when that is due.
func (r *Runner) stepSettling() []Request {
	var out []Request
	waiting := false
	for _, e := range r.entries {
		if r.hungMonitors[e.spec.ID] != 0 {
			e.endSettling()
		}
		if e.run != runSettling {
			continue
		}
		waiting = true
		switch {
		case e.op != nil:
		case r.now >= e.nextCheckAt:
			out = append(out, r.requestMonitor(e, 0, max(e.monitorTimeout(-1), unsureRetryDelay)))
		case r.stepDueAt == nil || e.nextCheckAt < *r.stepDueAt:
			r.stepDueAt = deadlineAfter(e.nextCheckAt, 0)
		}
	}
	if !waiting {
		r.phase, r.startBy = PhaseRunning, nil
	}
	return out
}

// nextCheck returns when the entry's next health check is due, and its index in Spec.Deep or -1 for the regular
// check. ok is false if the entry has no health checks. A deep check that is due no later than the regular
// check replaces it.
func (e *entry) nextCheck() (at time.Duration, i int, ok bool) {
	i = -1
	if e.spec.Monitor > 0 {
		at, ok = e.nextCheckAt, true
	}
	for j, c := range e.spec.Deep {
		if c.Interval > 0 && !e.observed && (!ok || e.nextDeepCheckAt[j] <= at) {
			at, i, ok = e.nextDeepCheckAt[j], j, true
		}
	}
	return at, i, ok
}

// resetCheckSchedule restarts the intervals of all health checks at now.
func (e *entry) resetCheckSchedule(now time.Duration) {
	e.nextCheckAt = now + e.spec.Monitor
	e.nextDeepCheckAt = make([]time.Duration, len(e.spec.Deep))
	for i, c := range e.spec.Deep {
		e.nextDeepCheckAt[i] = now + c.Interval
	}
}

// updateSpec applies new intervals and timeouts. It resets the schedule only if the health checks have changed.
func (e *entry) updateSpec(s Spec, now time.Duration) {
	same := e.spec.Monitor == s.Monitor && slices.Equal(e.spec.Deep, s.Deep)
	e.spec = s
	if !same {
		e.resetCheckSchedule(now)
	}
}

// monitorTimeout returns the timeout for the check at index i of Spec.Deep, or for the regular check if i is
// -1. A configured timeout applies unchanged. Otherwise the timeout is the longest of the check's interval, the
// timeout that the resource advises, and twice the duration of the last successful check. It is extended after
// an inconclusive check, because a busy machine is no reason to restart a healthy service.
func (e *entry) monitorTimeout(i int) time.Duration {
	configured, interval := e.spec.MonitorTimeout, e.spec.Monitor
	if i >= 0 {
		configured, interval = e.spec.Deep[i].Timeout, e.spec.Deep[i].Interval
	}
	if configured > 0 {
		return configured
	}
	timeout := max(interval, e.advisedTimeout, min(2*e.checkDuration, 2*maxMonitorExtension))
	if e.unsureCount > 0 {
		timeout += min(timeout, maxMonitorExtension)
	}
	return timeout
}

// maxMonitorExtension limits how much a health check's timeout grows because the previous check was slow. The
// limit ensures that a hung service is still detected.
const maxMonitorExtension = 10 * time.Second

// A health check that is inconclusive or times out is repeated after at most unsureRetryDelay. When
// maxUnsureChecks of them occur in a row, the last one counts as a failure.
const (
	maxUnsureChecks  = 3
	unsureRetryDelay = 5 * time.Second
)

// certainty says how conclusive the error of a health check is.
type certainty int

const (
	certaintySure       certainty = iota
	certaintyUnsure               // the check was inconclusive
	certaintyNotQueried           // the check did not reach the service, which never counts as a failure
)

func (res Result) certainty() certainty {
	switch {
	case res.Unasked:
		return certaintyNotQueried
	case res.Unsure:
		return certaintyUnsure
	}
	return certaintySure
}

// tolerateInconclusiveCheck counts an inconclusive health check, and reports whether it is tolerated rather than treated
// as a failure. It schedules an early repetition of a tolerated check.
func (r *Runner) tolerateInconclusiveCheck(e *entry, depth int, err string, c certainty) bool {
	if e.state == StateFailed {
		return false
	}
	first := e.unsureCount == 0
	if first || c != certaintyNotQueried {
		e.unsureCount++
	}
	e.unsureDepth = max(e.unsureDepth, depth)
	if e.unsureCount >= maxUnsureChecks {
		return false
	}
	e.err = err
	if first && !e.restart {
		e.pendingReport = &ResourceState{ID: e.spec.ID, State: StateRunning, Err: err}
	}
	if soon := r.now + unsureRetryDelay; depth == 0 {
		e.nextCheckAt = min(e.nextCheckAt, soon)
	} else {
		for i, c := range e.spec.Deep {
			if c.Depth == depth {
				e.nextDeepCheckAt[i] = min(e.nextDeepCheckAt[i], soon)
			}
		}
	}
	return true
}

// handleMonitorResult processes the result of a health check. It ignores the result unless the group is
// starting, running or observed, because a resource that is being stopped may well look broken.
func (r *Runner) handleMonitorResult(e *entry, depth int, err string, c certainty) {
	e.nextCheckAt, e.suspected, e.inherited = r.now+e.spec.Monitor, false, false
	for i, c := range e.spec.Deep {
		if c.Depth == depth {
			e.nextDeepCheckAt[i] = r.now + c.Interval
		}
	}
	if r.phase != PhaseRunning && r.phase != PhaseStarting && !e.observed {
		return
	}
	if e.notQueried = c == certaintyNotQueried; e.isCheck() && !e.notQueried {
		wasFailed := e.state == StateFailed
		if !e.countProbe(err) {
			return
		}
		if c = certaintySure; err != "" && !wasFailed && e.spec.Check.Fall > 1 {
			err = fmt.Sprintf("%s, %d times in a row", err, e.spec.Check.Fall)
		}
	}
	if err == "" {
		e.endSettling()
		e.lastHealthyAt = r.now
		if depth >= e.unsureDepth {
			e.unsureCount, e.unsureDepth = 0, 0
		}
		if e.state != StateFailed || depth >= e.failedDepth { // A shallow check cannot clear what a deeper check has found.
			e.state, e.err = StateRunning, ""
			if e.heldReportDeadline(r.now) >= 0 {
				e.pendingReport = nil // The resource recovered before the failure was reported.
			}
		}
		return
	}
	if c != certaintySure && r.tolerateInconclusiveCheck(e, depth, err, c) {
		return
	}
	if e.unsureCount >= maxUnsureChecks {
		err = fmt.Sprintf("%s, %d times in a row", err, e.unsureCount)
	}
	e.unsureCount, e.unsureDepth = 0, 0
	if e.run == runSettling && r.phase == PhaseStarting {
		r.handleStartFailure(e, "the resource started but then failed its health check: "+err)
		return
	}
	first := e.state != StateFailed
	e.state, e.err, e.failedDepth, e.failedUnanswered = StateFailed, err, depth, c != certaintySure
	if depth > 0 {
		err = fmt.Sprintf("%s (health check of depth %d)", err, depth)
		e.err = err
	}
	r.failure = fmt.Sprintf("resource %s failed its health check: %s", e.spec.ID, err)
	if first && !e.restart {
		e.pendingReport = &ResourceState{ID: e.spec.ID, State: StateFailed, Err: err}
		r.scheduleDependencyChecks(e)
	}
}

// IsMonitoring reports whether a health check is in progress.
func (r *Runner) IsMonitoring() bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.op != nil && e.op.op == OpMonitor })
}
