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

// dog is a watchdog device and the loop that feeds it.
type dog struct {
	t   *testing.T
	g   *feeding
	now atomic.Int64
	// during is called in each call of the device, with nothing locked.
	during func(call string)

	mu      sync.Mutex
	calls   []string
	events  []core.Event
	holdErr error
	feedErr error
	stays   bool // Relax leaves it open
	shut    int  // so many times Relax finds it armed and cannot open it
	facts   *state.Watchdog
	why     string
	blind   bool
}

func newDogLoop(t *testing.T, open bool) *dog {
	w := &dog{t: t, facts: &state.Watchdog{Device: "/dev/watchdog0", Timeout: 5 * time.Second}}
	w.now.Store(int64(time.Hour))
	clock := func() time.Duration { return time.Duration(w.now.Load()) }
	d := New(Options{Watchdog: w, Logger: slog.New(slog.DiscardHandler), Clock: clock, Wall: func() int64 { return 1 },
		Core: core.Options{Self: "a", Boot: boot, Session: 7, Now: clock(), WatchdogOpen: open}})
	d.machine = &world{}
	w.g = d.feed
	w.g.tell = func(e core.Event) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.events = append(w.events, e)
	}
	t.Cleanup(func() {
		d.stop()
		<-w.g.done
	})
	return w
}

func (w *dog) call(s string) {
	if w.during != nil {
		w.during(s)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = append(w.calls, s)
}

func (w *dog) Hold(set bool) error {
	w.call(map[bool]string{true: "hold set", false: "hold"}[set])
	return w.holdErr
}

func (w *dog) Feed() error {
	w.call("feed")
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.feedErr
}

func (w *dog) Relax() (bool, error) {
	w.call("relax")
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shut > 0 {
		w.shut--
		return false, errors.New("it cannot be opened")
	}
	return w.stays, nil
}

func (w *dog) Facts() (*state.Watchdog, string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.facts, w.why, !w.blind
}

// do gives an order and waits until the loop has carried out everything.
func (w *dog) do(a core.Action) {
	w.t.Helper()
	if a != nil {
		w.g.d.watchdog(a)
	}
	done := make(chan struct{})
	w.g.put(func() { close(done) })
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		w.t.Fatal("the feeding loop does not answer")
	}
}

func (w *dog) tick() time.Duration { return time.Duration(w.now.Add(int64(time.Second))) }

// take returns what was called and told since the last take.
func (w *dog) take() ([]string, []core.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c, e := w.calls, w.events
	w.calls, w.events = nil, nil
	return c, e
}

func (w *dog) want(what string, calls ...string) []core.Event {
	w.t.Helper()
	c, e := w.take()
	if !slices.Equal(c, calls) {
		w.t.Errorf("%s: the device saw %q, want %q", what, c, calls)
	}
	return e
}

// TestFeeding is a life of the loop: nothing is fed before it is held, then for newer grants only and once for
// each, until it is relaxed.
func TestFeeding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, false)
		go w.g.run()
		w.do(core.WatchdogFeed{Sent: w.tick()})
		if ev := w.want("a grant before the hold"); len(ev) != 1 {
			t.Errorf("at the start the facts are told once: %v", ev)
		}
		held := w.tick()
		w.do(core.WatchdogHold{})
		ev := w.want("the hold", "hold set")
		if r, ok := ev[0].(core.WatchdogReady); len(ev) != 1 || !ok || !r.OK || r.At != held || r.Facts == nil {
			t.Fatalf("the answer: %+v", ev)
		}
		w.do(core.WatchdogFeed{Sent: held})
		w.want("a renewal sent when it was opened, not after")
		sent := w.tick()
		fed := w.tick()
		w.do(core.WatchdogFeed{Sent: sent})
		w.want("a newer grant", "feed")
		w.do(core.WatchdogFeed{Sent: sent})
		w.do(core.WatchdogFeed{Sent: fed})
		w.want("grants of renewals that were sent before the last feed")
		w.do(core.WatchdogHold{})
		if r := w.want("a hold of what is held")[0].(core.WatchdogReady); !r.OK || r.At != held {
			t.Errorf("the answer to a second hold: %+v", r)
		}
		w.tick()
		w.do(core.WatchdogRelax{})
		w.want("at rest", "relax")
		w.do(core.WatchdogFeed{Sent: w.tick()})
		w.want("a grant after it was disarmed")
	})
}

// TestFeedingIsAsLateAsItsWrite: a write that takes long ends when it ends. The grant of a renewal that was sent
// while it was under way is no newer than it.
func TestFeedingIsAsLateAsItsWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, true)
		go w.g.run()
		sent := w.tick()
		var during time.Duration
		w.during = func(call string) {
			if call == "feed" && during == 0 {
				during = w.tick()
				w.tick()
			}
		}
		w.do(core.WatchdogFeed{Sent: sent})
		w.do(core.WatchdogFeed{Sent: during})
		w.want("a renewal sent during the write", "feed")
	})
}

