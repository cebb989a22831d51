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
		at, i, ok := e.check()
		if e.op != nil || !ok || r.now < at {
			continue
		}
		depth := 0
		if i >= 0 {
			depth = e.spec.Deep[i].Depth
		}
		if r.hung[e.spec.ID] != 0 {
			r.monitored(e, depth, "an earlier health check has not returned", unsure)
			continue
		}
		out = append(out, r.ask(e, depth, e.monitorTime(i)))
	}
	return out
}

// ask asks for one check.
func (r *Runner) ask(e *entry, depth int, span time.Duration) Request {
	if e.doubts == 0 {
		e.asked = r.now
	}
	req := r.request(e, flight{op: OpMonitor, depth: depth}, "", r.now+span, 0, 0)
	e.op.limit = e.op.span.String()
	return req
}

// settle ends a start: the group runs once a good check has followed every start that could not tell whether its
// service stays.
func (r *Runner) settle() []Request {
	var out []Request
	waits := false
	for _, e := range r.entries {
		if r.hung[e.spec.ID] != 0 {
			e.endSettling()
		}
		if e.run != runSettling {
			continue
		}
		waits = true
		switch {
		case e.op != nil:
		case r.now >= e.next:
			out = append(out, r.ask(e, 0, max(e.monitorTime(-1), doubtPause)))
		case r.due == nil || e.next < *r.due:
			r.due = after(e.next, 0)
		}
	}
	if !waits {
		r.phase, r.startBy = PhaseRunning, nil
	}
	return out
}

// check says when the next check of an entry is due, and which: the place in Spec.Deep, or -1 for the plain one. A deep
// one that is due goes before the plain one, which it stands for.
func (e *entry) check() (at time.Duration, i int, ok bool) {
	i = -1
	if e.spec.Monitor > 0 {
		at, ok = e.next, true
	}
	for j, c := range e.spec.Deep {
		if c.Interval > 0 && (!ok || e.deep[j] <= at) {
			at, i, ok = e.deep[j], j, true
		}
	}
	return at, i, ok
}

// schedule begins the intervals of all checks anew.
func (e *entry) schedule(now time.Duration) {
	e.next = now + e.spec.Monitor
	e.deep = make([]time.Duration, len(e.spec.Deep))
	for i, c := range e.spec.Deep {
		e.deep[i] = now + c.Interval
	}
}

// respec gives an entry new intervals and timeouts.
func (e *entry) respec(s Spec, now time.Duration) {
	same := e.spec.Monitor == s.Monitor && slices.Equal(e.spec.Deep, s.Deep)
	e.spec = s
	if !same {
		e.schedule(now)
	}
}

// monitorTime is how long a monitor may take: what a person has set, or else what the resource asks for, and never less
// than the time between two, nor than twice what the last good one took. After one that had no answer in time, the next
// has longer: a busy machine is no reason to end a service that is well.
func (e *entry) monitorTime(i int) time.Duration {
	own, interval := e.spec.MonitorTimeout, e.spec.Monitor
	if i >= 0 {
		own, interval = e.spec.Deep[i].Timeout, e.spec.Deep[i].Interval
	}
	if own > 0 {
		return own
	}
	most := max(interval, e.patience, min(2*e.took, 2*moreTime))
	if e.doubts > 0 {
		most += min(most, moreTime)
	}
	return most
}

// moreTime is how much longer a check may take because the one before was slow. It is bounded, since a service that
// hangs has to be noticed.
const moreTime = 10 * time.Second

// A monitor that cannot tell, or has no answer in time, is repeated after doubtPause at the latest. The maxDoubts-th in
// a row counts as a failure.
const (
	maxDoubts  = 3
	doubtPause = 5 * time.Second
)

// certainty is how much the error of a monitor proves.
type certainty int

const (
	sure    certainty = iota
	unsure            // it could not tell
	unasked           // the service was not reached: however often that comes, it is no failure
)

func (res Result) certainty() certainty {
	switch {
	case res.Unasked:
		return unasked
	case res.Unsure:
		return unsure
	}
	return sure
}

// countUnsure counts a monitor that could not tell, and reports whether that is no failure yet.
func (r *Runner) countUnsure(e *entry, depth int, err string, c certainty) bool {
	if e.state == StateFailed {
		return false
	}
	first := e.doubts == 0
	if first || c != unasked {
		e.doubts++
	}
	e.doubted = max(e.doubted, depth)
	if e.doubts >= maxDoubts {
		return false
	}
	e.err = err
	if first && !e.redo {
		e.report = &ResourceState{ID: e.spec.ID, State: StateRunning, Err: err}
	}
	if soon := r.now + doubtPause; depth == 0 {
		e.next = min(e.next, soon)
	} else {
		for i, c := range e.spec.Deep {
			if c.Depth == depth {
				e.deep[i] = min(e.deep[i], soon)
			}
		}
	}
	return true
}

// monitored takes in the result of a monitor. While the group is being stopped it is ignored: what is being taken down
// may well look broken.
func (r *Runner) monitored(e *entry, depth int, err string, c certainty) {
	e.next, e.beingChecked = r.now+e.spec.Monitor, false
	for i, c := range e.spec.Deep {
		if c.Depth == depth {
			e.deep[i] = r.now + c.Interval
		}
	}
	if r.phase != PhaseRunning && r.phase != PhaseStarting {
		return
	}
	if e.unasked = c == unasked; err == "" {
		e.endSettling()
		e.lastWell = r.now
		if depth >= e.doubted {
			e.doubts, e.doubted = 0, 0
		}
		if e.state != StateFailed || depth >= e.depth { // a shallow look does not see what a deep one did
			e.state, e.err = StateRunning, ""
			if e.reportAt(r.now) >= 0 {
				e.report = nil // it healed before anybody was told
			}
		}
		return
	}
	if c != sure && r.countUnsure(e, depth, err, c) {
		return
	}
	if e.doubts >= maxDoubts {
		err = fmt.Sprintf("%s, %d times in a row", err, e.doubts)
	}
	e.doubts, e.doubted = 0, 0
	if e.run == runSettling && r.phase == PhaseStarting {
		r.startFailed(e, "the resource started but then failed its health check: "+err)
		return
	}
	first := e.state != StateFailed
	e.state, e.err, e.depth = StateFailed, err, depth
	if depth > 0 {
		err = fmt.Sprintf("%s (health check of depth %d)", err, depth)
		e.err = err
	}
	r.failure = fmt.Sprintf("resource %s failed its health check: %s", e.spec.ID, err)
	if first && !e.redo {
		e.report = &ResourceState{ID: e.spec.ID, State: StateFailed, Err: err}
		r.checkBelow(e)
	}
}

// Watching reports whether a monitor is under way.
func (r *Runner) Watching() bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.op != nil && e.op.op == OpMonitor })
}
