package driver

import (
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Watchdog is the machine's watchdog device. Only the watchdog loop calls its methods, one at a time. A call
// may block for as long as the device's driver takes, because nothing else waits for it.
type Watchdog interface {
	// Hold makes sure that the device is open. If set is true, it also sets the desired timeout. Otherwise it
	// leaves the timeout unchanged, and any change is deferred to the next Feed. The device may be open even if
	// Hold returns an error.
	Hold(set bool) error
	// Feed feeds the open device once, either by writing to it or by applying a pending change of its timeout.
	Feed() error
	// Relax disarms the device. If it reports that the device is still open, the caller must keep feeding it
	// without waiting for lease grants. An error with open set to false means that an armed device could not be
	// opened, and the caller retries.
	Relax() (open bool, err error)
	// Facts returns the description of the watchdog that the node should declare to the cluster, or nil and the
	// reason why there is none. known is false until the device has been examined. Facts does not wait for the
	// device. The watchdog loop fills in the Armed field.
	Facts() (w *state.Watchdog, why string, known bool)
}

const (
	// freeFeedsPerTimeout is how many times per timeout the watchdog is fed in mode lease.ModeFree, in which
	// feeding does not depend on lease grants.
	freeFeedsPerTimeout = 4
	// disarmRetryDelay is the time between attempts to disarm a watchdog that an earlier process left armed and
	// that could not be opened. No resources are running, so the watchdog must not reset the machine.
	disarmRetryDelay = 500 * time.Millisecond
	// minFreeFeedInterval and maxFreeFeedInterval bound the time between two feeds in mode lease.ModeFree.
	minFreeFeedInterval, maxFreeFeedInterval = 250 * time.Millisecond, 5 * time.Second
	// disarmTimeout is how long a clean exit waits for the watchdog to be disarmed.
	disarmTimeout = 5 * time.Second
	// watchdogStopTimeout is how long Stop waits for a device that hangs.
	watchdogStopTimeout = time.Second
)

// watchdogLoop is the goroutine that owns the watchdog. The feeding mode, which is kept in lease.Feeder, is
// accessed only by this goroutine (rule 7).
//
// Requests wait in an unbounded list, so the event loop never waits for the device. The list stays short: the
// core sends no second WatchdogHold before the first is answered, it sends at most one WatchdogRelax between
// two of them, and of consecutive WatchdogFeed requests only the latest is kept.
//
// The goroutine is not locked to an OS thread. All of the daemon's threads have the same scheduling policy, a
// locked goroutine has to be woken through another thread, and a write that hangs blocks only the thread it
// runs on anyway.
type watchdogLoop struct {
	d            *Driver
	dev          Watchdog
	feeder       lease.Feeder
	done         chan struct{}
	lastReported *core.WatchdogFacts
	post         func(core.Event)
	// retryDisarm is true if the last call to Relax could not open a device that is armed.
	retryDisarm bool

	mu           sync.Mutex
	requests     []any // core.WatchdogHold, core.WatchdogFeed, core.WatchdogRelax or func()
	recheckFacts bool
	holdCount    int // number of WatchdogHold requests so far
	wake         chan struct{}
}

func newWatchdogLoop(d *Driver) *watchdogLoop {
	g := &watchdogLoop{d: d, dev: d.opts.Watchdog, done: make(chan struct{}), wake: make(chan struct{}, 1), post: d.post}
	if d.opts.Core.WatchdogOpen {
		g.feeder.InheritOpenDevice(d.opts.Core.Now)
	}
	return g
}

// enqueue queues a request for the loop. A WatchdogFeed replaces one at the end of the queue. enqueue never
// blocks.
func (g *watchdogLoop) enqueue(a any) {
	g.mu.Lock()
	n := len(g.requests)
	_, feed := a.(core.WatchdogFeed)
	if _, hold := a.(core.WatchdogHold); hold {
		g.holdCount++
	}
	if n > 0 && feed {
		if _, same := g.requests[n-1].(core.WatchdogFeed); same {
			n--
		}
	}
	g.requests = append(g.requests[:n], a)
	g.mu.Unlock()
	g.wakeUp()
}

func (g *watchdogLoop) wakeUp() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// dequeue removes and returns the oldest request, or nil if there is none. It also returns and clears
// recheckFacts.
func (g *watchdogLoop) dequeue() (a any, recheck bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	recheck, g.recheckFacts = g.recheckFacts, false
	if len(g.requests) > 0 {
		a, g.requests = g.requests[0], g.requests[1:]
	}
	return a, recheck
}

func (g *watchdogLoop) run() {
	defer close(g.done)
	g.reportFactsIfChanged()
	for {
		var timeout <-chan time.Time
		var timer *time.Timer
		if g.feeder.MayFeedFreely() || g.retryDisarm {
			timer = time.NewTimer(g.timerInterval())
			timeout = timer.C
		}
		select {
		case <-g.d.ctx.Done():
			return
		case <-g.wake:
			g.processRequests()
		case <-timeout:
			if g.retryDisarm {
				g.disarm()
			} else {
				g.feed()
			}
		}
		if timer != nil {
			timer.Stop()
		}
	}
}

// processRequests executes the queued requests in order.
func (g *watchdogLoop) processRequests() {
	for g.d.ctx.Err() == nil {
		a, recheck := g.dequeue()
		if recheck {
			g.reportFactsIfChanged()
		}
		switch a := a.(type) {
		case nil:
			return
		case core.WatchdogHold:
			g.arm(a.Adopt)
		case core.WatchdogFeed:
			if g.feeder.MayFeed(a.Sent) {
				g.feed()
			}
		case core.WatchdogRelax:
			g.disarm()
		case func():
			a()
		}
	}
}

// arm executes a WatchdogHold and answers it with a WatchdogReady.
//
// If the device cannot be armed, arm disarms it, because it may have been opened and must not reset a machine
// on which it protects nothing. The exception is adopt: a device that an earlier process may have left armed
// over running resources is left to expire.
func (g *watchdogLoop) arm(adopt bool) {
	var err error
	g.retryDisarm = false
	if g.feeder.Mode() != lease.ModeGranted {
		if err = g.dev.Hold(!adopt); err == nil {
			g.feeder.EnterGrantedMode(g.d.opts.Clock())
		} else if !adopt {
			g.disarm()
		} else {
			g.feeder.Close()
		}
	}
	e := core.WatchdogReady{OK: err == nil}
	if err != nil {
		e.Err = err.Error()
		g.d.opts.Logger.Error("failed to arm the watchdog", "code", reason.WatchdogFailed, "err", err)
	} else {
		e.At, _ = g.feeder.GrantedModeSince()
		e.Facts = g.currentFacts().Facts
		g.lastReported = &core.WatchdogFacts{Facts: e.Facts}
	}
	g.post(e)
	if err != nil {
		// The core forgets a device that has failed, and tries it again only if it learns that the device is
		// still there.
		g.lastReported = nil
		g.reportFactsIfChanged()
	}
}

// feed feeds the device. A failed attempt also counts as a feed, because it may have reached the device.
func (g *watchdogLoop) feed() {
	err := g.dev.Feed()
	g.feeder.RecordFeed(g.d.opts.Clock())
	if err != nil {
		g.d.opts.Logger.Error("failed to feed the watchdog", "code", reason.WatchdogFailed, "err", err)
	}
	g.reportFactsIfChanged()
}

// disarm disarms the device. It switches to mode lease.ModeFree if the device has to stay open, and schedules a
// retry if an armed device could not be opened.
func (g *watchdogLoop) disarm() {
	open, err := g.dev.Relax()
	if err != nil && !g.retryDisarm {
		g.d.opts.Logger.Warn("failed to disarm the watchdog", "code", reason.WatchdogNotDisarmed, "err", err)
	}
	g.retryDisarm = err != nil && !open
	if open {
		g.feeder.EnterFreeMode(g.d.opts.Clock())
		g.feed() // Relax may have spent time waiting for other users to release the device.
	} else {
		g.feeder.Close()
	}
	g.reportFactsIfChanged()
}

// timerInterval returns the time until the next attempt to disarm, or else until the next feed in mode
// lease.ModeFree.
func (g *watchdogLoop) timerInterval() time.Duration {
	if g.retryDisarm {
		return disarmRetryDelay
	}
	if w, _, _ := g.dev.Facts(); w != nil {
		return min(max(w.Timeout/freeFeedsPerTimeout, minFreeFeedInterval), maxFreeFeedInterval)
	}
	return minFreeFeedInterval
}

// currentFacts returns the device's facts, with Armed set if only lease grants feed it now. The Facts field of
// the result is nil if the device has not been examined yet or is unusable.
func (g *watchdogLoop) currentFacts() (e core.WatchdogFacts) {
	w, why, known := g.dev.Facts()
	if e.Err = why; !known || w == nil {
		return e
	}
	x := *w
	x.Armed = g.feeder.Mode() == lease.ModeGranted
	e.Facts = &x
	return e
}

// reportFactsIfChanged sends the device's facts to the core if they are known and differ from the last report.
func (g *watchdogLoop) reportFactsIfChanged() {
	if _, _, known := g.dev.Facts(); !known {
		return
	}
	e := g.currentFacts()
	if g.lastReported != nil && reflect.DeepEqual(*g.lastReported, e) {
		return
	}
	g.lastReported = &e
	g.post(e)
}

// LookAtWatchdog asks the watchdog loop to read the watchdog's facts again and report any change to the core.
// It never blocks.
func (d *Driver) LookAtWatchdog() {
	if d.watchdog != nil {
		d.watchdog.mu.Lock()
		d.watchdog.recheckFacts = true
		d.watchdog.mu.Unlock()
		d.watchdog.wakeUp()
	}
}

// Drill runs a watchdog test, f, in the watchdog loop and returns its error. f has exclusive use of the device,
// so no resource can start in the meantime. If f returns, the device is disarmed or, if that is impossible, fed
// without lease grants again. Drill fails without calling f if the watchdog is protecting resources.
func (d *Driver) Drill(f func() error) error {
	if d.watchdog == nil {
		return errors.New("no watchdog is configured for this process")
	}
	done := make(chan error, 1)
	d.watchdog.enqueue(func() {
		if d.watchdog.feeder.Mode() == lease.ModeGranted {
			done <- errors.New("the watchdog is protecting resources that run on this machine")
			return
		}
		err := f()
		d.watchdog.disarm()
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-d.watchdog.done:
		return d.ctx.Err()
	}
}

// RelaxWatchdog repeats the core's last WatchdogRelax, for a device that could not be found at that time. It
// does nothing if the core has asked for the watchdog to be armed since then.
func (d *Driver) RelaxWatchdog() {
	if d.watchdog == nil {
		return
	}
	d.watchdog.mu.Lock()
	serial := d.watchdog.holdCount
	d.watchdog.mu.Unlock()
	d.watchdog.enqueue(func() {
		d.watchdog.mu.Lock()
		same := serial == d.watchdog.holdCount
		d.watchdog.mu.Unlock()
		if same && d.watchdog.feeder.Mode() == lease.ModeOff {
			d.watchdog.disarm()
		}
	})
}

// sendWatchdogAction passes a WatchdogHold, WatchdogFeed or WatchdogRelax to the watchdog loop. If there is no
// watchdog, it answers a WatchdogHold with an error and ignores the others.
func (d *Driver) sendWatchdogAction(a core.Action) {
	if d.watchdog != nil {
		d.watchdog.enqueue(a)
		return
	}
	if _, ok := a.(core.WatchdogHold); ok {
		d.spawn(func() { d.post(core.WatchdogReady{Err: "no watchdog is configured for this process"}) })
	}
}

// exit calls Machine.Exit. A clean exit first waits for the watchdog to be disarmed, because closing the device
// in any other way lets it reset the machine.
func (d *Driver) exit(clean bool) {
	if d.watchdog == nil || !clean {
		d.machine.Exit(clean)
		return
	}
	done := make(chan struct{})
	d.watchdog.enqueue(func() { close(done) })
	d.spawn(func() {
		t := time.NewTimer(disarmTimeout)
		defer t.Stop()
		select {
		case <-done:
		case <-t.C:
			d.opts.Logger.Error("timed out disarming the watchdog; the device is not responding", "code", reason.WatchdogNotDisarmed)
		case <-d.ctx.Done():
			return
		}
		d.machine.Exit(clean)
	})
}