// TestInherited: a device that an earlier process left open is fed for grants of renewals sent after this process
// began, without any hold.
func TestInherited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, true)
		began := time.Duration(w.now.Load())
		go w.g.run()
		w.do(core.WatchdogFeed{Sent: began})
		w.want("a renewal of the process before")
		w.do(core.WatchdogFeed{Sent: w.tick()})
		w.want("a renewal of this process", "feed")
	})
}

// TestNewestGrantStands: grants that come while the device hangs are one.
func TestNewestGrantStands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, true)
		inside, end := make(chan struct{}, 1), make(chan struct{})
		w.during = func(call string) {
			if call == "feed" {
				select {
				case inside <- struct{}{}:
					<-end
				default:
				}
			}
		}
		go w.g.run()
		w.g.d.watchdog(core.WatchdogFeed{Sent: w.tick()})
		<-inside
		for range 1000 {
			w.g.d.watchdog(core.WatchdogFeed{Sent: w.tick()}) // never blocks
		}
		w.g.mu.Lock()
		if n := len(w.g.orders); n != 1 {
			t.Errorf("%d orders wait for a device that hangs", n)
		}
		w.g.mu.Unlock()
		close(end)
		w.do(nil)
		w.want("grants that came during one write are no newer than it", "feed")
	})
}

// TestFree: where it cannot be disarmed it is fed by itself, and not any more once it is held.
func TestFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, false)
		w.stays = true
		w.facts.Timeout = time.Second // fed every 250 ms
		var feeds atomic.Int64
		w.during = func(call string) {
			if call == "feed" {
				feeds.Add(1)
			}
		}
		go w.g.run()
		w.do(core.WatchdogHold{})
		w.do(core.WatchdogRelax{})
		for until := time.Now().Add(20 * time.Second); feeds.Load() < 4; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(until) {
				t.Fatalf("fed %d times", feeds.Load())
			}
		}
		w.do(core.WatchdogHold{})
		w.take()
		n := feeds.Load()
		time.Sleep(600 * time.Millisecond)
		if now := feeds.Load(); now != n {
			t.Errorf("fed %d times without a grant while it is held", now-n)
		}
	})
}

// TestHoldFails: a device that could not be armed does not strike a machine on which it guards nothing, and is
// left to run out where an earlier process left it armed.
func TestHoldFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, false)
		w.holdErr = errors.New("it took 60 s")
		go w.g.run()
		w.do(core.WatchdogHold{})
		ev := w.want("nothing was guarded", "hold set", "relax")
		if r := ev[len(ev)-2].(core.WatchdogReady); r.OK || r.Facts != nil || !strings.Contains(r.Err, "60 s") {
			t.Errorf("the answer: %+v", r)
		}
		if again := ev[len(ev)-1].(core.WatchdogFacts); again.Facts == nil {
			t.Errorf("the core is not told that the device is still there: %+v", again)
		}
		w.do(core.WatchdogHold{Adopt: true})
		w.want("something may run under it", "hold")
		w.do(core.WatchdogFeed{Sent: w.tick()})
		w.want("nothing feeds what could not be held")
		w.holdErr = nil
		w.do(core.WatchdogHold{Adopt: true})
		w.do(core.WatchdogFeed{Sent: w.tick()})
		w.want("and then it can be", "hold", "feed")
	})
}

// TestFailedWriteCounts: nobody knows whether it fed. The facts are looked at again.
func TestFailedWriteCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, true)
		go w.g.run()
		w.do(nil)
		w.take()
		w.feedErr = errors.New("EIO")
		sent, later := w.tick(), w.tick()
		w.during = func(string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.facts, w.why = nil, "it cannot be fed"
		}
		w.do(core.WatchdogFeed{Sent: sent})
		w.do(core.WatchdogFeed{Sent: later})
		ev := w.want("a failed write", "feed")
		if f, ok := ev[0].(core.WatchdogFacts); !ok || len(ev) != 1 || f.Facts != nil || f.Err == "" {
			t.Errorf("told: %+v", ev)
		}
	})
}

// TestFactsAreToldOnce: when they change, and not before anything is known.
func TestFactsAreToldOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, false)
		w.blind = true
		go w.g.run()
		w.do(nil)
		if ev := w.want("before the first look"); len(ev) != 0 {
			t.Errorf("told: %+v", ev)
		}
		set := func(f *state.Watchdog) {
			w.mu.Lock()
			w.blind, w.facts = false, f
			w.mu.Unlock()
			w.g.d.LookAtWatchdog()
			w.do(nil)
		}
		set(&state.Watchdog{Timeout: time.Second})
		set(&state.Watchdog{Timeout: time.Second})
		set(&state.Watchdog{Timeout: 2 * time.Second})
		if ev := w.want("changes"); len(ev) != 2 {
			t.Errorf("told: %+v", ev)
		}
	})
}

