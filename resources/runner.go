package resources

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// defaultTimeout replaces a start or stop timeout of zero or less.
const defaultTimeout = time.Minute

// Runner starts, monitors and stops one group on one node. It is a state machine: the caller passes in results
// and the current time, and executes the requests that the Runner returns.
//
// Times are readings of one monotonic clock with an arbitrary zero. A reading that goes backward is replaced by
// the latest one seen. The start timeout limits the start of the whole group, and the stop timeout limits its
// stop.
//
// Keep a Runner for as long as results may arrive, because a new Runner numbers its requests from 1 again. A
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
	observing          bool // see Observe
	undoingStart       bool // the current stop undoes a failed start
	failure            string
	failedResource     ids.Resource // the resource whose start failed last
	startTimedOut      bool         // the last failed start ran out of time
	startTimeoutFactor int          // see SetStartTimeoutFactor
	hasReplacements    bool         // entries may hold a dropped and a new revision of one resource
	entries            []*entry     // in group order; dropped entries keep their position until they are stopped

	added        map[ids.Resource]bool // see SetAdded
	firstProblem *Problem              // the first of the current series of problems, or nil

	// hungMonitors holds, for each resource, the sequence number of a health check that a stop superseded and
	// that has not returned. No other health check of that resource begins until it returns, even after a new
	// start.
	hungMonitors map[ids.Resource]uint64
	// opsToCancel holds, for each resource, the sequence number of an operation that the next stop or adoption must cancel
	// (see Request.Ends).
	opsToCancel map[ids.Resource]uint64

	startBy    *time.Duration // deadline of the group's start, or nil if that timeout is not running
	stopBy     *time.Duration // deadline of the group's stop, or nil if that timeout is not running
	expediteBy time.Duration  // see ExpediteStop; has no effect once it has passed
	stepDueAt  *time.Duration // when step must run next, or nil; set by methods that return no requests
}

// pendingOp is a request whose result has not arrived yet.
type pendingOp struct {
	seq       uint64
	op        Op
	deadline  time.Duration
	limitText string // names the timeout behind deadline, for messages
	depth     int
	overdue   bool          // a health check that already counts as failed; it still blocks other checks
	timeout   time.Duration // the time that the operation was given
	alone     bool          // a request of AdoptOnly
}

// NewRunner returns a Runner for a group in PhaseStopped. If several specs have the same ID, only the first
// counts. A timeout of zero or less means one minute.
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

// SetParallel sets whether resources are started and stopped concurrently, at most 64 at a time, instead of one
// by one in list order. It affects only later requests.
func (r *Runner) SetParallel(on bool) { r.parallel = on }

// ExtendTimeouts raises the group's timeouts for starts and stops that begin later. It never lowers them.
func (r *Runner) ExtendTimeouts(startTimeout, stopTimeout time.Duration) {
	r.startTimeout, r.stopTimeout = max(r.startTimeout, startTimeout), max(r.stopTimeout, stopTimeout)
}

// maxScaledStartTimeout is the limit up to which SetStartTimeoutFactor extends a timeout.
const maxScaledStartTimeout = time.Hour

// SetStartTimeoutFactor multiplies the timeouts of later starts by n, up to one hour. The caller uses it after
// a start has timed out.
func (r *Runner) SetStartTimeoutFactor(n int) { r.startTimeoutFactor = n }

// scaleStartTimeout applies the start timeout factor to d. The result is never less than d.
func (r *Runner) scaleStartTimeout(d time.Duration) time.Duration {
	return max(d, min(d*time.Duration(r.startTimeoutFactor), maxScaledStartTimeout))
}

// StartTimedOut reports whether the last failed start ran out of time.
func (r *Runner) StartTimedOut() bool { return r.startTimedOut }

// Start begins to start the group under the given epoch, and returns the first requests. If adopt is set, the
// resources may already be running because the daemon was restarted, and the requests ask for them to be taken
// over. In any phase other than PhaseStopped and PhaseStartFailed, Start does nothing and returns nil.
func (r *Runner) Start(now time.Duration, epoch ids.Epoch, adopt bool) []Request {
	r.advanceClock(now)
	if r.phase != PhaseStopped && r.phase != PhaseStartFailed {
		return nil
	}
	r.EndObservation()
	r.epoch, r.failure, r.failedResource, r.startTimedOut = epoch, "", "", false
	for _, e := range r.entries {
		e.err, e.adopt = "", adopt
	}
	r.phase, r.startBy = PhaseStarting, deadlineAfter(r.now, r.scaleStartTimeout(r.startTimeout))
	return r.step()
}

