package resources

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// defaultTimeout bounds a start or stop whose timeout was given as zero or less.
const defaultTimeout = time.Minute

// Runner drives one group on one node. It is a state machine: the caller feeds it results and the time, and executes
// the requests that it returns. Times are readings of one monotonic clock with an arbitrary zero; one that goes
// backwards is held at the newest reading seen. The start timeout bounds the start of the whole group and the stop
// timeout its stop. Keep a Runner as long as results may come, since a new one numbers its requests from 1 again. A
// Runner is not safe for concurrent use.
type Runner struct {
	group        ids.Group
	startTimeout time.Duration
	stopTimeout  time.Duration
	parallel     bool

	now                time.Duration
	seq                uint64
	epoch              ids.Epoch
	phase              Phase
	undoingStart       bool // the stop under way undoes a failed start
	failure            string
	failedResource     ids.Resource // whose start failed
	startTimedOut      bool         // the last start that failed ran into its time
	startTimeoutFactor int          // how many times the usual time starts have (Lengthen)
	hasReplacements    bool         // some resource is there twice: as it was, dropped, and as it shall be
	entries            []*entry     // in group order; dropped ones stay in their old place until they are stopped

	added        map[ids.Resource]bool // what the group runs without (SetAdded)
	firstProblem *Problem              // the first problem since the group was complete; nil: it is

	// hungMonitors holds monitors that a stop overtook and that were never answered, one per resource. No other monitor of the
	// resource is begun beside it, also after a new start.
	hungMonitors map[ids.Resource]uint64
	// opsToCancel holds operations that the next stop of their resource is to end.
	opsToCancel map[ids.Resource]uint64

	startBy    *time.Duration // end of the start budget, nil while none is running
	stopBy     *time.Duration // end of the stop budget, nil while none is running
	expediteBy time.Duration  // a moment by which stops are to be done if they can (Hurry); one that is over is none
	stepDueAt  *time.Duration // when a step is owed (Update returns no requests)
}

// pendingOp is a request that was not answered yet.
type pendingOp struct {
	seq       uint64
	op        Op
	deadline  time.Duration
	limitText string // whose time the deadline is, for people
	depth     int
	overdue   bool          // monitors only: counted as failed; it still keeps other monitors away
	timeout   time.Duration // the time that it has
}

// NewRunner returns a runner for a group in PhaseStopped. Specs whose id occurs twice count once.
// Timeouts of zero or less are taken as one minute.
func NewRunner(group ids.Group, specs []Spec, startTimeout, stopTimeout time.Duration) *Runner {
	if startTimeout <= 0 {
		startTimeout = defaultTimeout
	}
	if stopTimeout <= 0 {
		stopTimeout = defaultTimeout
	}
	r := &Runner{
		group:        group,
		startTimeout: startTimeout,
		stopTimeout:  stopTimeout,
		phase:        PhaseStopped,
		hungMonitors: map[ids.Resource]uint64{},
		opsToCancel:  map[ids.Resource]uint64{},
	}
	r.mergeSpecs(specs)
	return r
}

// SetParallel has resources started and stopped side by side, at most 64 at a time, instead of one after the other in
// the order of the list. It holds for what is asked from now on.
func (r *Runner) SetParallel(on bool) { r.parallel = on }

// ExtendTimeouts gives starts and stops that begin from now on more time than before; it never takes any away.
func (r *Runner) ExtendTimeouts(startTimeout, stopTimeout time.Duration) {
	r.startTimeout, r.stopTimeout = max(r.startTimeout, startTimeout), max(r.stopTimeout, stopTimeout)
}

// maxScaledStartTimeout is up to where starts are lengthened.
const maxScaledStartTimeout = time.Hour

// SetStartTimeoutFactor gives starts that begin from now on n times their time, since an earlier one ran out of it.
func (r *Runner) SetStartTimeoutFactor(n int) { r.startTimeoutFactor = n }

// scaleStartTimeout is the time that a start has which should have d.
func (r *Runner) scaleStartTimeout(d time.Duration) time.Duration {
	return max(d, min(d*time.Duration(r.startTimeoutFactor), maxScaledStartTimeout))
}

// StartTimedOut reports whether the last start that failed had used up its time.
func (r *Runner) StartTimedOut() bool { return r.startTimedOut }

// Start begins the start under an epoch and returns the first requests. With adopt, the
// resources may already run (the daemon was restarted) and the executor takes a present one for its
// own. From any phase but PhaseStopped and PhaseStartFailed it does nothing and returns nil.
func (r *Runner) Start(now time.Duration, epoch ids.Epoch, adopt bool) []Request {
	r.advanceClock(now)
	if r.phase != PhaseStopped && r.phase != PhaseStartFailed {
		return nil
	}
	r.epoch, r.failure, r.failedResource, r.startTimedOut = epoch, "", "", false
	for _, e := range r.entries {
		e.err, e.adopt = "", adopt
	}
	r.phase, r.startBy = PhaseStarting, deadlineAfter(r.now, r.scaleStartTimeout(r.startTimeout))
	return r.step()
}

