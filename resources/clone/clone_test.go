package clone

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// fakeService is a resource whose results the test controls. The tests in integration/e2e clone real services.
type fakeService struct {
	running              bool
	startErr, monitorErr error
	stopErr              error
	hangs                bool
	starts, stops        int
}

func (s *fakeService) Start(context.Context, ids.Epoch, bool) error {
	s.starts++
	s.running = s.startErr == nil
	return s.startErr
}

func (s *fakeService) Stop(context.Context) error {
	s.stops++
	s.running = s.stopErr != nil
	return s.stopErr
}

func (s *fakeService) Monitor(ctx context.Context) error {
	if s.hangs {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.monitorErr
}

func (s *fakeService) Describe() string { return "service" }

type fixture struct {
	*testing.T
	fakeService
	clone *Clone
	view  resources.View
	woken chan struct{}
}

func runWithFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		b := &fixture{T: t, woken: make(chan struct{}, 100)}
		b.view.Config = state.ResourceConfig{Monitor: time.Second, StartTimeout: time.Minute, StopTimeout: time.Minute}
		b.clone = New(&b.fakeService, func(context.Context) (bool, error) { return b.running, nil }, func() { b.woken <- struct{}{} })
		test(b)
	})
}

// expectTend calls Tend, and checks the resulting state and the total numbers of starts and stops.
func (b *fixture) expectTend(want state.CopyState, starts, stops int) {
	b.Helper()
	if c := b.clone.Tend(b.Context(), b.view); c.Is != want || b.starts != starts || b.stops != stops {
		b.Fatalf("%+v after %d starts and %d stops, want %s after %d and %d", c, b.starts, b.stops, want, starts, stops)
	}
}

// waitForWake waits until the clone asks for a call of Tend, and returns how long that took.
func (b *fixture) waitForWake() time.Duration {
	from := time.Now()
	<-b.woken
	return time.Since(from)
}

// TestRestartBackoff checks that the restart delay doubles up to its limit, and is reset after a long healthy
// period.
func TestRestartBackoff(t *testing.T) {
	runWithFixture(t, func(b *fixture) {
		b.startErr = errors.New("broken")
		var seconds []float64
		for i := range 9 {
			b.expectTend(state.CopyFailed, i+1, i)
			b.expectTend(state.CopyFailed, i+1, i) // The restart is not due yet.
			seconds = append(seconds, b.waitForWake().Seconds())
		}
		if want := []float64{0.5, 1, 2, 4, 8, 16, 32, 60, 60}; !slices.Equal(seconds, want) {
			b.Errorf("pauses of %v s, want %v", seconds, want)
		}
		b.startErr, b.monitorErr = nil, errors.New("gone")
		for i, c := range []struct{ well, pause time.Duration }{{backoffResetAfter - 1, maxRestartDelay}, {backoffResetAfter, minRestartDelay}} {
			b.expectTend(state.CopyReady, 10+i, 9+i)
			time.Sleep(c.well)
			b.expectTend(state.CopyFailed, 10+i, 9+i)
			if p := b.waitForWake(); p != c.pause {
				b.Errorf("after being healthy for %v, the clone got the wrong restart delay %v", c.well, p)
			}
		}
	})
}

// TestUnsureChecks checks that only the third consecutive inconclusive check is a failure, and that ErrNotAsked
// does not count.
func TestUnsureChecks(t *testing.T) {
	runWithFixture(t, func(b *fixture) {
		b.expectTend(state.CopyReady, 1, 0)
		unsure := fmt.Errorf("late: %w", resources.ErrUnsure)
		for _, b.monitorErr = range []error{unsure, unsure, nil, unsure, resources.ErrNotAsked, resources.ErrNotAsked, unsure} {
			b.expectTend(state.CopyReady, 1, 0)
		}
		b.hangs = true
		b.expectTend(state.CopyFailed, 1, 0)
	})
}

// TestNoRestartUntilStopSucceeds checks that a failed service is not started again while it cannot be stopped.
func TestNoRestartUntilStopSucceeds(t *testing.T) {
	runWithFixture(t, func(b *fixture) {
		b.monitorErr, b.stopErr = errors.New("deaf"), errors.New("it hangs")
		b.expectTend(state.CopyReady, 1, 0)
		b.expectTend(state.CopyFailed, 1, 0)
		b.waitForWake()
		b.expectTend(state.CopyFailed, 1, 1)
		b.waitForWake()
		b.stopErr = nil
		b.expectTend(state.CopyReady, 2, 2)
	})
}

// TestPassiveModeAndStartOrder checks that a clone is not started in passive mode or before a clone that it
// awaits.
func TestPassiveModeAndStartOrder(t *testing.T) {
	runWithFixture(t, func(b *fixture) {
		b.view.Passive, b.view.Awaits = true, "systemd:first.service"
		b.expectTend(state.CopyStopped, 0, 0)
		b.view.Passive = false
		b.expectTend(state.CopyBusy, 0, 0)
		b.view.Passive, b.running = true, true
		b.expectTend(state.CopyReady, 0, 0)
		b.view.Passive = false // A running service is adopted without waiting for other clones.
		b.expectTend(state.CopyReady, 1, 0)
	})
}

// TestMaintenanceInterruptsRestart checks that a failed clone is not started if maintenance mode begins during its stop.
func TestMaintenanceInterruptsRestart(t *testing.T) {
	runWithFixture(t, func(b *fixture) {
		b.clone.IsPassive = func() bool { return b.stops > 0 }
		b.monitorErr = errors.New("gone")
		b.expectTend(state.CopyReady, 1, 0)
		b.expectTend(state.CopyFailed, 1, 0)
		b.waitForWake()
		b.expectTend(state.CopyStopped, 1, 1)
		b.clone.IsPassive = func() bool { return false }
		b.expectTend(state.CopyReady, 2, 1)
	})
}
