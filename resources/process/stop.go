package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// Stopping tells [Supervisor.StopService] how to stop a service and how to query its state.
type Stopping struct {
	// Resource is the resource to stop.
	Resource ids.Resource
	// Stop runs the service's stop action.
	Stop func(context.Context) error
	// Ask runs the service's status action. The error explains in one sentence why the answer is not
	// AnswerStopped.
	Ask func(context.Context) (Answer, error)
	// Look is a job that queries the service without changing anything. The Supervisor traces it to learn what
	// the program inspects and whether it ignores its action.
	Look Job
}

// NotRunError is the error of an action that did not reach the service because the service's program is
// missing, may not be run, or cannot be read.
type NotRunError struct{ Err error }

// Error returns the message of the underlying error.
func (e NotRunError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e NotRunError) Unwrap() error { return e.Err }

const (
	// maxKillReserve is the most time that a stop reserves for killing processes that do not exit. Normally at
	// most a quarter of the stop's time is reserved.
	maxKillReserve = 10 * time.Second
	// shortKillReserve is the most time that a short stop reserves when a quarter of its time is not enough
	// (see killReserve).
	shortKillReserve = time.Second
	// maxPollInterval is the longest pause between two polls of a service that is stopping.
	maxPollInterval = 500 * time.Millisecond
	// searchInterval is the minimum time between two searches for a service outside its cgroup.
	searchInterval = 3 * time.Second
	// keeperGrace is how long a live keeper counts as evidence that the service is running when no other
	// process is visible.
	keeperGrace = 500 * time.Millisecond
)

// StopService stops a service and returns nil only if the service has stopped. That requires that none of its
// processes remains, even if someone else restarted it elsewhere, and that its program reports it as not
// running, unless the absence of processes is proof enough (see history.absenceProvesStopped).
//
// The service may use nearly all of the time that ctx allows. If it is still writing to disk after that,
// StopService kills nothing and returns an error that wraps resources.ErrAdvancing, so that the stop is
// repeated (see extendStopIfWriting). Processes that outlive the stop action are sent one SIGTERM (see
// terminateLeftovers). Only when the time is nearly over does StopService terminate all processes with SIGTERM
// and SIGKILL, after which it runs the stop action once more to clean up.
func (sv *Supervisor) StopService(ctx context.Context, s Stopping) error {
	defer sv.unconfine(s.Resource)
	before := sv.loadHistory(s.Resource)
	failed, staleErr := sv.inspectBeforeStop(ctx, s)
	if err := sv.recordLookalikes(s.Resource, before); err != nil {
		return err
	}
	if staleErr != nil {
		s.Stop = func(context.Context) error { return NotRunError{staleErr} }
	}
	if !sv.refreshHistory(s.Resource).SeenAlive {
		s.Ask = withStickyRunningAnswer(s.Ask)
	}
	graceCtx, cancel := sv.withGracePeriod(ctx, sv.slowestStatusDuration(s.Resource))
	defer cancel()
	m := sv.startWriteMeter(s.Resource)
	defer m.Close()
	err := sv.stopAndWait(graceCtx, s, failed, m)
	if err == nil {
		sv.recordNotRunning(s.Resource, history{})
		return nil
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return err // The daemon is shutting down, which must not kill the service.
	}
	if extendErr := sv.extendStopIfWriting(ctx, graceCtx, s.Resource, m, err); extendErr != nil {
		return extendErr
	}
	sv.log.Warn("the stop action of a resource failed; terminating its processes",
		"code", reason.StopForced, "resource", s.Resource, "error", err)
	ctx, cancel = withTerminationReserve(ctx) // Terminating a program that times out takes a moment longer.
	defer cancel()
	if cerr := sv.TerminateAll(ctx, s.Resource); cerr != nil {
		return errors.Join(err, cerr)
	}
	if list := sv.liveSimilarProcs(s.Resource); len(list) > 0 {
		return fmt.Errorf("%s may still be running and appears to be an instance that picket did not start, "+
			"so picket does not terminate it: %w", DescribeProcs(list), err)
	}
	if err := sv.rerunStopAfterKill(ctx, s, err); err != nil {
		return err
	}
	sv.recordNotRunning(s.Resource, history{})
	return nil
}

