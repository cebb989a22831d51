package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/meter"
)

// Stopping is how a service is taken down.
type Stopping struct {
	Resource ids.Resource
	// Stop asks the service's own program to stop it.
	Stop func(context.Context) error
	// Ask asks that program whether the service runs; the error says in one sentence what speaks against Gone.
	Ask func(context.Context) (Answer, error)
	// Look is a call of the program that looks at the service and changes nothing. It shows whether the program pays
	// attention to what it is asked.
	Look Job
}

// NotRunError is the error of a stop that did not reach the service: its program is gone, may not be run, or cannot be
// read.
type NotRunError struct{ Err error }

func (e NotRunError) Error() string { return e.Err.Error() }

func (e NotRunError) Unwrap() error { return e.Err }

const (
	// maxKillReserve is the part of a stop's time that is kept for killing what does not end, a quarter of it at most.
	maxKillReserve = 10 * time.Second
	// shortKillReserve is how much more than a quarter may be kept of a time that is too short (killReserve).
	shortKillReserve = time.Second
	// maxPollInterval is the longest pause between two looks at a service that ends.
	maxPollInterval = 500 * time.Millisecond
	// searchInterval is the pause between two looks for a service outside of its containment.
	searchInterval = 3 * time.Second
	// keeperGrace is how long a keeper counts as a sign of life once nothing else is seen of the service.
	keeperGrace = 500 * time.Millisecond
)

// StopService stops a service and returns nil only when it has ended. None of its processes may be left, wherever somebody
// has started it again, and its own program must say that it does not run, unless the kernel's silence is enough
// (history.absenceProvesStopped). The service has its whole time for that, and that time again while it writes (stop_extension.go).
// Processes that nobody ends are asked to (leftovers.go). Only when the time is nearly over they get SIGTERM and
// SIGKILL, and the service's own stop is run once more to clean up.
func (sv *Supervisor) StopService(ctx context.Context, s Stopping) error {
	failed, staleErr := sv.inspectBeforeStop(ctx, s)
	if staleErr != nil {
		s.Stop = func(context.Context) error { return NotRunError{staleErr} }
	}
	if !sv.refreshHistory(s.Resource).SeenAlive {
		s.Ask = rememberRunning(s.Ask)
	}
	graceCtx, cancel := sv.gracePeriod(ctx, sv.slowestStatus(s.Resource))
	defer cancel()
	m := sv.startWriteMeter(s.Resource)
	defer m.Close()
	err := sv.stopAndWait(graceCtx, s, failed, m)
	if err == nil {
		sv.recordNotRunning(s.Resource, history{})
		return nil
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return err // the daemon ends, and not the service
	}
	if extendErr := sv.extendStopIfWriting(ctx, graceCtx, s.Resource, m, err); extendErr != nil {
		return extendErr
	}
	sv.log.Warn("the stop action of a resource failed; terminating its processes",
		"code", reason.StopForced, "resource", s.Resource, "error", err)
	ctx, cancel = withTerminationReserve(ctx) // a program that is cut off then takes a moment more
	defer cancel()
	if cerr := sv.TerminateAll(ctx, s.Resource); cerr != nil {
		return errors.Join(err, cerr)
	}
	if list := sv.liveSimilarProcs(s.Resource); len(list) > 0 {
		return fmt.Errorf("%s may still be running and appears to be an instance that picket did not start, "+
			"so picket does not terminate it: %w", DescribeProcs(list), err)
	}
	if err := sv.stopAfterKill(ctx, s, err); err != nil {
		return err
	}
	sv.recordNotRunning(s.Resource, history{})
	return nil
}

// inspectBeforeStop looks for a service that somebody else may have started, before its own stop removes what shows where it is.
// failed says that the service has failed: its own program says that it does not run, and main processes of it have
// ended. mistaken names a process that its own stop would end instead.
func (sv *Supervisor) inspectBeforeStop(ctx context.Context, s Stopping) (failed bool, staleErr error) {
	hist := sv.loadHistory(s.Resource)
	hangs := hist.startRefused && sv.StatusTimeout(s.Resource, minStatusTime) == firstStatusTime+sv.opt.ExtraStatusTime // nothing of it has ever answered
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
		if x := sv.searchOutside(searchCtx, s.Resource, s.Look); len(x.found) == 0 {
			staleErr = sv.stalePIDFileError(s.Resource, s.Look, x.status)
		}
	}
	if answer == AnswerRunning {
		sv.recordReportedRunning(s.Resource)
	}
	return (answer == AnswerStopped || answer == AnswerDead) && !hist.mainProcsAlive(), staleErr
}

// rememberRunning is for a service of which the kernel knows nothing. Once its program has said after a stop that it
// runs, an answer that is late does not take that back.
func rememberRunning(query func(context.Context) (Answer, error)) func(context.Context) (Answer, error) {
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

// queryStatus asks a service's own program, for as long as that may take.
func (sv *Supervisor) queryStatus(ctx context.Context, s Stopping) (Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, sv.StatusTimeout(s.Resource, minStatusTime))
	defer cancel()
	return s.Ask(ctx)
}

