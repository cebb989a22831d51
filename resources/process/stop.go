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

// NotAsked is the error of a stop that did not reach the service: its program is gone, may not be run, or cannot be
// read.
type NotAsked struct{ Err error }

func (e NotAsked) Error() string { return e.Err.Error() }

func (e NotAsked) Unwrap() error { return e.Err }

const (
	// killTime is the part of a stop's time that is kept for killing what does not end, a quarter of it at most.
	killTime = 10 * time.Second
	// brief is how much more than a quarter may be kept of a time that is too short (killReserve).
	brief = time.Second
	// maxPause is the longest pause between two looks at a service that ends.
	maxPause = 500 * time.Millisecond
	// searchPause is the pause between two looks for a service outside of its containment.
	searchPause = 3 * time.Second
	// keeperGrace is how long a keeper counts as a sign of life once nothing else is seen of the service.
	keeperGrace = 500 * time.Millisecond
)

// TakeDown stops a service and returns nil only when it has ended. None of its processes may be left, wherever somebody
// has started it again, and its own program must say that it does not run, unless the kernel's silence is enough
// (history.kernelProves). The service has its whole time for that, and that time again while it writes (advance.go).
// Processes that nobody ends are asked to (leftovers.go). Only when the time is nearly over they get SIGTERM and
// SIGKILL, and the service's own stop is run once more to clean up.
func (h *Supervisor) TakeDown(ctx context.Context, s Stopping) error {
	failed, mistaken := h.find(ctx, s)
	if mistaken != nil {
		s.Stop = func(context.Context) error { return NotAsked{mistaken} }
	}
	if !h.lives(s.Resource).SeenAlive {
		s.Ask = rememberRunning(s.Ask)
	}
	by, cancel := h.gracePeriod(ctx, h.slowest(s.Resource))
	defer cancel()
	m := h.writes(s.Resource)
	defer m.Close()
	err := h.stopAndWait(by, s, failed, m)
	if err == nil {
		h.ended(s.Resource, history{})
		return nil
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return err // the daemon ends, and not the service
	}
	if more := h.advancing(ctx, by, s.Resource, m, err); more != nil {
		return more
	}
	h.log.Warn("the stop action of a resource failed; terminating its processes",
		"code", reason.StopForced, "resource", s.Resource, "error", err)
	ctx, cancel = sooner(ctx) // a program that is cut off then takes a moment more
	defer cancel()
	if cerr := h.Clear(ctx, s.Resource); cerr != nil {
		return errors.Join(err, cerr)
	}
	if list := h.others(s.Resource); len(list) > 0 {
		return fmt.Errorf("%s may still be running and appears to be an instance that picket did not start, "+
			"so picket does not terminate it: %w", Name(list), err)
	}
	if err := h.stopAgain(ctx, s, err); err != nil {
		return err
	}
	h.ended(s.Resource, history{})
	return nil
}

// find looks for a service that somebody else may have started, before its own stop removes what shows where it is.
// failed says that the service has failed: its own program says that it does not run, and main processes of it have
// ended. mistaken names a process that its own stop would end instead.
func (h *Supervisor) find(ctx context.Context, s Stopping) (failed bool, mistaken error) {
	p := h.history(s.Resource)
	hangs := p.refused && h.StatusTimeout(s.Resource, minStatusTime) == firstStatusTime+h.opt.ExtraStatusTime // nothing of it has ever answered
	if known, same := p.pidFilesAgree(); hangs || p.allAlive() && known && same {
		return false, nil
	}
	each := h.timeBeforeStop(s.Resource, timeLeft(ctx, math.MaxInt64))
	asking, cancel := context.WithTimeout(ctx, each)
	defer cancel()
	says, _ := h.ask(asking, s)
	if says == Runs || says == Unsure && p.Up {
		searching, cancel := context.WithTimeout(ctx, each)
		defer cancel()
		if x := h.search(searching, s.Resource, s.Look); len(x.found) == 0 {
			mistaken = h.wrongProcess(s.Resource, s.Look, x.saw)
		}
	}
	if says == Runs {
		h.noteReported(s.Resource)
	}
	return (says == Gone || says == Dead) && !p.allAlive(), mistaken
}