// inspectBeforeStop searches for a service that someone else may have started, before the stop action removes
// the evidence of where it runs. failed reports that the service has already failed: its program reports it as
// not running, and its main processes are not all alive. staleErr, if not nil, names an unrelated process that
// the stop action would kill.
func (sv *Supervisor) inspectBeforeStop(ctx context.Context, s Stopping) (failed bool, staleErr error) {
	hist := sv.loadHistory(s.Resource)
	// The program has never answered.
	hangs := hist.startRefused && sv.StatusTimeout(s.Resource, minStatusTime) == firstStatusTime+sv.opt.ExtraStatusTime
	if known, same := hist.pidFilesMatch(); hangs || hist.mainProcsAlive() && known && same {
		return false, nil
	}
	timeout := sv.statusTimeoutBeforeStop(s.Resource, timeLeft(ctx, math.MaxInt64))
	statusCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer, _ := sv.queryStatus(statusCtx, s)
	if answer == AnswerRunning || answer == AnswerUnknown && hist.Up {
		searchCtx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if x := sv.findAndAdoptOutsideCgroup(searchCtx, s.Resource, s.Look); len(x.found) == 0 {
			staleErr = sv.stalePIDFileError(s.Resource, s.Look, x.status)
		}
	}
	if answer == AnswerRunning {
		sv.recordReportedRunning(s.Resource)
	}
	return (answer == AnswerStopped || answer == AnswerDead) && !hist.mainProcsAlive(), staleErr
}

// withStickyRunningAnswer wraps the status query of a service whose processes were never seen. Once query has answered
// AnswerRunning, a following AnswerUnknown, such as a timeout, does not withdraw that answer.
func withStickyRunningAnswer(query func(context.Context) (Answer, error)) func(context.Context) (Answer, error) {
	var runningErr error
	return func(ctx context.Context) (Answer, error) {
		answer, err := query(ctx)
		switch {
		case answer == AnswerRunning:
			runningErr = err
		case answer == AnswerUnknown && runningErr != nil:
			return AnswerRunning, runningErr
		default:
			runningErr = nil
		}
		return answer, err
	}
}

// queryStatus calls s.Ask with the resource's status timeout.
func (sv *Supervisor) queryStatus(ctx context.Context, s Stopping) (Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, sv.StatusTimeout(s.Resource, minStatusTime))
	defer cancel()
	return s.Ask(ctx)
}

// stopAndWait runs the stop action and waits until the service has stopped, without sending SIGKILL to it. If
// ctx expires, or if further waiting cannot change the result, it returns an error that describes the evidence
// that the service may still be running.
func (sv *Supervisor) stopAndWait(ctx context.Context, s Stopping, failed bool, m *meter.Meter) error {
	sv.resumeSuspended(s.Resource)
	st := &stopState{Stopping: s, history: sv.refreshHistory(s.Resource), stopErr: s.Stop(ctx)}
	st.leftovers = leftoverState{serviceFailed: failed, nextStatusAt: time.Now().Add(leftoverGrace)}
	if failed {
		st.leftovers.nextStatusAt = time.Now().Add(keeperGrace)
	}
	var notRun NotRunError
	if errors.As(st.stopErr, &notRun) || errors.Is(st.stopErr, errLaunchFailed) {
		sv.terminateWithoutStopAction(s.Resource, st.stopErr)
	}
	var runningErr error     // the latest evidence that the service is running
	var emptySince time.Time // since when no process has been seen
	for pause := pollInterval; ; pause = min(2*pause, maxPollInterval) {
		found, err := sv.scanProcs(s.Resource, classService)
		if err != nil {
			return errors.Join(st.stopErr, err)
		}
		if left := append(found.procs, sv.liveSimilarProcs(s.Resource)...); len(left) > 0 {
			emptySince, runningErr = time.Time{}, fmt.Errorf("the service did not stop in time: %s", DescribeProcs(left))
			sv.terminateLeftovers(ctx, st, found.procs, m.IsProgressing())
		} else if emptySince.IsZero() {
			emptySince = time.Now()
		}
		if !emptySince.IsZero() && (!found.keeperAlive || time.Since(emptySince) > keeperGrace) {
			var ended, retry bool
			if ended, retry, runningErr = sv.confirmStopped(ctx, st); ended {
				return nil
			}
			if !retry {
				return errors.Join(st.stopErr, runningErr)
			}
		}
		if !bounded.Sleep(ctx, pause) {
			return errors.Join(st.stopErr, cmp.Or(runningErr, ctx.Err()))
		}
	}
}

