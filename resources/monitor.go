package resources

import (
	"fmt"
	"slices"
	"time"
)

// stepMonitor returns the monitors that are due; a resource with an operation under way waits.
func (r *Runner) stepMonitor() []Request {
	var out []Request
	for _, e := range r.entries {
		if !e.isStarted() {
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

// requestMonitor asks for one check.
func (r *Runner) requestMonitor(e *entry, depth int, timeout time.Duration) Request {
	if e.unsureCount == 0 {
		e.checkBeganAt = r.now
	}
	req := r.newRequest(e, pendingOp{op: OpMonitor, depth: depth}, "", r.now+timeout, 0, 0)
	e.op.limitText = e.op.timeout.String()
	return req
}

// finishStart ends a start: the group runs once a good check has followed every start that could not tell whether its
// service stays.
func (r *Runner) finishStart() []Request {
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

// nextCheck says when the next check of an entry is due, and which: the place in Spec.Deep, or -1 for the plain one. A deep
// one that is due goes before the plain one, which it stands for.
func (e *entry) nextCheck() (at time.Duration, i int, ok bool) {
	i = -1
	if e.spec.Monitor > 0 {
		at, ok = e.nextCheckAt, true
	}
	for j, c := range e.spec.Deep {
		if c.Interval > 0 && (!ok || e.nextDeepCheckAt[j] <= at) {
			at, i, ok = e.nextDeepCheckAt[j], j, true
		}
	}
	return at, i, ok
}

// resetCheckSchedule begins the intervals of all checks anew.
func (e *entry) resetCheckSchedule(now time.Duration) {
	e.nextCheckAt = now + e.spec.Monitor
	e.nextDeepCheckAt = make([]time.Duration, len(e.spec.Deep))
	for i, c := range e.spec.Deep {
		e.nextDeepCheckAt[i] = now + c.Interval
	}
}

// updateSpec gives an entry new intervals and timeouts.
func (e *entry) updateSpec(s Spec, now time.Duration) {
	same := e.spec.Monitor == s.Monitor && slices.Equal(e.spec.Deep, s.Deep)
	e.spec = s
	if !same {
		e.resetCheckSchedule(now)
	}
}

// monitorTimeout is how long a monitor may take: what a person has set, or else what the resource asks for, and never less
// than the time between two, nor than twice what the last good one took. After one that had no answer in time, the next
// has longer: a busy machine is no reason to end a service that is well.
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

// maxMonitorExtension is how much longer a check may take because the one before was slow. It is bounded, since a service that
// hangs has to be noticed.
const maxMonitorExtension = 10 * time.Second

// A monitor that cannot tell, or has no answer in time, is repeated after unsureRetryDelay at the latest. The maxUnsureChecks-th in
// a row counts as a failure.
const (
	maxUnsureChecks  = 3
	unsureRetryDelay = 5 * time.Second
)

// certainty is how much the error of a monitor proves.
type certainty int

const (
	certaintySure       certainty = iota
	certaintyUnsure               // it could not tell
	certaintyNotQueried           // the service was not reached: however often that comes, it is no failure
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

// tolerateUnsure counts a monitor that could not tell, and reports whether that is no failure yet.
func (r *Runner) tolerateUnsure(e *entry, depth int, err string, c certainty) bool {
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

// handleMonitorResult takes in the result of a monitor. While the group is being stopped it is ignored: what is being taken down
// may well look broken.
func (r *Runner) handleMonitorResult(e *entry, depth int, err string, c certainty) {
	e.nextCheckAt, e.suspected = r.now+e.spec.Monitor, false
	for i, c := range e.spec.Deep {
		if c.Depth == depth {
			e.nextDeepCheckAt[i] = r.now + c.Interval
		}
	}
	if r.phase != PhaseRunning && r.phase != PhaseStarting {
		return
	}
	if e.notQueried = c == certaintyNotQueried; err == "" {
		e.endSettling()
		e.lastHealthyAt = r.now
		if depth >= e.unsureDepth {
			e.unsureCount, e.unsureDepth = 0, 0
		}
		if e.state != StateFailed || depth >= e.failedDepth { // a shallow look does not see what a deep one did
			e.state, e.err = StateRunning, ""
			if e.heldReportDeadline(r.now) >= 0 {
				e.pendingReport = nil // it healed before anybody was told
			}
		}
		return
	}
	if c != certaintySure && r.tolerateUnsure(e, depth, err, c) {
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
	e.state, e.err, e.failedDepth = StateFailed, err, depth
	if depth > 0 {
		err = fmt.Sprintf("%s (health check of depth %d)", err, depth)
		e.err = err
	}
	r.failure = fmt.Sprintf("resource %s failed its health check: %s", e.spec.ID, err)
	if first && !e.restart {
		e.pendingReport = &ResourceState{ID: e.spec.ID, State: StateFailed, Err: err}
		r.checkDependencies(e)
	}
}

// IsMonitoring reports whether a monitor is under way.
func (r *Runner) IsMonitoring() bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.op != nil && e.op.op == OpMonitor })
}