// rememberRunning is for a service of which the kernel knows nothing. Once its program has said after a stop that it
// runs, an answer that is late does not take that back.
func rememberRunning(ask func(context.Context) (Answer, error)) func(context.Context) (Answer, error) {
	var runs error
	return func(ctx context.Context) (Answer, error) {
		says, err := ask(ctx)
		switch {
		case says == Runs:
			runs = err
		case says == Unsure && runs != nil:
			return Runs, runs
		default:
			runs = nil
		}
		return says, err
	}
}

// ask asks a service's own program, for as long as that may take.
func (h *Supervisor) ask(ctx context.Context, s Stopping) (Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, h.StatusTimeout(s.Resource, minStatusTime))
	defer cancel()
	return s.Ask(ctx)
}

// stopAndWait runs a service's own stop and waits, without killing anything, until the service has ended. The error
// says what shows that it runs when the time is over, or when waiting cannot tell more.
func (h *Supervisor) stopAndWait(ctx context.Context, s Stopping, failed bool, m *meter.Meter) error {
	v := &stopState{Stopping: s, was: h.lives(s.Resource), stop: s.Stop(ctx)}
	v.left = leftovers{failed: failed, next: time.Now().Add(leftAloneFor)}
	if failed {
		v.left.next = time.Now().Add(keeperGrace)
	}
	var unheard NotAsked
	if errors.As(v.stop, &unheard) || errors.Is(v.stop, errNotBegun) {
		h.terminate(s.Resource, v.stop)
	}
	var why error       // what speaks for the service
	var empty time.Time // since when no process is seen
	for pause := look; ; pause = min(2*pause, maxPause) {
		found, err := h.look(s.Resource, service)
		if err != nil {
			return errors.Join(v.stop, err)
		}
		if left := append(found.procs, h.others(s.Resource)...); len(left) > 0 {
			empty, why = time.Time{}, fmt.Errorf("the service did not stop in time: %s", Name(left))
			h.terminateLeft(ctx, v, found.procs, m.IsProgressing())
		} else if empty.IsZero() {
			empty = time.Now()
		}
		if !empty.IsZero() && (!found.keeperLives || time.Since(empty) > keeperGrace) {
			var ended, more bool
			if ended, more, why = h.checkEnded(ctx, v); ended {
				return nil
			}
			if !more {
				return errors.Join(v.stop, why)
			}
		}
		select {
		case <-ctx.Done():
			return errors.Join(v.stop, cmp.Or(why, ctx.Err()))
		case <-time.After(pause):
		}
	}
}

// terminate sends SIGTERM to the processes of a service whose own stop did not reach it.
func (h *Supervisor) terminate(r ids.Resource, why error) {
	list, err := h.Left(r)
	if err != nil || len(list) == 0 {
		return
	}
	h.log.Warn("cannot run the stop action of a resource; sending SIGTERM to its processes",
		"code", reason.StopForced, "resource", r, "error", why,
		"processes", Name(list))
	signalAll(list, unix.SIGTERM)
}

// stopState is what is known so far in a stop.
type stopState struct {
	Stopping
	was  history
	stop error // of its own stop
	left leftovers
	// sought is when the service was last looked for outside of its containment.
	sought time.Time
}