// Stop begins the stop, last resource first, from any phase, and returns the first requests.
// A start in flight is waited for until its result or its timeout, and then undone. It is idempotent,
// and from PhaseStopFailed it tries again. It ends in PhaseStopped or PhaseStopFailed, also where it
// met the undoing of a failed start (Failure keeps what went wrong).
func (r *Runner) Stop(now time.Duration) []Request {
	r.advanceClock(now)
	r.undoingStart = false
	if r.phase == PhaseStopping {
		return r.step()
	}
	if r.phase == PhaseStopFailed {
		r.failure = "" // what it says is about to be tried again
	}
	r.beginStop()
	return r.step()
}

// ExpediteStop asks that the stop under way, or the next one, ends by a moment if it can: whatever still runs then costs the
// machine a reset, which is worse than a killed service. Starts and stops that have more time than that are ended, and
// the stop begins again. If the moment passes all the same, the stop goes on with the group's own time.
func (r *Runner) ExpediteStop(now, by time.Duration) []Request {
	r.advanceClock(now)
	r.expediteBy = by
	if r.phase != PhaseStopping {
		return nil
	}
	return r.step()
}

// abandonSlowOps ends operations that have more time than a hurried stop.
func (r *Runner) abandonSlowOps() {
	if r.expediteBy <= r.now {
		return
	}
	for _, e := range r.entries {
		e.stopRetryAt = min(e.stopRetryAt, r.now+minStopRetryDelay)
		if f := e.op; f != nil && f.op != OpMonitor && f.deadline > r.expediteBy {
			e.op, e.proof, r.opsToCancel[e.spec.ID] = nil, proofOpen, f.seq
			if f.op == OpStart { // no stop is proof before it has answered
				e.abandonedStart = f.seq
			}
		}
	}
}

// MarkUnknown says that nothing is known of what runs, as at the start of a daemon that finds no
// record: every resource counts as possibly running, and only a verified stop of each changes that.
// A resting group goes to PhaseStopFailed ("something may still run"); call Stop next.
func (r *Runner) MarkUnknown(now time.Duration) {
	r.advanceClock(now)
	for _, e := range r.entries {
		e.markMayRun()
		if e.hasPending(OpStop) {
			e.proof = proofStale
		}
	}
	switch r.phase {
	case PhaseStopped, PhaseStartFailed, PhaseStopFailed:
		for _, e := range r.entries {
			e.state = StateUnknown
		}
		if len(r.entries) > 0 {
			r.phase = PhaseStopFailed
			r.failure = fmt.Sprintf("the state of group %s is unknown: its resources have not been verified as stopped yet", r.group)
		}
	}
}

// HandleResult feeds one result and returns what follows. Results that answer no open request are ignored.
func (r *Runner) HandleResult(now time.Duration, res Result) []Request {
	r.advanceClock(now)
	if res.Seq == 0 || (res.Group != "" && res.Group != r.group) {
		return nil
	}
	for id, seq := range r.hungMonitors { // at most one matches
		if seq == res.Seq {
			delete(r.hungMonitors, id)
			return r.step()
		}
	}
	for _, e := range r.entries {
		switch {
		case e.op != nil && e.op.seq == res.Seq:
			f := e.op
			e.op = nil
			r.applyResult(e, f, res)
			return r.step()
		case e.abandonedStart == res.Seq:
			e.abandonedStart, e.proof = 0, proofOpen
			if e.hasPending(OpStop) {
				e.proof = proofStale
			}
			return r.step()
		}
	}
	return nil
}

// Tick gives up what is overdue and returns what is due: monitors, and whatever an Update owes.
func (r *Runner) Tick(now time.Duration) []Request {
	r.advanceClock(now)
	for _, e := range r.entries {
		if e.op != nil && !e.op.overdue && r.now >= e.op.deadline {
			r.handleTimeout(e)
		}
	}
	return r.step()
}

// ScheduleMonitorsWithin makes the monitors of a running group due after d at the latest, because of an event that they may have to see.
// The requests come from a later Tick.
func (r *Runner) ScheduleMonitorsWithin(now, d time.Duration) {
	r.advanceClock(now)
	for _, e := range r.entries {
		e.nextCheckAt = min(e.nextCheckAt, r.now+max(d, 0))
	}
}

// Restart stops a running resource ("": every one) and starts it again, under the epoch that the group has, and with it
// what comes after it in the list, which may stand on it; in a parallel group nothing else. The phase is PhaseStarting
// until that is done, and a failure ends as one of a start or stop does. It reports whether that was begun: a group
// that does not run, or a resource that was not started, is left alone. The requests come from the next Tick, which
// Next calls due at once.
func (r *Runner) Restart(now time.Duration, id ids.Resource) bool {
	r.advanceClock(now)
	i := slices.IndexFunc(r.entries, func(e *entry) bool { return (id == "" || e.spec.ID == id) && e.isStarted() && !e.dropped })
	if i < 0 || (r.phase != PhaseRunning && r.phase != PhaseStarting) {
		return false
	}
	for j := i; j < len(r.entries) && (j == i || id == ""); j++ {
		r.markForRestart(j)
	}
	r.phase, r.startBy, r.stepDueAt = PhaseStarting, nil, deadlineAfter(r.now, 0)
	return true
}