// Stop begins to stop the group, last resource first, and returns the first requests. It may be called in any
// phase and is idempotent. In PhaseStopFailed it tries again. If a start is in progress, the Runner waits for
// its result or its timeout, and then undoes it.
//
// The stop ends in PhaseStopped or PhaseStopFailed, even if the Runner was already undoing a failed start.
// Failure still describes that start.
func (r *Runner) Stop(now time.Duration) []Request {
	r.advanceClock(now)
	r.EndObservation()
	r.undoingStart = false
	if r.phase == PhaseStopping {
		return r.step()
	}
	if r.phase == PhaseStopFailed {
		r.failure = "" // The failed stop is about to be retried.
	}
	r.beginStop()
	return r.step()
}

// ExpediteStop asks that the current or next stop finish by the given time if possible. A resource that is
// still running then causes the machine to be reset, which is worse than killing the service. Pending starts
// and stops with later deadlines are cancelled, and the stop begins again. If the time passes anyway, the stop
// continues with the group's own timeout.
func (r *Runner) ExpediteStop(now, by time.Duration) []Request {
	r.advanceClock(now)
	r.expediteBy = by
	if r.phase != PhaseStopping {
		return nil
	}
	return r.step()
}

// IsStarting reports whether the start of a resource is in progress.
func (r *Runner) IsStarting() bool { return r.countPending(OpStart) > 0 }

// CancelStarts makes a stop cancel the starts that are in progress, instead of waiting for them. Unless the group is stopping
// already, the caller must call Stop next.
func (r *Runner) CancelStarts(now time.Duration) []Request {
	r.advanceClock(now)
	for _, e := range r.entries {
		if e.hasPending(OpStart) {
			r.abandonOp(e)
		}
	}
	if r.phase != PhaseStopping {
		return nil
	}
	return r.step()
}

// RepeatStop cancels the pending stop of a resource, if it has one, and requests that stop again.
func (r *Runner) RepeatStop(now time.Duration, id ids.Resource) []Request {
	r.advanceClock(now)
	for _, e := range r.entries {
		if e.spec.ID == id && e.hasPending(OpStop) && r.phase == PhaseStopping {
			r.abandonOp(e)
			return r.step()
		}
	}
	return nil
}

// abandonOp gives up the pending start or stop of e, which the next stop then cancels.
func (r *Runner) abandonOp(e *entry) {
	f := e.op
	e.op, e.proof, r.opsToCancel[e.spec.ID] = nil, proofOpen, f.seq
	if f.op == OpStart { // No stop counts as verified until this start has returned.
		e.abandonedStart = f.seq
	}
}

// abandonSlowOps abandons pending starts and stops whose deadlines are later than that of an expedited stop,
// and shortens the delays before retries.
func (r *Runner) abandonSlowOps() {
	if r.expediteBy <= r.now {
		return
	}
	for _, e := range r.entries {
		e.stopRetryAt = min(e.stopRetryAt, r.now+minStopRetryDelay)
		if f := e.op; f != nil && f.op != OpMonitor && f.deadline > r.expediteBy {
			r.abandonOp(e)
		}
	}
}

