package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/resources"
)

// TestKillReserve checks that a short stop at the end of a lease reserves enough time for killing, and that an
// ordinary stop reserves at most a quarter of its time.
func TestKillReserve(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ left, slowest, want time.Duration }{
		{880 * ms, 10 * ms, 220 * ms},
		{880 * ms, 90 * ms, 360 * ms},   // a busy machine
		{440 * ms, 90 * ms, 330 * ms},   // the fast timing profiles
		{880 * ms, time.Hour, 660 * ms}, // the service always keeps a quarter of the time
		{8 * time.Second, 2 * time.Second, 2 * time.Second},
		{time.Minute, 2 * time.Second, 10 * time.Second},
	} {
		if got := killReserve(c.left, c.slowest); got != c.want {
			t.Errorf("killReserve(%v, %v) = %v, want %v", c.left, c.slowest, got, c.want)
		}
	}
}

// TestStopAfterKill checks that the second stop action is skipped only if little time is left, the service was
// seen running as processes, and its status reports it as stopped.
func TestStopAfterKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const db = "script:/etc/init.d/db"
		for _, c := range []struct {
			what  string
			was   history
			left  time.Duration
			says  Answer
			stops int
		}{
			{"the end of a lease", history{Up: true, SeenAlive: true}, shortKillReserve - time.Millisecond, AnswerStopped, 0},
			{"its status says nothing certain", history{Up: true, SeenAlive: true}, shortKillReserve - time.Millisecond, AnswerUnknown, 1},
			{"it may run elsewhere", history{Up: true}, shortKillReserve - time.Millisecond, AnswerStopped, 1},
			{"an ordinary stop", history{Up: true, SeenAlive: true}, time.Minute, AnswerStopped, 1},
		} {
			sv := newTestSupervisor(t, Options{Dir: t.TempDir(), Space: "last", NoCgroup: true})
			if err := sv.saveHistory(db, c.was); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), c.left)
			stops := 0
			err := sv.rerunStopAfterKill(ctx, Stopping{
				Resource: db,
				Stop:     func(context.Context) error { stops++; return nil },
				Ask:      func(context.Context) (Answer, error) { return c.says, nil },
			}, errors.New("stop timed out"))
			cancel()
			if err != nil || stops != c.stops {
				t.Errorf("%s: the stop action ran %d times, want %d (error: %v)", c.what, stops, c.stops, err)
			}
		}
	})
}

// TestHangingStatusLeavesTimeToStop checks that the stop action runs in time, before anything is killed, even
// if both status actions that precede it hang.
func TestHangingStatusLeavesTimeToStop(t *testing.T) {
	// No program can run in virtual time, so the status action hangs by waiting for an earlier one that never
	// exits.
	synctest.Test(t, func(t *testing.T) { stopWithHangingStatus(t, true) })
	if tier.Soak {
		stopWithHangingStatus(t, false)
	}
}