// markForRestart marks an entry to be started again, and those that come after it in an ordered group.
func (r *Runner) markForRestart(i int) {
	for j, e := range r.entries {
		if e.isStarted() && (j == i || (j > i && !r.parallel)) {
			e.restart, e.pendingReport = true, nil
		}
	}
}

// Update changes the list of resources. In a running group dropped resources are stopped first, last one first, then
// added ones are started in order; the phase is PhaseStarting until that is done, and a failure ends as one of a start
// or stop does. One with another Rev is stopped as it was and started as it is, and what comes after it in an ordered
// group is restarted, since it may stand on it; other resources are not touched. In a stopped group only the list
// changes. The requests come from the next Tick, which Next calls due at once.
func (r *Runner) Update(now time.Duration, specs []Spec) {
	r.advanceClock(now)
	r.mergeSpecs(specs)
	switch r.phase {
	case PhaseRunning:
		if !r.matchesSpecs() {
			r.phase = PhaseStarting
			r.stepDueAt = deadlineAfter(r.now, 0)
		}
	case PhaseStarting:
		r.startBy = nil
		r.stepDueAt = deadlineAfter(r.now, 0)
	case PhaseStopping:
		r.stepDueAt = deadlineAfter(r.now, 0)
	}
}

// Phase says where the group stands.
func (r *Runner) Phase() Phase { return r.phase }

// Failure is the last start, stop or monitor failure in one sentence that names the resource; empty
// if there was none since the last Start, or since a Stop tried a failed stop again.
func (r *Runner) Failure() string { return r.failure }

// FailedResource is the resource whose start was the last one to fail; "" where none has since the last Start.
func (r *Runner) FailedResource() ids.Resource { return r.failedResource }

// StopBeganAt is when the time of the stop under way began. That is after whatever the stop has to wait for, and again when a
// stop that makes progress gets more time. -1: the group is not being stopped.
func (r *Runner) StopBeganAt() time.Duration {
	switch {
	case r.phase != PhaseStopping:
		return -1
	case r.stopBy == nil:
		return r.now
	}
	return max(0, *r.stopBy-r.stopTimeout)
}

// Epoch is the epoch of the last Start, zero before the first.
func (r *Runner) Epoch() ids.Epoch { return r.epoch }

// Resources returns the state of every resource in group order, dropped ones that are not stopped
// yet included.
func (r *Runner) Resources() []ResourceState {
	out := make([]ResourceState, 0, len(r.entries))
	dropped := map[ids.Resource]bool{}
	for _, e := range r.entries {
		if e.dropped {
			dropped[e.spec.ID] = true
		}
	}
	for _, e := range r.entries {
		if !e.dropped && dropped[e.spec.ID] {
			continue // it is shown as it was until that is stopped
		}
		out = append(out, ResourceState{ID: e.spec.ID, State: e.state, Err: e.err})
	}
	return out
}

// MonitorFailures returns the monitor failures since the last call, in group order: each resource
// once per streak of failures. One whose State is running could not be asked, which is to be told and no more.
func (r *Runner) MonitorFailures() []ResourceState {
	var out []ResourceState
	for i, e := range r.entries {
		if e.pendingReport != nil && r.isReportDue(i) {
			out = append(out, *e.pendingReport)
			e.pendingReport = nil
		}
	}
	return out
}

// NextTick is the earliest time at which Tick has something to do, or -1 if nothing is scheduled.
func (r *Runner) NextTick() time.Duration {
	next := time.Duration(-1)
	consider := func(d time.Duration) {
		if next < 0 || d < next {
			next = max(d, 0)
		}
	}
	if r.stepDueAt != nil {
		consider(*r.stepDueAt)
	}
	if r.stopBy != nil {
		consider(*r.stopBy)
	}
	for _, e := range r.entries {
		if at := e.heldReportDeadline(r.now); at >= 0 && r.phase == PhaseRunning {
			consider(at)
		}
		switch {
		case e.op != nil && !e.op.overdue:
			consider(e.op.deadline)
		case e.stopRetryAt > r.now && (r.phase == PhaseStopping || r.phase == PhaseStarting):
			consider(e.stopRetryAt)
		case r.phase == PhaseRunning && r.runsWithout(e):
			if e.isStuck() {
				consider(e.nextCheckAt)
			}
		case e.op == nil && r.phase == PhaseRunning:
			if d, _, ok := e.nextCheck(); ok {
				consider(d)
			}
		}
	}
	return next
}

func (r *Runner) advanceClock(now time.Duration) { r.now = max(r.now, now) }

func deadlineAfter(now, d time.Duration) *time.Duration {
	t := now + d
	return &t
}