// resumeSuspended sends SIGCONT to the processes of r's service that a signal has suspended. They could neither handle
// the stop action's SIGTERM nor answer its requests, so the stop would last until they are killed.
func (sv *Supervisor) resumeSuspended(r ids.Resource) {
	list, _ := sv.Processes(r) // The stop lists them again, and reports the error.
	list = slices.DeleteFunc(list, func(x Proc) bool {
		p, ok := readProc(x.PID)
		return !ok || p.state != 'T'
	})
	if len(list) > 0 {
		sv.log.Info("resuming the suspended processes of a service so that it can stop", "resource", r, "processes", DescribeProcs(list))
		signalAll(list, unix.SIGCONT)
	}
}

// terminateWithoutStopAction sends SIGTERM to the processes of a service whose stop action could not be run.
func (sv *Supervisor) terminateWithoutStopAction(r ids.Resource, stopErr error) {
	list, err := sv.Processes(r)
	if err != nil || len(list) == 0 {
		return
	}
	sv.log.Warn("cannot run the stop action of a resource; sending SIGTERM to its processes",
		"code", reason.StopForced, "resource", r, "error", stopErr,
		"processes", DescribeProcs(list))
	signalAll(list, unix.SIGTERM)
}

// stopState is the state of a stop in progress.
type stopState struct {
	Stopping
	history   history
	stopErr   error // result of the latest stop action
	leftovers leftoverState
	// lastSearch is when the service was last searched for outside its cgroup.
	lastSearch time.Time
}

// confirmStopped queries the service's program after the last process is gone, and reports whether the service
// has stopped. If not, retry reports whether a later call may give a different result. If the program reports
// the service as running, someone may have started it after the stop action, so confirmStopped searches for it
// and, if it is found, runs the stop action again.
func (sv *Supervisor) confirmStopped(ctx context.Context, st *stopState) (ended, retry bool, err error) {
	answer, err := sv.queryStatus(ctx, st.Stopping)
	var notRun NotRunError
	switch {
	case answer == AnswerUnknown && (errors.As(st.stopErr, &notRun) ||
		st.history.statusFailure.hasSameMessage(st.stopErr) && st.history.statusFailure.hasSameMessage(err)):
		// The program lacks something that it needs, or it already failed in the same way before the start and
		// never got any further.
		answer = AnswerUnavailable
	case st.history.isNotRunningAnswerSuspect(answer, err, st.stopErr):
		return false, false, fmt.Errorf("the program reports that the service is not running, but it is failing and cannot be trusted: %w", err)
	case answer == AnswerDead:
		answer = AnswerStopped
	}
	// A service that someone else started is not Up, but it still runs outside the cgroup, so the absence of
	// processes proves nothing.
	unseen := st.history.reportedRunning && !st.history.Up &&
		(answer == AnswerUnknown || answer == AnswerUnavailable && st.stopErr != nil)
	if answer == AnswerRunning && time.Since(st.lastSearch) > searchInterval && ctx.Err() == nil {
		st.lastSearch = time.Now()
		s := sv.findAndAdoptOutsideCgroup(ctx, st.Resource, st.Look)
		switch {
		case len(s.found) > 0:
			st.history, st.stopErr = sv.refreshHistory(st.Resource), st.Stop(ctx)
			st.leftovers = leftoverState{nextStatusAt: time.Now().Add(leftoverGrace)}
			return false, true, err
		case st.history.absenceProvesStopped(AnswerUnavailable, false) &&
			sv.checkRunningStatusCredible(ctx, st.Look, st.history.SeenAlive && st.stopErr == nil, s) != nil:
			answer = AnswerUnavailable
		}
	}
	if unseen || !st.history.absenceProvesStopped(answer, st.stopErr == nil) {
		return false, answer != AnswerUnavailable, cmp.Or(err, errors.New("the service does not report that it has stopped"))
	}
	switch {
	case answer != AnswerStopped:
		sv.log.Warn("the status action gave no answer, but no process of the resource remains, so it counts as stopped",
			"code", reason.StopInferred,
			"resource", st.Resource, "error", err)
	case st.stopErr != nil:
		sv.log.Warn("the stop action of a resource failed, but its status action reports that it is not running",
			"code", reason.StopInferred, "resource", st.Resource,
			"error", st.stopErr)
	}
	return true, false, nil
}

