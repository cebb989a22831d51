package driver

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// fakeWatchdog is a fake watchdog device, together with the loop that feeds it.
type fakeWatchdog struct {
	t    *testing.T
	loop *watchdogLoop
	now  atomic.Int64
	// onCall is called during each call to the device, with no lock held.
	onCall func(call string)

	mu            sync.Mutex
	calls         []string
	events        []core.Event
	holdErr       error
	feedErr       error
	staysOpen     bool // whether Relax leaves the device open
	relaxFailures int  // number of times Relax fails to open the armed device
	facts         *state.Watchdog
	why           string
	factsUnknown  bool
}

func newFakeWatchdog(t *testing.T, open bool) *fakeWatchdog {
	w := &fakeWatchdog{t: t, facts: &state.Watchdog{Device: "/dev/watchdog0", Timeout: 5 * time.Second}}
	w.now.Store(int64(time.Hour))
	clock := func() time.Duration { return time.Duration(w.now.Load()) }
	d := New(Options{Watchdog: w, Logger: slog.New(slog.DiscardHandler), Clock: clock, Wall: func() int64 { return 1 },
		Core: core.Options{Self: "a", Boot: boot, Session: 7, Now: clock(), WatchdogOpen: open}})
	d.machine = &fakeEnv{}
	w.loop = d.watchdog
	w.loop.post = func(e core.Event) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.events = append(w.events, e)
	}
	t.Cleanup(func() {
		d.stop()
		<-w.loop.done
	})
	return w
}

func (w *fakeWatchdog) recordCall(s string) {
	if w.onCall != nil {
		w.onCall(s)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = append(w.calls, s)
}

func (w *fakeWatchdog) Hold(set bool) error {
	w.recordCall(map[bool]string{true: "hold set", false: "hold"}[set])
	return w.holdErr
}

func (w *fakeWatchdog) Feed() error {
	w.recordCall("feed")
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.feedErr
}

func (w *fakeWatchdog) Relax() (bool, error) {
	w.recordCall("relax")
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.relaxFailures > 0 {
		w.relaxFailures--
		return false, errors.New("it cannot be opened")
	}
	return w.staysOpen, nil
}

func (w *fakeWatchdog) Facts() (*state.Watchdog, string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.facts, w.why, !w.factsUnknown
}

// sendAndWait sends an action, unless it is nil, and waits until the loop has executed all queued requests.
func (w *fakeWatchdog) sendAndWait(a core.Action) {
	w.t.Helper()
	if a != nil {
		w.loop.d.sendWatchdogAction(a)
	}
	done := make(chan struct{})
	w.loop.enqueue(func() { close(done) })
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		w.t.Fatal("the watchdog loop does not respond")
	}
}

func (w *fakeWatchdog) advanceClock() time.Duration {
	return time.Duration(w.now.Add(int64(time.Second)))
}

// drain returns the device calls and the events since the last drain.
func (w *fakeWatchdog) drain() ([]string, []core.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c, e := w.calls, w.events
	w.calls, w.events = nil, nil
	return c, e
}

func (w *fakeWatchdog) expectCalls(what string, calls ...string) []core.Event {
	w.t.Helper()
	c, e := w.drain()
	if !slices.Equal(c, calls) {
		w.t.Errorf("%s: the device received calls %q, want %q", what, c, calls)
	}
	return e
}

// TestWatchdogLoopLifecycle checks that the device is not fed before it is armed, is then fed once for each
// grant that is newer than the last feed, and is not fed after it has been disarmed.
func TestWatchdogLoopLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, false)
		go w.loop.run()
		w.sendAndWait(core.WatchdogFeed{Sent: w.advanceClock()})
		if ev := w.expectCalls("a grant before the hold"); len(ev) != 1 {
			t.Errorf("got events %v at startup, want the facts reported once", ev)
		}
		held := w.advanceClock()
		w.sendAndWait(core.WatchdogHold{})
		ev := w.expectCalls("the hold", "hold set")
		if r, ok := ev[0].(core.WatchdogReady); len(ev) != 1 || !ok || !r.OK || r.At != held || r.Facts == nil {
			t.Fatalf("got an unexpected reply to the hold: %+v", ev)
		}
		w.sendAndWait(core.WatchdogFeed{Sent: held})
		w.expectCalls("a renewal sent when it was opened, not after")
		sent := w.advanceClock()
		fed := w.advanceClock()
		w.sendAndWait(core.WatchdogFeed{Sent: sent})
		w.expectCalls("a newer grant", "feed")
		w.sendAndWait(core.WatchdogFeed{Sent: sent})
		w.sendAndWait(core.WatchdogFeed{Sent: fed})
		w.expectCalls("grants of renewals that were sent before the last feed")
		w.sendAndWait(core.WatchdogHold{})
		if r := w.expectCalls("a hold of what is held")[0].(core.WatchdogReady); !r.OK || r.At != held {
			t.Errorf("got reply %+v to a second hold, want success with the time of the first", r)
		}
		w.advanceClock()
		w.sendAndWait(core.WatchdogRelax{})
		w.expectCalls("at rest", "relax")
		w.sendAndWait(core.WatchdogFeed{Sent: w.advanceClock()})
		w.expectCalls("a grant after it was disarmed")
	})
}

