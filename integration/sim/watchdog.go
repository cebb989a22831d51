package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/lease"
)

// watchdogDevice simulates a machine's watchdog: an independent real-time timer behind the kernel's watchdog
// core (drivers/watchdog/watchdog_dev.c).
//
// Opening the device starts and feeds it, and setting the timeout feeds it. A close without the magic character
// feeds it and leaves it running. A close with the magic character stops it, unless the driver has nowayout
// set.
type watchdogDevice struct {
	m          *machine
	kind       watchdogKind
	present    bool
	nowayout   bool
	soft       bool          // emulated or implemented in software, so it stops while the machine is frozen
	heldByPID1 bool          // whether PID 1 holds a duplicate of the descriptor
	handedOver bool          // whether the process is passing the descriptor to its replacement
	broken     bool          // whether opening the device fails
	repairedAt time.Duration // virtual time at which it was last repaired

	timeout       time.Duration
	armed         bool
	open          bool
	onNextWrite   func() // called once, right after the next write; set by scenarios
	generation    int    // incremented by every feed and stop, which cancels the earlier timer
	due           time.Duration
	frozenPeriods [][2]time.Duration // start and end of each period during which a soft device was stopped
}

func (d *watchdogDevice) repair() {
	if d.broken {
		d.broken, d.repairedAt = false, d.m.w.now
	}
}

// defaultWatchdogTimeout is the driver's timeout until a process sets another.
const defaultWatchdogTimeout = 60 * time.Second

// longWatchdogTimeout is the timeout of the node that Options.Longer names.
const longWatchdogTimeout = 10 * time.Second

// These are the ways in which a watchdog can be fed.
const (
	byOpening = "opening"
	bySetting = "setting the timeout"
	byWriting = "writing"
	byClosing = "closing"
)

// resetForBoot puts the device into its state at the start of a boot.
func (d *watchdogDevice) resetForBoot() {
	d.armed = false
	d.open = false
	d.timeout = defaultWatchdogTimeout
	d.frozenPeriods = nil
	d.heldByPID1 = d.m.w.opt.Kept
	d.generation++
}

// margin returns how much longer than its timeout the hardware may take to reset the machine.
func (d *watchdogDevice) margin() time.Duration { return d.m.w.timing().WatchdogMargin }

// feed restarts the timer, which runs for the nominal reset time plus a random part of the margin.
func (d *watchdogDevice) feed(how string) {
	w := d.m.w
	w.checkFeed(d, how)
	w.stats.Feeds++
	d.armed = true
	late := w.randomDuration(0, d.margin()+1)
	if w.opt.Latest {
		late = d.margin()
	}
	d.startTimer(d.nominalResetTime() + late)
	if d.onNextWrite != nil && how == byWriting {
		then := d.onNextWrite
		d.onNextWrite = nil
		then()
	}
}

// startTimer resets the machine after span, unless the device is fed or stopped first.
func (d *watchdogDevice) startTimer(span time.Duration) {
	w := d.m.w
	d.generation++
	d.due = w.now + span
	generation, cycle := d.generation, d.m.powerCycle
	w.after(span, func() {
		if d.generation == generation && d.m.powerCycle == cycle && d.m.isOn() && d.armed && (!d.m.frozen || !d.soft) {
			w.checkWatchdogReset(d.m)
			d.m.reset("its watchdog has run out")
		}
	})
}

// resumeAfterFreeze is called when the machine thaws from a freeze that began at since. A soft device continues
// with the time that it had left.
func (d *watchdogDevice) resumeAfterFreeze(since time.Duration) {
	if d.soft {
		d.frozenPeriods = append(d.frozenPeriods, [2]time.Duration{since, d.m.w.now})
	}
	if d.soft && d.armed {
		d.startTimer(max(0, d.due-since))
	}
}

// elapsedSince returns how much time the device has counted since the given moment. For a soft device, this
// excludes the periods during which the machine was frozen.
func (d *watchdogDevice) elapsedSince(since time.Duration) time.Duration {
	now, frozen := d.m.w.now, d.frozenPeriods
	if d.soft && d.m.frozen {
		frozen = append(frozen[:len(frozen):len(frozen)], [2]time.Duration{d.m.frozenAt, now})
	}
	span := now - since
	for _, s := range frozen {
		span -= max(0, s[1]-max(s[0], since))
	}
	return span
}

func (d *watchdogDevice) tryOpen() bool {
	if !d.present || d.broken {
		return false
	}
	if !d.open {
		d.open = true
		d.feed(byOpening)
	}
	return true
}

// closeOnExit closes the descriptor of an exiting process, which feeds an armed device. It has no effect if PID
// 1 or the next process also holds the descriptor.
func (d *watchdogDevice) closeOnExit() {
	if !d.open || d.heldByPID1 || d.handedOver {
		return
	}
	d.open = false
	if d.armed {
		d.feed(byClosing)
	}
}

// disarm performs the magic close. It returns false if the driver has nowayout set.
func (d *watchdogDevice) disarm() bool {
	if d.nowayout {
		return false
	}
	d.open, d.armed = false, false
	d.generation++
	return true
}

// watchdogKind describes how a watchdog's hardware behaves, and what picket knows about that.
type watchdogKind struct {
	// actualTimeouts is the number of timeouts that pass before the device resets the machine, and
	// knownTimeouts is the number that its driver is known to take. If the driver's number is too low, picket
	// learns the truth from drill, which was measured with a different timeout.
	actualTimeouts, knownTimeouts int
	drill                         lease.Drill
}

// watchdogKind returns the kind of watchdog that Options.Twice and Options.Drilled select.
func (o Options) watchdogKind() watchdogKind {
	switch {
	case o.Twice && o.Drilled:
		return watchdogKind{2, 1, lease.Drill{Timeout: defaultWatchdogTimeout, Measured: 2 * defaultWatchdogTimeout}}
	case o.Twice:
		return watchdogKind{2, 2, lease.Drill{}}
	}
	return watchdogKind{1, 1, lease.Drill{}}
}

// nominalResetTime returns the time from a feed to the reset without the margin, and maxResetTime returns it
// with the full margin.
func (d *watchdogDevice) nominalResetTime() time.Duration {
	return time.Duration(d.kind.actualTimeouts) * d.timeout
}
func (d *watchdogDevice) maxResetTime() time.Duration { return d.nominalResetTime() + d.margin() }

// declaredResetTime returns Tw*, the longest time from a feed to the reset, as picket computes it for the
// timeout tw.
func (d *watchdogDevice) declaredResetTime(tw time.Duration) time.Duration {
	return lease.MaxResetDelay(tw, d.margin(), d.kind.knownTimeouts, d.kind.drill)
}
