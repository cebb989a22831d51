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

// Watchdog is the machine's watchdog. Its calls come from the feeding loop alone, one at a time. Any of them
// may take as long as the device's driver likes: nobody else waits for them.
type Watchdog interface {
	// Hold makes sure that the device is open. With set its timeout is made the one that is wanted; without, it
	// is left as it is, and what is to be changed waits for a Feed. On an error the device may be open all the
	// same.
	Hold(set bool) error
	// Feed feeds the open device once: by a write, or by the setting of a timeout that is to change.
	Feed() error
	// Relax disarms the device, and reports whether it is open still: then it must be fed freely. An error with a
	// device that is not open means that one is armed and could not be opened: Relax is asked again.
	Relax() (open bool, err error)
	// Facts returns what the node should declare of it, nil for nothing, and then why. known is false while
	// nothing was looked at yet. It does not wait for the device.
	// Armed is left to the loop.
	Facts() (w *state.Watchdog, why string, known bool)
}

const (
	// freeFeedsPerTimeout is how many times the watchdog is fed freely within its timeout.
	freeFeedsPerTimeout = 4
	// disarmRetryDelay is the pause before a watchdog that an earlier process left armed, and that could not be opened to
	// disarm it, is tried again: nothing runs, and it must not strike.
	disarmRetryDelay = 500 * time.Millisecond
	// minFreeFeedInterval and maxFreeFeedInterval bound the pause between two of those.
	minFreeFeedInterval, maxFreeFeedInterval = 250 * time.Millisecond, 5 * time.Second
	// disarmTimeout bounds how long a clean end waits for the watchdog to be disarmed.
	disarmTimeout = 5 * time.Second
	// watchdogStopTimeout bounds how long Stop waits for a device that hangs.
	watchdogStopTimeout = time.Second
)

// watchdogLoop is the loop that owns the watchdog. Its mode, in lease.Feeder, is the loop's own variable (rule 7).
//
// The orders wait in a list that core keeps short: it asks for no second Hold before the first is answered, says
// Relax once between two of them, and of several Feeds the newest stands for all. So core's loop never waits for
// the device. The loop has no thread of its own: every thread of the daemon is scheduled alike, a goroutine that
// is bound to one is woken by way of another, and a write that hangs holds up the thread it is on and no other.
type watchdogLoop struct {
	d            *Driver
	dev          Watchdog
	feeder       lease.Feeder
	done         chan struct{}
	lastReported *core.WatchdogFacts
	post         func(core.Event)
	// retryDisarm says that the last Relax could not get at a device that is armed.
	retryDisarm bool

	mu           sync.Mutex
	requests     []any // core.WatchdogHold, core.WatchdogFeed, core.WatchdogRelax, func()
	recheckFacts bool
	holdCount    int // WatchdogHolds so far
	wake         chan struct{}
}

func newWatchdogLoop(d *Driver) *watchdogLoop {
	g := &watchdogLoop{d: d, dev: d.opts.Watchdog, done: make(chan struct{}), wake: make(chan struct{}, 1), post: d.post}
	if d.opts.Core.WatchdogOpen {
		g.feeder.Inherit(d.opts.Core.Now)
	}
	return g
}

// enqueue hands an order to the loop. It never blocks.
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

// dequeue takes the oldest order.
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

// processRequests carries out what was ordered, in order.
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

// arm answers a WatchdogHold. A device that was opened and could not be armed must not strike a machine on
// which it guards nothing; one that an earlier process left armed over something is left to run out.
func (g *watchdogLoop) arm(adopt bool) {
	var err error
	g.retryDisarm = false
	if g.feeder.Mode() != lease.Granted {
		if err = g.dev.Hold(!adopt); err == nil {
			g.feeder.Hold(g.d.opts.Clock())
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
		e.At, _ = g.feeder.Since()
		e.Facts = g.currentFacts().Facts
		g.lastReported = &core.WatchdogFacts{Facts: e.Facts}
	}
	g.post(e)
	if err != nil {
		// The core forgets a device that failed, and tries it again only if it learns that the device is still there.
		g.lastReported = nil
		g.reportFactsIfChanged()
	}
}

// feed feeds the device. One that failed may have fed it all the same, and counts.
func (g *watchdogLoop) feed() {
	err := g.dev.Feed()
	g.feeder.Fed(g.d.opts.Clock())
	if err != nil {
		g.d.opts.Logger.Error("failed to feed the watchdog", "code", reason.WatchdogFailed, "err", err)
	}
	g.reportFactsIfChanged()
}

func (g *watchdogLoop) disarm() {
	open, err := g.dev.Relax()
	if err != nil && !g.retryDisarm {
		g.d.opts.Logger.Warn("failed to disarm the watchdog", "code", reason.WatchdogNotDisarmed, "err", err)
	}
	g.retryDisarm = err != nil && !open
	if open {
		g.feeder.Free(g.d.opts.Clock())
		g.feed() // Relax may have waited, for others to let go of the device
	} else {
		g.feeder.Close()
	}
	g.reportFactsIfChanged()
}

// timerInterval is the time between two free feedings, or two tries.
func (g *watchdogLoop) timerInterval() time.Duration {
	if g.retryDisarm {
		return disarmRetryDelay
	}
	if w, _, _ := g.dev.Facts(); w != nil {
		return min(max(w.Timeout/freeFeedsPerTimeout, minFreeFeedInterval), maxFreeFeedInterval)
	}
	return minFreeFeedInterval
}

// currentFacts is what the device's package knows, and whether only grants feed it now. Its zero value: nothing yet.
func (g *watchdogLoop) currentFacts() (e core.WatchdogFacts) {
	w, why, known := g.dev.Facts()
	if e.Err = why; !known || w == nil {
		return e
	}
	x := *w
	x.Armed = g.feeder.Mode() == lease.Granted
	e.Facts = &x
	return e
}

// reportFactsIfChanged tells core what is known of the device, when that has changed.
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

// LookAtWatchdog makes the feeding loop look at what is known of the watchdog and tell core when that has
// changed. It never blocks.
func (d *Driver) LookAtWatchdog() {
	if d.watchdog != nil {
		d.watchdog.mu.Lock()
		d.watchdog.recheckFacts = true
		d.watchdog.mu.Unlock()
		d.watchdog.wakeUp()
	}
}

// Drill runs f in the feeding loop, where it may do with the device what it likes: nothing else is done with it
// meanwhile, so nothing can be started. It is refused where the watchdog guards something. At its end, should it come
// to that, the device is disarmed, or fed freely again. It returns f's error.
func (d *Driver) Drill(f func() error) error {
	if d.watchdog == nil {
		return errors.New("no watchdog is configured for this process")
	}
	done := make(chan error, 1)
	d.watchdog.enqueue(func() {
		if d.watchdog.feeder.Mode() == lease.Granted {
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

// RelaxWatchdog repeats core's last WatchdogRelax, for a device that could not be found when it came. Where core has
// asked for the watchdog since, nothing is done.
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
		if same && d.watchdog.feeder.Mode() == lease.Off {
			d.watchdog.disarm()
		}
	})
}

// sendWatchdogAction carries out one of core's three words on the watchdog.
func (d *Driver) sendWatchdogAction(a core.Action) {
	if d.watchdog != nil {
		d.watchdog.enqueue(a)
		return
	}
	if _, ok := a.(core.WatchdogHold); ok {
		d.spawn(func() { d.post(core.WatchdogReady{Err: "no watchdog is configured for this process"}) })
	}
}

// exit ends a clean stop once the watchdog has been disarmed: its device is closed by nothing else without
// striking.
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