// TestFeedTimeIsEndOfWrite checks that a slow feed is dated at its end. The grant of a renewal that was sent
// during the write is therefore not newer than the feed.
func TestFeedTimeIsEndOfWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, true)
		go w.loop.run()
		sent := w.advanceClock()
		var during time.Duration
		w.onCall = func(call string) {
			if call == "feed" && during == 0 {
				during = w.advanceClock()
				w.advanceClock()
			}
		}
		w.sendAndWait(core.WatchdogFeed{Sent: sent})
		w.sendAndWait(core.WatchdogFeed{Sent: during})
		w.expectCalls("a renewal sent during the write", "feed")
	})
}

// TestInheritedWatchdog checks that a device that an earlier process left open is fed without a WatchdogHold,
// but only for grants of renewals that were sent after this process started.
func TestInheritedWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, true)
		began := time.Duration(w.now.Load())
		go w.loop.run()
		w.sendAndWait(core.WatchdogFeed{Sent: began})
		w.expectCalls("a renewal of the process before")
		w.sendAndWait(core.WatchdogFeed{Sent: w.advanceClock()})
		w.expectCalls("a renewal of this process", "feed")
	})
}

// TestQueuedFeedsAreMerged checks that grants that arrive while the device hangs are merged into one request.
func TestQueuedFeedsAreMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, true)
		inside, end := make(chan struct{}, 1), make(chan struct{})
		w.onCall = func(call string) {
			if call == "feed" {
				select {
				case inside <- struct{}{}:
					<-end
				default:
				}
			}
		}
		go w.loop.run()
		w.loop.d.sendWatchdogAction(core.WatchdogFeed{Sent: w.advanceClock()})
		<-inside
		for range 1000 {
			w.loop.d.sendWatchdogAction(core.WatchdogFeed{Sent: w.advanceClock()}) // This must not block.
		}
		w.loop.mu.Lock()
		if n := len(w.loop.requests); n != 1 {
			t.Errorf("%d requests are queued for a hung device, want 1", n)
		}
		w.loop.mu.Unlock()
		close(end)
		w.sendAndWait(nil)
		w.expectCalls("grants that came during one write are no newer than it", "feed")
	})
}

// TestFreeFeeding checks that a device that cannot be disarmed is fed without grants, and that this stops once
// it is armed again.
func TestFreeFeeding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, false)
		w.staysOpen = true
		w.facts.Timeout = time.Second // The device is fed every 250 ms.
		var feeds atomic.Int64
		w.onCall = func(call string) {
			if call == "feed" {
				feeds.Add(1)
			}
		}
		go w.loop.run()
		w.sendAndWait(core.WatchdogHold{})
		w.sendAndWait(core.WatchdogRelax{})
		for until := time.Now().Add(20 * time.Second); feeds.Load() < 4; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(until) {
				t.Fatalf("the watchdog was fed %d times, want at least 4", feeds.Load())
			}
		}
		w.sendAndWait(core.WatchdogHold{})
		w.drain()
		n := feeds.Load()
		time.Sleep(600 * time.Millisecond)
		if now := feeds.Load(); now != n {
			t.Errorf("the held watchdog was fed %d times without a grant", now-n)
		}
	})
}