func stopWithHangingStatus(t *testing.T, blocked bool) {
	const db = "script:/etc/init.d/db"
	sv := newTestSupervisor(t, Options{Dir: t.TempDir(), Space: fmt.Sprintf("hanging-%d", os.Getpid()), NoCgroup: true})
	if err := sv.saveHistory(db, history{Up: true, SeenAlive: true}); err != nil {
		t.Fatal(err)
	}
	if blocked {
		slot, done := sv.semaphoreFor(Job{Resource: db})
		slot <- struct{}{}
		done()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
	defer cancel()
	var stops []error
	err := sv.StopService(ctx, Stopping{
		Resource: db,
		Stop: func(ctx context.Context) error {
			stops = append(stops, ctx.Err())
			return ctx.Err()
		},
		Ask: func(ctx context.Context) (Answer, error) {
			if len(stops) > 0 {
				return AnswerStopped, nil
			}
			<-ctx.Done()
			return AnswerUnknown, errors.New("status timed out")
		},
		Look: Job{Resource: db, Action: "status", Path: writeScript(t, "exec sleep 1000"), Args: []string{"status"}, Env: plainEnv},
	})
	if err != nil || len(stops) != 1 || stops[0] != nil {
		t.Errorf("the stop action was called with context errors %v, want one call before the deadline (error: %v)", stops, err)
	}
}

// TestKilledCallback checks that Options.Killed is called once for a service that needs SIGKILL, and not at all
// for one that exits on SIGTERM.
func TestKilledCallback(t *testing.T) {
	t.Parallel()
	for trap, want := range map[string]int{"-": 0, "''": 1} {
		const db = "script:/etc/init.d/db"
		calls := 0
		sv := newTestSupervisor(t, Options{Dir: t.TempDir(), Space: fmt.Sprintf("killed-%d-%d", os.Getpid(), want), NoCgroup: true,
			Killed: func(ids.Resource, string) { calls++ }})
		start := Job{Resource: db, Action: "start", Service: true, Path: writeScript(t, "trap "+trap+" TERM; sleep 1000 &"), Env: plainEnv}
		if _, err := sv.Run(t.Context(), start); err != nil {
			t.Fatal(err)
		}
		if err := sv.TerminateAll(t.Context(), db); err != nil || calls != want {
			t.Errorf("with trap %s, Killed was called %d times, want once only if SIGKILL was needed (error: %v)", trap, calls, err)
		}
	}
}

// TestDescriptorExhaustion checks that an unreadable process table is not mistaken for an empty one: a health
// check is inconclusive, and the service does not appear to have stopped.
func TestDescriptorExhaustion(t *testing.T) {
	const db = "script:/etc/init.d/db"
	sv := newTestSupervisor(t, Options{Dir: t.TempDir(), Space: fmt.Sprintf("short-%d", os.Getpid()), NoCgroup: true})
	start := Job{Resource: db, Action: "start", Service: true, Path: writeScript(t, "sleep 1000 &"), Env: plainEnv}
	if _, err := sv.Run(t.Context(), start); err != nil {
		t.Fatal(err)
	}
	sv.RecordStarted(db)
	const outside = "script:/etc/init.d/outside"
	me, _ := readProc(os.Getpid())
	sv.stateLocked(outside).history = &history{Up: true, Alike: []knownProc{me.toKnown()}}
	var was unix.Rlimit
	if err := errors.Join(unix.Getrlimit(unix.RLIMIT_NOFILE, &was), unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Max: was.Max})); err != nil {
		t.Fatal(err)
	}
	_, err := sv.Run(t.Context(), Job{Resource: db, Action: "status", Path: "/bin/true", Env: plainEnv})
	check := sv.ClassifyMonitorError(db, err)
	_, left := sv.Processes(db)
	alike := sv.liveSimilarProcs(outside)
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(check, resources.ErrNotAsked) || left == nil || len(alike) != 1 {
		t.Errorf("monitor error = %v, Processes error = %v, similar processes = %v; want ErrNotAsked, an error and 1 process", check, left, alike)
	}
	if err := sv.TerminateAll(t.Context(), db); err != nil {
		t.Error(err)
	}
}

// TestStatusMustDenyAServiceThatItReported checks that a successful stop action is not enough once the status
// action has reported the service as running. A service that someone else started runs outside picket's
// cgroups, so only its status can show that it has stopped.
func TestStatusMustDenyAServiceThatItReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			after   Answer
			stop    error
			stopped bool
		}{
			"denied":                  {AnswerStopped, nil, true},
			"no reply":                {AnswerUnknown, nil, false},
			"stop could not be run":   {AnswerUnknown, NotRunError{errors.New("not installed")}, false},
			"program cannot tell":     {AnswerUnavailable, errors.New("not configured"), false},
			"stopped and cannot tell": {AnswerUnavailable, nil, true},
		} {
			sv := newTestSupervisor(t, Options{Dir: t.TempDir(), Space: "reported", NoCgroup: true})
			// A real process would stall virtual time, so the Look job is made to wait for an occupied slot.
			slot, done := sv.semaphoreFor(Job{Resource: "script:/etc/init.d/db"})
			slot <- struct{}{}
			done()
			answer := AnswerRunning
			for attempt := range 2 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				err := sv.StopService(ctx, Stopping{
					Resource: "script:/etc/init.d/db",
					Stop:     func(context.Context) error { answer = c.after; return c.stop },
					Ask:      func(context.Context) (Answer, error) { return answer, errors.New("status") },
					Look:     Job{Resource: "script:/etc/init.d/db", Action: "status", Path: "/nonexistent", Args: []string{"status"}},
				})
				cancel()
				if (err == nil) != c.stopped {
					t.Errorf("%s, attempt %d: %v", name, attempt, err)
				}
			}
		}
	})
}
