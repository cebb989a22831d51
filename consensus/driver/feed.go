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
	// freeParts is how many times the watchdog is fed freely within its timeout.
	freeParts = 4
	// againAfter is the pause before a watchdog that an earlier process left armed, and that could not be opened to
	// disarm it, is tried again: nothing runs, and it must not strike.
	againAfter = 500 * time.Millisecond
	// freeLeast and freeMost bound the pause between two of those.
	freeLeast, freeMost = 250 * time.Millisecond, 5 * time.Second
	// exitPatience bounds how long a clean end waits for the watchdog to be disarmed.
	exitPatience = 5 * time.Second
	// endPatience bounds how long Stop waits for a device that hangs.
	endPatience = time.Second
)

// feeding is the loop that owns the watchdog. Its mode, in lease.Feeder, is the loop's own variable (rule 7).
//
// The orders wait in a list that core keeps short: it asks for no second Hold before the first is answered, says
// Relax once between two of them, and of several Feeds the newest stands for all. So core's loop never waits for
// the device. The loop has no thread of its own: every thread of the daemon is scheduled alike, a goroutine that
// is bound to one is woken by way of another, and a write that hangs holds up the thread it is on and no other.
type feeding struct {
	d    *Driver
	dev  Watchdog
	f    lease.Feeder
	done chan struct{}
	said *core.WatchdogFacts
	tell func(core.Event)
	// again says that the last Relax could not get at a device that is armed.
	again bool

	mu     sync.Mutex
	orders []any // core.WatchdogHold, core.WatchdogFeed, core.WatchdogRelax, func()
	look   bool
	holds  int // WatchdogHolds so far
	wake   chan struct{}
}

func newFeeding(d *Driver) *feeding {
	g := &feeding{d: d, dev: d.o.Watchdog, done: make(chan struct{}), wake: make(chan struct{}, 1), tell: d.post}
	if d.o.Core.WatchdogOpen {
		g.f.Inherit(d.o.Core.Now)
	}
	return g
}

// put hands an order to the loop. It never blocks.
func (g *feeding) put(a any) {
	g.mu.Lock()
	n := len(g.orders)
	_, feed := a.(core.WatchdogFeed)
	if _, hold := a.(core.WatchdogHold); hold {
		g.holds++
	}
	if n > 0 && feed {
		if _, same := g.orders[n-1].(core.WatchdogFeed); same {
			n--
		}
	}
	g.orders = append(g.orders[:n], a)
	g.mu.Unlock()
	g.poke()
}

func (g *feeding) poke() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// next takes the oldest order.
func (g *feeding) next() (a any, look bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	look, g.look = g.look, false
	if len(g.orders) > 0 {
		a, g.orders = g.orders[0], g.orders[1:]
	}
	return a, look
}

func (g *feeding) run() {
	defer close(g.done)
	g.say()
	for {
		var free <-chan time.Time
		var timer *time.Timer
		if g.f.MayFeedFreely() || g.again {
			timer = time.NewTimer(g.pause())
			free = timer.C
		}
		select {
		case <-g.d.ctx.Done():
			return
		case <-g.wake:
			g.obey()
		case <-free:
			if g.again {
				g.relax()
			} else {
				g.write()
			}
		}
		if timer != nil {
			timer.Stop()
		}
	}
}

// obey carries out what was ordered, in order.
func (g *feeding) obey() {
	for g.d.ctx.Err() == nil {
		a, look := g.next()
		if look {
			g.say()
		}
		switch a := a.(type) {
		case nil:
			return
		case core.WatchdogHold:
			g.hold(a.Adopt)
		case core.WatchdogFeed:
			if g.f.MayFeed(a.Sent) {
				g.write()
			}
		case core.WatchdogRelax:
			g.relax()
		case func():
			a()
		}
	}
}

// hold answers a WatchdogHold. A device that was opened and could not be armed must not strike a machine on
// which it guards nothing; one that an earlier process left armed over something is left to run out.
func (g *feeding) hold(adopt bool) {
	var err error
	g.again = false
	if g.f.Mode() != lease.Granted {
		if err = g.dev.Hold(!adopt); err == nil {
			g.f.Hold(g.d.o.Clock())
		} else if !adopt {
			g.relax()
		} else {
			g.f.Close()
		}
	}
	e := core.WatchdogReady{OK: err == nil}
	if err != nil {
		e.Err = err.Error()
		g.d.o.Logger.Error("failed to arm the watchdog", "code", reason.WatchdogFailed, "err", err)
	} else {
		e.At, _ = g.f.Since()
		e.Facts = g.facts().Facts
		g.said = &core.WatchdogFacts{Facts: e.Facts}
	}
	g.tell(e)
	if err != nil {
		// The core forgets a device that failed, and tries it again only if it learns that the device is still there.
		g.said = nil
		g.say()
	}
}