// TestHoldFails checks that a device that cannot be armed is disarmed if it protects nothing, and is left to
// expire if an earlier process left it armed.
func TestHoldFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, false)
		w.holdErr = errors.New("it took 60 s")
		go w.loop.run()
		w.sendAndWait(core.WatchdogHold{})
		ev := w.expectCalls("nothing was guarded", "hold set", "relax")
		if r := ev[len(ev)-2].(core.WatchdogReady); r.OK || r.Facts != nil || !strings.Contains(r.Err, "60 s") {
			t.Errorf("got an unexpected reply to the hold: %+v", r)
		}
		if again := ev[len(ev)-1].(core.WatchdogFacts); again.Facts == nil {
			t.Errorf("the core was not notified that the device still exists: %+v", again)
		}
		w.sendAndWait(core.WatchdogHold{Adopt: true})
		w.expectCalls("something may run under it", "hold")
		w.sendAndWait(core.WatchdogFeed{Sent: w.advanceClock()})
		w.expectCalls("nothing feeds what could not be held")
		w.holdErr = nil
		w.sendAndWait(core.WatchdogHold{Adopt: true})
		w.sendAndWait(core.WatchdogFeed{Sent: w.advanceClock()})
		w.expectCalls("and then it can be", "hold", "feed")
	})
}

// TestFailedWriteCountsAsFeed checks that a failed write counts as a feed, since its effect is unknown, and
// that the device's facts are then read again.
func TestFailedWriteCountsAsFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, true)
		go w.loop.run()
		w.sendAndWait(nil)
		w.drain()
		w.feedErr = errors.New("EIO")
		sent, later := w.advanceClock(), w.advanceClock()
		w.onCall = func(string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.facts, w.why = nil, "it cannot be fed"
		}
		w.sendAndWait(core.WatchdogFeed{Sent: sent})
		w.sendAndWait(core.WatchdogFeed{Sent: later})
		ev := w.expectCalls("a failed write", "feed")
		if f, ok := ev[0].(core.WatchdogFacts); !ok || len(ev) != 1 || f.Facts != nil || f.Err == "" {
			t.Errorf("told: %+v", ev)
		}
	})
}

// TestFactsAreReportedOnChange checks that the device's facts are reported only when they change, and not
// before they are known.
func TestFactsAreReportedOnChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, false)
		w.factsUnknown = true
		go w.loop.run()
		w.sendAndWait(nil)
		if ev := w.expectCalls("before the first look"); len(ev) != 0 {
			t.Errorf("told: %+v", ev)
		}
		set := func(f *state.Watchdog) {
			w.mu.Lock()
			w.factsUnknown, w.facts = false, f
			w.mu.Unlock()
			w.loop.d.LookAtWatchdog()
			w.sendAndWait(nil)
		}
		set(&state.Watchdog{Timeout: time.Second})
		set(&state.Watchdog{Timeout: time.Second})
		set(&state.Watchdog{Timeout: 2 * time.Second})
		if ev := w.expectCalls("changes"); len(ev) != 2 {
			t.Errorf("told: %+v", ev)
		}
	})
}

// TestRelaxWatchdog checks that RelaxWatchdog repeats the core's last WatchdogRelax, unless the core has since
// asked for the watchdog to be armed.
func TestRelaxWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, false)
		go w.loop.run()
		w.sendAndWait(core.WatchdogRelax{})
		w.loop.d.RelaxWatchdog()
		w.sendAndWait(nil)
		w.expectCalls("nothing was asked since", "relax", "relax")
		w.sendAndWait(core.WatchdogHold{})
		w.loop.d.RelaxWatchdog()
		w.sendAndWait(nil)
		w.expectCalls("it is held", "hold set")
		w = newFakeWatchdog(t, false)
		w.holdErr = errors.New("busy")
		w.loop.d.sendWatchdogAction(core.WatchdogRelax{})
		w.loop.d.RelaxWatchdog()
		w.loop.d.sendWatchdogAction(core.WatchdogHold{Adopt: true})
		go w.loop.run()
		w.sendAndWait(nil)
		w.expectCalls("asked for by the time its turn came", "relax", "hold")
	})
}

// TestRelaxUntilDisarmed checks that a watchdog that an earlier process left armed, and that cannot be opened
// for a while, is disarmed as soon as possible.
func TestRelaxUntilDisarmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, false)
		w.relaxFailures = 2
		go w.loop.run()
		w.sendAndWait(core.WatchdogRelax{})
		var calls []string
		for len(calls) < 3 {
			time.Sleep(10 * time.Millisecond)
			c, _ := w.drain()
			calls = append(calls, c...)
		}
		time.Sleep(2 * disarmRetryDelay) // The device is disarmed, so no more calls may follow.
		c, _ := w.drain()
		if calls = append(calls, c...); !slices.Equal(calls, []string{"relax", "relax", "relax"}) {
			t.Errorf("the device received calls %q, want three relax calls", calls)
		}
	})
}