// TestRelaxAgain: core's word is repeated, unless it has asked for the watchdog since.
func TestRelaxAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, false)
		go w.g.run()
		w.do(core.WatchdogRelax{})
		w.g.d.RelaxWatchdog()
		w.do(nil)
		w.want("nothing was asked since", "relax", "relax")
		w.do(core.WatchdogHold{})
		w.g.d.RelaxWatchdog()
		w.do(nil)
		w.want("it is held", "hold set")
		w = newDogLoop(t, false)
		w.holdErr = errors.New("busy")
		w.g.d.watchdog(core.WatchdogRelax{})
		w.g.d.RelaxWatchdog()
		w.g.d.watchdog(core.WatchdogHold{Adopt: true})
		go w.g.run()
		w.do(nil)
		w.want("asked for by the time its turn came", "relax", "hold")
	})
}

// TestRelaxUntilDisarmed: a watchdog that an earlier process left armed, and that cannot be opened for a while, is
// disarmed as soon as it can.
func TestRelaxUntilDisarmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, false)
		w.shut = 2
		go w.g.run()
		w.do(core.WatchdogRelax{})
		var calls []string
		for len(calls) < 3 {
			time.Sleep(10 * time.Millisecond)
			c, _ := w.take()
			calls = append(calls, c...)
		}
		time.Sleep(2 * againAfter) // it is disarmed: nothing comes any more
		c, _ := w.take()
		if calls = append(calls, c...); !slices.Equal(calls, []string{"relax", "relax", "relax"}) {
			t.Errorf("the device saw %q", calls)
		}
	})
}

// TestHangs: a device that hangs holds up neither the orders nor the end.
func TestHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, true)
		inside, end := make(chan struct{}, 1), make(chan struct{})
		w.during = func(string) { inside <- struct{}{}; <-end }
		go w.g.run()
		w.g.d.began.Store(true)
		w.g.d.watchdog(core.WatchdogFeed{Sent: w.tick()})
		<-inside
		began := time.Now()
		w.g.d.Stop()
		if took := time.Since(began); took < endPatience {
			t.Errorf("Stop took %v", took)
		}
		close(end)
	})
}

// TestCleanExitWaits: a clean stop ends after the watchdog was disarmed, one that is not clean at once.
func TestCleanExitWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, true)
		m := w.g.d.machine.(*world)
		end := make(chan struct{})
		w.during = func(call string) {
			if call == "relax" {
				<-end
				m.note("disarmed")
			}
		}
		go w.g.run()
		w.g.d.watchdog(core.WatchdogRelax{})
		w.g.d.exit(true)
		time.Sleep(50 * time.Millisecond)
		if n := m.notes(); len(n) != 0 {
			t.Errorf("the process ended before: %q", n)
		}
		close(end)
		w.g.d.wg.Wait()
		if n := m.notes(); !slices.Equal(n, []string{"disarmed", "exit clean=true"}) {
			t.Errorf("in the order %q", n)
		}
		w.g.d.exit(false)
		if n := m.notes(); len(n) != 3 || n[2] != "exit clean=false" {
			t.Errorf("an end that is not clean waits: %q", n)
		}
	})
}

// TestNoWatchdog: core is told so, and nothing hangs.
func TestNoWatchdog(t *testing.T) {
	w := newWorld(t)
	w.d.watchdog(core.WatchdogHold{})
	w.d.watchdog(core.WatchdogFeed{})
	w.d.watchdog(core.WatchdogRelax{})
	w.d.LookAtWatchdog()
	w.d.wg.Wait()
	if len(w.d.queue) != 1 {
		t.Errorf("%d events wait", len(w.d.queue))
	}
}

// TestClocks: the raw clock is read beside the other one, and a pair with a gap is not taken.
func TestClocks(t *testing.T) {
	now := time.Duration(0)
	reads := 0
	d := New(Options{Logger: slog.New(slog.DiscardHandler),
		Clock: func() time.Duration { return now },
		Raw: func() time.Duration {
			if reads++; reads < 3 {
				now += time.Second // this process did not run
			}
			return now - time.Hour
		}, Core: core.Options{Self: "a", Boot: boot}})
	if at := d.read(); at != 2*time.Second || reads != 3 {
		t.Errorf("read at %v after %d tries", at, reads)
	}
}

// TestDrill: a drill has the device to itself, nothing is armed for a start meanwhile, and it ends in a device that is
// relaxed. One that guards something is not drilled.
func TestDrill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDogLoop(t, false)
		go w.g.run()
		w.do(nil)
		in, out := make(chan struct{}), make(chan struct{})
		ended := make(chan error, 1)
		go func() {
			ended <- w.g.d.Drill(func() error {
				close(in)
				<-out
				return errors.New("still here")
			})
		}()
		<-in
		w.g.d.watchdog(core.WatchdogHold{})
		w.want("in the drill")
		close(out)
		if err := <-ended; err == nil || err.Error() != "still here" {
			t.Error(err)
		}
		w.do(nil)
		w.want("after it", "relax", "hold set")
		if err := w.g.d.Drill(func() error { t.Error("drilled"); return nil }); err == nil || !strings.Contains(err.Error(), "protecting resources") {
			t.Error(err)
		}
		w.want("guarded")
	})
}