// checkEnded asks a service's own program, once none of its processes is left, whether it has ended. more says that the
// answer may change. If it still runs, somebody has started it after its stop: it is found, and stopped again.
func (h *Supervisor) checkEnded(ctx context.Context, v *stopState) (ended, more bool, err error) {
	says, err := h.ask(ctx, v.Stopping)
	var unheard NotAsked
	switch {
	case says == Unsure && (errors.As(v.stop, &unheard) || v.was.before.same(v.stop) && v.was.before.same(err)):
		says = NoAnswer // it lacks what it needs; or it failed like that before anything was begun, and never got any further
	case v.was.denialUnproven(says, err, v.stop):
		return false, false, fmt.Errorf("the program reports that the service is not running, but it is failing and cannot be trusted: %w", err)
	case says == Dead:
		says = Gone
	}
	// A service that somebody else started is not Up, but it runs outside of its containment anyway.
	unseen := v.was.reported && !v.was.Up && (says == Unsure || says == NoAnswer && v.stop != nil)
	if says == Runs && time.Since(v.sought) > searchPause && ctx.Err() == nil {
		v.sought = time.Now()
		s := h.search(ctx, v.Resource, v.Look)
		switch {
		case len(s.found) > 0:
			v.was, v.stop = h.lives(v.Resource), v.Stop(ctx)
			v.left = leftovers{next: time.Now().Add(leftAloneFor)}
			return false, true, err
		case v.was.kernelProves(NoAnswer, false) && h.untrue(ctx, v.Look, v.was.SeenAlive && v.stop == nil, s) != nil:
			says = NoAnswer
		}
	}
	if unseen || !v.was.kernelProves(says, v.stop == nil) {
		return false, says != NoAnswer, cmp.Or(err, errors.New("the service does not report that it has stopped"))
	}
	switch {
	case says != Gone:
		h.log.Warn("the status action gave no answer, but no process of the resource remains, so it counts as stopped",
			"code", reason.StopInferred,
			"resource", v.Resource, "error", err)
	case v.stop != nil:
		h.log.Warn("the stop action of a resource failed, but its status action reports that it is not running",
			"code", reason.StopInferred, "resource", v.Resource,
			"error", v.stop)
	}
	return true, false, nil
}

// stopAgain is the last resort: the service's own stop once more. failed is what the first one returned. At the end of
// a lease it is more urgent to know that nothing runs than to clean up: if the service ran as processes, which are
// gone, and its status denies it, that stop is left out.
func (h *Supervisor) stopAgain(ctx context.Context, s Stopping, failed error) error {
	v := &stopState{Stopping: s, was: h.lives(s.Resource), stop: failed}
	if v.was.SeenAlive && timeLeft(ctx, brief) < brief {
		if ended, _, _ := h.checkEnded(ctx, v); ended {
			return nil
		}
	}
	v.stop = s.Stop(ctx)
	if err := h.Clear(ctx, s.Resource); err != nil {
		return errors.Join(failed, err)
	}
	if ended, _, err := h.checkEnded(ctx, v); !ended {
		return fmt.Errorf("%w; after the service's processes were terminated: %w", failed, errors.Join(v.stop, err))
	}
	return nil
}

// gracePeriod returns a context that ends when the time that a service has for a graceful exit is over.
func (h *Supervisor) gracePeriod(ctx context.Context, slowest time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := reserveKillTime(ctx, slowest)
	if h.opt.ShortenGrace == nil {
		return ctx, cancel
	}
	short, end := h.opt.ShortenGrace(ctx)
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
	return max(min(killTime, left/4), min(brief, left*3/4, 4*slowest))
}

// Path is where programs look for programs.
const Path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// noSession keeps su(1) and runuser(1) from opening a session of systemd-logind, and so from moving what they run out
// of the resource's control group: pam_systemd reads it in their environment before they clear that (getenv_harder in
// its source). If logind does not know that class yet it refuses the session, and su goes on: the module is optional.
const noSession = "XDG_SESSION_CLASS=none"

// Environment is what every program of a resource finds, before what its kind adds.
func Environment(node ids.Node, epoch ids.Epoch) []string {
	return []string{"PATH=" + Path, "HOME=/", "SHELL=/bin/sh", "LC_ALL=C", "LANG=C", noSession,
		"PICKET_NODE=" + string(node), fmt.Sprintf("PICKET_EPOCH=%d", epoch)}
}