// MarkUnknown declares that the state of all resources is unknown, as it is when a daemon starts and finds no
// record. Every resource then counts as possibly running until it has had a verified stop. A group that is not
// starting, running or stopping moves to PhaseStopFailed, unless it is empty. The caller should call Stop next.
func (r *Runner) MarkUnknown(now time.Duration) {
	r.advanceClock(now)
	r.EndObservation()
	for _, e := range r.entries {
		e.markMayBeRunning()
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

// HandleResult processes one result and returns the requests that follow from it. It ignores a result that
// matches no outstanding request.
func (r *Runner) HandleResult(now time.Duration, res Result) []Request {
	r.advanceClock(now)
	if res.Seq == 0 || (res.Group != "" && res.Group != r.group) {
		return nil
	}
	for id, seq := range r.hungMonitors { // At most one entry matches.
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

// Tick abandons overdue operations and returns the requests that are due, including health checks and those
// that follow from Update or Restart.
func (r *Runner) Tick(now time.Duration) []Request {
	r.advanceClock(now)
	for _, e := range r.entries {
		if e.op != nil && !e.op.overdue && r.now >= e.op.deadline {
			r.handleTimeout(e)
		}
	}
	return r.step()
}

// ScheduleMonitorsWithin makes the regular health checks of a running group due after at most d. The caller
// uses it after an event that may have affected the resources. A later Tick returns the requests.
func (r *Runner) ScheduleMonitorsWithin(now, d time.Duration) {
	r.advanceClock(now)
	for _, e := range r.entries {
		if !e.isCheck() { // Additional probes would shorten the time that Fall allows a service.
			e.nextCheckAt = min(e.nextCheckAt, r.now+max(d, 0))
		}
	}
}

// Restart stops a running resource and starts it again under the group's current epoch. An empty id restarts
// every resource. In an ordered group, the resources that follow it are also restarted, because they may depend
// on it. The restart of a check includes the services that it checks. The group is in PhaseStarting until the
// restart is complete, and failures are handled as for any start or stop.
//
// Restart reports whether it began a restart. It does nothing if the group is neither starting nor running, or
// if the resource has not been started. The requests come from the next Tick, which is due at once.
func (r *Runner) Restart(now time.Duration, id ids.Resource) bool {
	r.advanceClock(now)
	i := slices.IndexFunc(r.entries, func(e *entry) bool { return (id == "" || e.spec.ID == id) && e.isStarted() && !e.dropped })
	if i < 0 || (r.phase != PhaseRunning && r.phase != PhaseStarting) {
		return false
	}
	for j := i; j < len(r.entries) && (j == i || id == ""); j++ {
		r.markForRestart(j)
	}
	r.markCheckedServicesForRestart(r.entries[i])
	r.phase, r.startBy, r.stepDueAt = PhaseStarting, nil, deadlineAfter(r.now, 0)
	return true
}

// markForRestart marks the i-th entry for a restart, together with its checks and, in an ordered group, all started
// entries after it.
func (r *Runner) markForRestart(i int) {
	for j, e := range r.entries {
		if e.isStarted() && (j == i || (j > i && !r.parallel) || e.checks(r.entries[i])) {
			e.restart, e.pendingReport = true, nil
		}
	}
}

// Update changes the list of resources. In a running group, dropped resources are stopped first, in reverse
// order, and then new resources are started in order. The group is in PhaseStarting until that is complete, and
// failures are handled as for any start or stop.
//
// If the Rev of a resource has changed, the old revision is stopped and the new one is started. In an ordered
// group, the resources that follow it are restarted, because they may depend on it. Other resources are not
// affected. In a stopped group, only the list changes. The requests come from the next Tick, which is due at
// once.
func (r *Runner) Update(now time.Duration, specs []Spec) {
	r.advanceClock(now)
	r.EndObservation()
	r.mergeSpecs(specs)
	switch r.phase {
	case PhaseRunning:
		if !r.hasConvergedToSpecs() {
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

// Phase returns the current phase of the group.
func (r *Runner) Phase() Phase { return r.phase }

// Failure describes the last failed start, stop or health check in one sentence that names the resource. It
// returns "" if nothing has failed since the last Start, or since Stop began to retry a failed stop.
func (r *Runner) Failure() string { return r.failure }

// FailedResource returns the resource whose start failed most recently, or "" if no start has failed since the
// last Start.
func (r *Runner) FailedResource() ids.Resource { return r.failedResource }

// StopBeganAt returns when the timeout of the current stop began, or -1 if the group is not stopping. The
// timeout begins after the operations that the stop must wait for, and begins again whenever a stop that is
// making progress gets more time.
func (r *Runner) StopBeganAt() time.Duration {
	switch {
	case r.phase != PhaseStopping:
		return -1
	case r.stopBy == nil:
		return r.now
	}
	return max(0, *r.stopBy-r.stopTimeout)
}

// Epoch returns the epoch of the last Start, AdoptOnly or Observe, or zero before the first.
func (r *Runner) Epoch() ids.Epoch { return r.epoch }

// Resources returns the state of every resource in group order, including dropped resources that have not been
// stopped yet.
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
			continue // The old revision is shown until it has been stopped.
		}
		out = append(out, ResourceState{ID: e.spec.ID, State: e.state, Err: e.err})
	}
	return out
}

// HasFailed reports whether a resource that is still part of the group, and for which counts returns true, is in
// StateFailed.
func (r *Runner) HasFailed(counts func(ids.Resource) bool) bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return !e.dropped && e.state == StateFailed && counts(e.spec.ID) })
}

// MonitorFailures returns, in group order, the health check failures that it has not returned before. Each
// resource appears once per series of consecutive failures. An element whose State is StateRunning describes an
// inconclusive check, which the caller should report but not act on.
func (r *Runner) MonitorFailures() []ResourceState {
	var out []ResourceState
	for i, e := range r.entries {
		if e.pendingReport != nil && r.isFailureReportDue(i) {
			out = append(out, *e.pendingReport)
			e.pendingReport = nil
		}
	}
	return out
}

// NextTick returns the earliest time at which Tick has something to do, or -1 if nothing is scheduled.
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
		case r.phase == PhaseRunning && r.groupRunsWithout(e):
			if e.isTrialStopStuck() {
				consider(e.nextCheckAt)
			}
		case e.op == nil && (r.phase == PhaseRunning || e.observed):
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
