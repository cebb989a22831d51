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

// service is one whose answers a test sets. Real ones are cloned in integration/e2e.
type service struct {
	runs          bool
	start, check  error
	stop          error
	hangs         bool
	starts, stops int
}

func (s *service) Start(context.Context, ids.Epoch, bool) error {
	s.starts++
	s.runs = s.start == nil
	return s.start
}

func (s *service) Stop(context.Context) error {
	s.stops++
	s.runs = s.stop != nil
	return s.stop
}

func (s *service) Monitor(ctx context.Context) error {
	if s.hangs {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.check
}

func (s *service) Describe() string { return "service" }

type bed struct {
	*testing.T
	service
	clone *Clone
	view  resources.View
	woken chan struct{}
}

func play(t *testing.T, story func(*bed)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bed{T: t, woken: make(chan struct{}, 100)}
		b.view.Config = state.ResourceConfig{Monitor: time.Second, StartTimeout: time.Minute, StopTimeout: time.Minute}
		b.clone = New(&b.service, func(context.Context) (bool, error) { return b.runs, nil }, func() { b.woken <- struct{}{} })
		story(b)
	})
}

func (b *bed) tend(want state.CopyState, starts, stops int) {
	b.Helper()
	if c := b.clone.Tend(b.Context(), b.view); c.Is != want || b.starts != starts || b.stops != stops {
		b.Fatalf("%+v after %d starts and %d stops, want %s after %d and %d", c, b.starts, b.stops, want, starts, stops)
	}
}

// pause is how long it takes until the clone asks to be tended.
func (b *bed) pause() time.Duration {
	from := time.Now()
	<-b.woken
	return time.Since(from)
}

func TestPauseGrowsAndBeginsAnew(t *testing.T) {
	play(t, func(b *bed) {
		b.start = errors.New("broken")
		var seconds []float64
		for i := range 9 {
			b.tend(state.CopyFailed, i+1, i)
			b.tend(state.CopyFailed, i+1, i) // too early
			seconds = append(seconds, b.pause().Seconds())
		}
		if want := []float64{0.5, 1, 2, 4, 8, 16, 32, 60, 60}; !slices.Equal(seconds, want) {
			b.Errorf("pauses of %v s, want %v", seconds, want)
		}
		b.start, b.check = nil, errors.New("gone")
		for i, c := range []struct{ well, pause time.Duration }{{calm - 1, lastPause}, {calm, firstPause}} {
			b.tend(state.CopyReady, 10+i, 9+i)
			time.Sleep(c.well)
			b.tend(state.CopyFailed, 10+i, 9+i)
			if p := b.pause(); p != c.pause {
				b.Errorf("well for %v, then a pause of %v", c.well, p)
			}
		}
	})
}

func TestDoubts(t *testing.T) {
	play(t, func(b *bed) {
		b.tend(state.CopyReady, 1, 0)
		unsure := fmt.Errorf("late: %w", resources.ErrUnsure)
		for _, b.check = range []error{unsure, unsure, nil, unsure, resources.ErrNotAsked, resources.ErrNotAsked, unsure} {
			b.tend(state.CopyReady, 1, 0)
		}
		b.hangs = true
		b.tend(state.CopyFailed, 1, 0)
	})
}

func TestNoStartBesideWhatDoesNotStop(t *testing.T) {
	play(t, func(b *bed) {
		b.check, b.stop = errors.New("deaf"), errors.New("it hangs")
		b.tend(state.CopyReady, 1, 0)
		b.tend(state.CopyFailed, 1, 0)
		b.pause()
		b.tend(state.CopyFailed, 1, 1)
		b.pause()
		b.stop = nil
		b.tend(state.CopyReady, 2, 2)
	})
}

func TestPassiveAndOrder(t *testing.T) {
	play(t, func(b *bed) {
		b.view.Passive, b.view.Awaits = true, "systemd:first.service"
		b.tend(state.CopyStopped, 0, 0)
		b.view.Passive = false
		b.tend(state.CopyBusy, 0, 0)
		b.view.Passive, b.runs = true, true
		b.tend(state.CopyReady, 0, 0)
		b.view.Passive = false // what runs waits for nothing
		b.tend(state.CopyReady, 1, 0)
	})
}