// stopAndWait runs a service's own stop and waits, without killing anything, until the service has ended. The error
// says what shows that it runs when the time is over, or when waiting cannot tell more.
func (sv *Supervisor) stopAndWait(ctx context.Context, s Stopping, failed bool, m *meter.Meter) error {
	st := &stopState{Stopping: s, history: sv.refreshHistory(s.Resource), stopErr: s.Stop(ctx)}
	st.leftovers = leftoverState{serviceFailed: failed, nextStatusAt: time.Now().Add(leftoverGrace)}
	if failed {
		st.leftovers.nextStatusAt = time.Now().Add(keeperGrace)
	}
	var notRun NotRunError
	if errors.As(st.stopErr, &notRun) || errors.Is(st.stopErr, errLaunchFailed) {
		sv.terminateWithoutStop(s.Resource, st.stopErr)
	}
	var runningErr error     // what speaks for the service
	var emptySince time.Time // since when no process is seen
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
		select {
		case <-ctx.Done():
			return errors.Join(st.stopErr, cmp.Or(runningErr, ctx.Err()))
		case <-time.After(pause):
		}
	}
}

// terminateWithoutStop sends SIGTERM to the processes of a service whose own stop did not reach it.
func (sv *Supervisor) terminateWithoutStop(r ids.Resource, stopErr error) {
	list, err := sv.Processes(r)
	if err != nil || len(list) == 0 {
		return
	}
	sv.log.Warn("cannot run the stop action of a resource; sending SIGTERM to its processes",
		"code", reason.StopForced, "resource", r, "error", stopErr,
		"processes", DescribeProcs(list))
	signalAll(list, unix.SIGTERM)
}

// stopState is what is known so far in a stop.
type stopState struct {
	Stopping
	history   history
	stopErr   error // of its own stop
	leftovers leftoverState
	// lastSearch is when the service was last looked for outside of its containment.
	lastSearch time.Time
}

// confirmStopped asks a service's own program, once none of its processes is left, whether it has ended. more says that the
// answer may change. If it still runs, somebody has started it after its stop: it is found, and stopped again.
func (sv *Supervisor) confirmStopped(ctx context.Context, st *stopState) (ended, retry bool, err error) {
	answer, err := sv.queryStatus(ctx, st.Stopping)
	var notRun NotRunError
	switch {
	case answer == AnswerUnknown && (errors.As(st.stopErr, &notRun) || st.history.statusFailure.hasSameMessage(st.stopErr) && st.history.statusFailure.hasSameMessage(err)):
		answer = AnswerUnavailable // it lacks what it needs; or it failed like that before anything was begun, and never got any further
	case st.history.isDenialUnproven(answer, err, st.stopErr):
		return false, false, fmt.Errorf("the program reports that the service is not running, but it is failing and cannot be trusted: %w", err)
	case answer == AnswerDead:
		answer = AnswerStopped
	}
	// A service that somebody else started is not Up, but it runs outside of its containment anyway.
	unseen := st.history.reportedRunning && !st.history.Up && (answer == AnswerUnknown || answer == AnswerUnavailable && st.stopErr != nil)
	if answer == AnswerRunning && time.Since(st.lastSearch) > searchInterval && ctx.Err() == nil {
		st.lastSearch = time.Now()
		s := sv.searchOutside(ctx, st.Resource, st.Look)
		switch {
		case len(s.found) > 0:
			st.history, st.stopErr = sv.refreshHistory(st.Resource), st.Stop(ctx)
			st.leftovers = leftoverState{nextStatusAt: time.Now().Add(leftoverGrace)}
			return false, true, err
		case st.history.absenceProvesStopped(AnswerUnavailable, false) && sv.refuteRunningStatus(ctx, st.Look, st.history.SeenAlive && st.stopErr == nil, s) != nil:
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

// stopAfterKill is the last resort: the service's own stop once more. failed is what the first one returned. At the end of
// a lease it is more urgent to know that nothing runs than to clean up: if the service ran as processes, which are
// gone, and its status denies it, that stop is left out.
func (sv *Supervisor) stopAfterKill(ctx context.Context, s Stopping, firstErr error) error {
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

// gracePeriod returns a context that ends when the time that a service has for a graceful exit is over.
func (sv *Supervisor) gracePeriod(ctx context.Context, slowest time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := reserveKillTime(ctx, slowest)
	if sv.opt.ShortenGrace == nil {
		return ctx, cancel
	}
	short, end := sv.opt.ShortenGrace(ctx)
	return short, func() { end(); cancel() }
}

// reserveKillTime returns a context that ends earlier than ctx. The rest of the time is for killing what has not ended
// by itself.
func reserveKillTime(ctx context.Context, slowest time.Duration) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-killReserve(time.Until(end), slowest)))
}

// killReserve is how much of a stop's time is kept for killing what does not end by itself. That takes two signals, the
// service's own stop and its status once more: some four times what the slowest status took, whether the machine is
// busy or not. At the end of a lease a quarter is not enough for that, and whoever is late there has the machine reset.
func killReserve(left, slowest time.Duration) time.Duration {
	return max(min(maxKillReserve, left/4), min(shortKillReserve, left*3/4, 4*slowest))
}

// SearchPath is where programs look for programs.
const SearchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// noLogindSession keeps su(1) and runuser(1) from opening a session of systemd-logind, and so from moving what they run out
// of the resource's control group: pam_systemd reads it in their environment before they clear that (getenv_harder in
// its source). If logind does not know that class yet it refuses the session, and su goes on: the module is optional.
const noLogindSession = "XDG_SESSION_CLASS=none"

// Environment is what every program of a resource finds, before what its kind adds.
func Environment(node ids.Node, epoch ids.Epoch) []string {
	return []string{"PATH=" + SearchPath, "HOME=/", "SHELL=/bin/sh", "LC_ALL=C", "LANG=C", noLogindSession,
		"PICKET_NODE=" + string(node), fmt.Sprintf("PICKET_EPOCH=%d", epoch)}
}