// TestHungWatchdogDoesNotBlockStop checks that Stop returns after watchdogStopTimeout if the device hangs.
func TestHungWatchdogDoesNotBlockStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, true)
		inside, end := make(chan struct{}, 1), make(chan struct{})
		w.onCall = func(string) { inside <- struct{}{}; <-end }
		go w.loop.run()
		w.loop.d.started.Store(true)
		w.loop.d.sendWatchdogAction(core.WatchdogFeed{Sent: w.advanceClock()})
		<-inside
		began := time.Now()
		w.loop.d.Stop()
		if took := time.Since(began); took < watchdogStopTimeout {
			t.Errorf("Stop returned after %v, want it to wait for watchdogStopTimeout", took)
		}
		close(end)
	})
}

// TestCleanExitWaitsForDisarm checks that a clean exit waits until the watchdog is disarmed, and that an
// unclean exit does not.
func TestCleanExitWaitsForDisarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, true)
		m := w.loop.d.machine.(*fakeEnv)
		end := make(chan struct{})
		w.onCall = func(call string) {
			if call == "relax" {
				<-end
				m.recordCall("disarmed")
			}
		}
		go w.loop.run()
		w.loop.d.sendWatchdogAction(core.WatchdogRelax{})
		w.loop.d.exit(true)
		time.Sleep(50 * time.Millisecond)
		if n := m.recordedCalls(); len(n) != 0 {
			t.Errorf("the process exited before the watchdog was disarmed: %q", n)
		}
		close(end)
		w.loop.d.wg.Wait()
		if n := m.recordedCalls(); !slices.Equal(n, []string{"disarmed", "exit clean=true"}) {
			t.Errorf("got calls %q, want the watchdog disarmed and then a clean exit", n)
		}
		w.loop.d.exit(false)
		if n := m.recordedCalls(); len(n) != 3 || n[2] != "exit clean=false" {
			t.Errorf("got calls %q, want an unclean exit without waiting", n)
		}
	})
}

// TestNoWatchdog checks that, without a watchdog, a WatchdogHold is answered and no call blocks.
func TestNoWatchdog(t *testing.T) {
	w := newFakeEnv(t)
	w.d.sendWatchdogAction(core.WatchdogHold{})
	w.d.sendWatchdogAction(core.WatchdogFeed{})
	w.d.sendWatchdogAction(core.WatchdogRelax{})
	w.d.LookAtWatchdog()
	w.d.wg.Wait()
	if len(w.d.queue) != 1 {
		t.Errorf("%d events are queued, want 1", len(w.d.queue))
	}
}

// TestReadClocks checks that readClocks discards pairs of readings that are too far apart.
func TestReadClocks(t *testing.T) {
	now := time.Duration(0)
	reads := 0
	d := New(Options{Logger: slog.New(slog.DiscardHandler),
		Clock: func() time.Duration { return now },
		Raw: func() time.Duration {
			if reads++; reads < 3 {
				now += time.Second // The process was paused.
			}
			return now - time.Hour
		}, Core: core.Options{Self: "a", Boot: boot}})
	if at := d.readClocks(); at != 2*time.Second || reads != 3 {
		t.Errorf("readClocks = %v after %d reads, want 2s after 3", at, reads)
	}
}

// TestDrillWatchdog checks that a drill has exclusive use of the device, that the device is not armed for a
// start in the meantime, and that it is disarmed afterward. A drill must be refused while the watchdog protects
// resources.
func TestDrillWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeWatchdog(t, false)
		go w.loop.run()
		w.sendAndWait(nil)
		in, out := make(chan struct{}), make(chan struct{})
		ended := make(chan error, 1)
		go func() {
			ended <- w.loop.d.Drill(func() error {
				close(in)
				<-out
				return errors.New("still here")
			})
		}()
		<-in
		w.loop.d.sendWatchdogAction(core.WatchdogHold{})
		w.expectCalls("in the drill")
		close(out)
		if err := <-ended; err == nil || err.Error() != "still here" {
			t.Error(err)
		}
		w.sendAndWait(nil)
		w.expectCalls("after it", "relax", "hold set")
		if err := w.loop.d.Drill(func() error { t.Error("drilled"); return nil }); err == nil || !strings.Contains(err.Error(), "protecting resources") {
			t.Error(err)
		}
		w.expectCalls("guarded")
	})
}