// rerunStopAfterKill runs the stop action once more after the service's processes have been terminated, and confirms
// that the service has stopped. firstErr is the error of the first attempt.
//
// When a lease is about to expire, knowing that nothing runs is more urgent than cleaning up. If little time is
// left, the stop action is therefore skipped, provided that the service ran as processes and confirmStopped
// succeeds without it.
func (sv *Supervisor) rerunStopAfterKill(ctx context.Context, s Stopping, firstErr error) error {
	st := &stopState{Stopping: s, history: sv.refreshHistory(s.Resource), stopErr: firstErr}
	if st.history.SeenAlive && timeLeft(ctx, shortKillReserve) < shortKillReserve {
		if ended, _, _ := sv.confirmStopped(ctx, st); ended {
			return nil
		}
	}
	st.stopErr = s.Stop(ctx)
	if err := sv.TerminateAll(ctx, s.Resource); err != nil {
		return errors.Join(firstErr, err)
	}
	if ended, _, err := sv.confirmStopped(ctx, st); !ended {
		return fmt.Errorf("%w; after the service's processes were terminated: %w", firstErr, errors.Join(st.stopErr, err))
	}
	return nil
}

// withGracePeriod returns a context that expires when the service's time for a graceful exit is over. slowest is
// the duration of its slowest status action.
func (sv *Supervisor) withGracePeriod(ctx context.Context, slowest time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := withKillReserve(ctx, slowest)
	if sv.opt.ShortenGrace == nil {
		return ctx, cancel
	}
	short, end := sv.opt.ShortenGrace(ctx)
	return short, func() { end(); cancel() }
}

// withKillReserve returns a context that expires before ctx, leaving time to kill processes that have not
// exited.
func withKillReserve(ctx context.Context, slowest time.Duration) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-killReserve(time.Until(end), slowest)))
}

// killReserve returns how much of the time left for a stop is reserved for killing processes that do not exit.
// Killing involves two signals and one more run of the stop and status actions. That takes about four times as
// long as the slowest status action, whether or not the machine is busy. When a lease is about to expire, a
// quarter of the time is not enough, and finishing late would get the machine reset.
func killReserve(left, slowest time.Duration) time.Duration {
	return max(min(maxKillReserve, left/4), min(shortKillReserve, left*3/4, 4*slowest))
}

// startWriteMeter starts a meter that measures how much the processes of r's service write to disk. The caller
// must close it.
func (sv *Supervisor) startWriteMeter(r ids.Resource) *meter.Meter {
	return meter.Start(meter.WriteCounter(func() []int {
		list, _ := sv.listProcs(r, classService) // Processes that cannot be listed count as making no progress.
		pids := make([]int, len(list))
		for i, p := range list {
			pids[i] = p.PID
		}
		return pids
	}), meter.WriteStep)
}

// extendStopIfWriting decides whether a failed stop gets more time. If the grace period (graceCtx) ran out
// while the service was still writing to disk, it returns an error that wraps resources.ErrAdvancing: nothing
// has been killed, and the stop is to be repeated. It returns nil if the service has to be terminated now.
func (sv *Supervisor) extendStopIfWriting(ctx, graceCtx context.Context, r ids.Resource, m *meter.Meter, stopErr error) error {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	grace := &sv.stateLocked(r).grace
	if stopErr == nil || graceCtx.Err() == nil || ctx.Err() != nil || !grace.ShouldExtend(m) {
		grace.Reset()
		return nil
	}
	return fmt.Errorf("%w: the resource's processes are writing to disk: %w", resources.ErrAdvancing, stopErr)
}