// write feeds the device. One that failed may have fed it all the same, and counts.
func (g *feeding) write() {
	err := g.dev.Feed()
	g.f.Fed(g.d.o.Clock())
	if err != nil {
		g.d.o.Logger.Error("failed to feed the watchdog", "code", reason.WatchdogFailed, "err", err)
	}
	g.say()
}

func (g *feeding) relax() {
	open, err := g.dev.Relax()
	if err != nil && !g.again {
		g.d.o.Logger.Warn("failed to disarm the watchdog", "code", reason.WatchdogNotDisarmed, "err", err)
	}
	g.again = err != nil && !open
	if open {
		g.f.Free(g.d.o.Clock())
		g.write() // Relax may have waited, for others to let go of the device
	} else {
		g.f.Close()
	}
	g.say()
}

// pause is the time between two free feedings, or two tries.
func (g *feeding) pause() time.Duration {
	if g.again {
		return againAfter
	}
	if w, _, _ := g.dev.Facts(); w != nil {
		return min(max(w.Timeout/freeParts, freeLeast), freeMost)
	}
	return freeLeast
}

// facts is what the device's package knows, and whether only grants feed it now. Its zero value: nothing yet.
func (g *feeding) facts() (e core.WatchdogFacts) {
	w, why, known := g.dev.Facts()
	if e.Err = why; !known || w == nil {
		return e
	}
	x := *w
	x.Armed = g.f.Mode() == lease.Granted
	e.Facts = &x
	return e
}

// say tells core what is known of the device, when that has changed.
func (g *feeding) say() {
	if _, _, known := g.dev.Facts(); !known {
		return
	}
	e := g.facts()
	if g.said != nil && reflect.DeepEqual(*g.said, e) {
		return
	}
	g.said = &e
	g.tell(e)
}

// LookAtWatchdog makes the feeding loop look at what is known of the watchdog and tell core when that has
// changed. It never blocks.
func (d *Driver) LookAtWatchdog() {
	if d.feed != nil {
		d.feed.mu.Lock()
		d.feed.look = true
		d.feed.mu.Unlock()
		d.feed.poke()
	}
}

// Drill runs f in the feeding loop, where it may do with the device what it likes: nothing else is done with it
// meanwhile, so nothing can be started. It is refused where the watchdog guards something. At its end, should it come
// to that, the device is disarmed, or fed freely again. It returns f's error.
func (d *Driver) Drill(f func() error) error {
	if d.feed == nil {
		return errors.New("no watchdog is configured for this process")
	}
	done := make(chan error, 1)
	d.feed.put(func() {
		if d.feed.f.Mode() == lease.Granted {
			done <- errors.New("the watchdog is protecting resources that run on this machine")
			return
		}
		err := f()
		d.feed.relax()
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-d.feed.done:
		return d.ctx.Err()
	}
}

// RelaxWatchdog repeats core's last WatchdogRelax, for a device that could not be found when it came. Where core has
// asked for the watchdog since, nothing is done.
func (d *Driver) RelaxWatchdog() {
	if d.feed == nil {
		return
	}
	d.feed.mu.Lock()
	serial := d.feed.holds
	d.feed.mu.Unlock()
	d.feed.put(func() {
		d.feed.mu.Lock()
		same := serial == d.feed.holds
		d.feed.mu.Unlock()
		if same && d.feed.f.Mode() == lease.Off {
			d.feed.relax()
		}
	})
}

// watchdog carries out one of core's three words on the watchdog.
func (d *Driver) watchdog(a core.Action) {
	if d.feed != nil {
		d.feed.put(a)
		return
	}
	if _, ok := a.(core.WatchdogHold); ok {
		d.spawn(func() { d.post(core.WatchdogReady{Err: "no watchdog is configured for this process"}) })
	}
}

// exit ends a clean stop once the watchdog has been disarmed: its device is closed by nothing else without
// striking.
func (d *Driver) exit(clean bool) {
	if d.feed == nil || !clean {
		d.machine.Exit(clean)
		return
	}
	done := make(chan struct{})
	d.feed.put(func() { close(done) })
	d.spawn(func() {
		t := time.NewTimer(exitPatience)
		defer t.Stop()
		select {
		case <-done:
		case <-t.C:
			d.o.Logger.Error("timed out disarming the watchdog; the device is not responding", "code", reason.WatchdogNotDisarmed)
		case <-d.ctx.Done():
			return
		}
		d.machine.Exit(clean)
	})
}
