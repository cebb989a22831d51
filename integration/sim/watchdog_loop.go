package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// watchdogLoop simulates the driver's watchdog goroutine in one process. It runs one task at a time, and
// consults lease.Feeder before it feeds the device. After a pause, it resumes before the rest of the process.
type watchdogLoop struct {
	p            *process
	device       *watchdogDevice
	feeder       lease.Feeder
	queue        []func(done func())
	deferred     []func()      // steps that became due while the process was paused
	lastFreeFeed time.Duration // when feedWithoutLease last ran
	retryRelax   bool          // whether the last relax failed to open an armed device
}

// enqueue adds a task to the loop. The task must call done to let the next one start.
func (r *watchdogLoop) enqueue(task func(done func())) {
	r.queue = append(r.queue, task)
	if len(r.queue) == 1 {
		task(r.finishTask)
	}
}

func (r *watchdogLoop) finishTask() {
	if r.queue = r.queue[1:]; len(r.queue) > 0 {
		r.queue[0](r.finishTask)
	}
}

// afterRandomDelay continues a task after a random delay of up to most. If the process is paused at that time,
// the task continues when the process resumes.
func (r *watchdogLoop) afterRandomDelay(most time.Duration, do func()) {
	r.p.m.afterInBoot(r.p.m.w.randomDuration(0, most), func() {
		switch {
		case r.p.dead:
		case r.p.paused || r.p.m.frozen:
			r.deferred = append(r.deferred, do)
		default:
			do()
		}
	})
}

// resume continues the loop after a pause of the process.
func (r *watchdogLoop) resume() {
	todo := r.deferred
	r.deferred = nil
	for _, do := range todo {
		if !r.p.dead {
			do()
		}
	}
	if !r.p.dead && r.p.m.w.now-r.lastFreeFeed >= freeFeedInterval {
		r.feedWithoutLease() // A timer that expired during the pause fires immediately.
	}
}

// freeFeedInterval is the interval for feeding a watchdog that guards nothing but cannot be disarmed.
const freeFeedInterval = 500 * time.Millisecond

func newWatchdogLoop(p *process) *watchdogLoop {
	r := &watchdogLoop{p: p, device: &p.m.watchdog}
	if r.inheritsDescriptor() {
		r.feeder.InheritOpenDevice(p.m.clock())
	}
	return r
}

// inheritsDescriptor reports whether the previous process passed on the descriptor of an armed device, directly
// or through PID 1.
func (r *watchdogLoop) inheritsDescriptor() bool {
	return (r.device.heldByPID1 || r.device.handedOver) && r.device.open && r.device.armed
}

func (r *watchdogLoop) start() {
	if !r.p.m.w.opt.Watchdog {
		return
	}
	r.p.after(r.p.m.w.randomDuration(time.Millisecond, 10*time.Millisecond), func() { r.p.step(r.factsEvent()) })
	r.p.every(freeFeedInterval, r.feedWithoutLease)
}

// feedWithoutLease runs periodically. It retries a failed relax, and feeds the device without a lease grant if the
// feeder permits that.
func (r *watchdogLoop) feedWithoutLease() {
	r.lastFreeFeed = r.p.m.w.now
	if len(r.queue) == 0 && r.retryRelax {
		r.enqueue(r.disarmOrFeedFreely)
	}
	if len(r.queue) == 0 && r.feeder.MayFeedFreely() && r.device.open {
		r.device.feed(byWriting)
		r.feeder.RecordFeed(r.p.m.clock())
	}
}

// configuredTimeout returns the timeout that the cluster configuration specifies for this node.
func (r *watchdogLoop) configuredTimeout() time.Duration {
	if r.p.m.name == r.p.m.w.opt.Longer {
		return longWatchdogTimeout
	}
	return r.p.m.w.timing().Watchdog
}

func (r *watchdogLoop) facts() *state.Watchdog {
	tw := r.configuredTimeout()
	if r.device.open {
		tw = r.device.timeout
	}
	f := &state.Watchdog{Device: "/dev/watchdog0", Identity: "sim", Timeout: tw, Longest: r.device.declaredResetTime(tw), Held: r.device.heldByPID1}
	if r.device.soft {
		f.Doubts = []reason.Code{reason.WatchdogVirtual}
	}
	return f
}

func (r *watchdogLoop) factsEvent() core.WatchdogFacts {
	if !r.device.present {
		return core.WatchdogFacts{Err: "there is no watchdog device"}
	}
	return core.WatchdogFacts{Facts: r.facts()}
}

// armForLeases opens the device, sets its timeout, switches the feeder to lease grants only, and reports the result to
// the core. The process may be paused between these steps.
func (r *watchdogLoop) armForLeases(a core.WatchdogHold, done func()) {
	r.retryRelax = false
	answer := func(e core.WatchdogReady) {
		r.p.runOrQueue(func() { r.p.step(e) })
		done()
	}
	r.afterRandomDelay(8*time.Millisecond, func() {
		if at, ok := r.feeder.GrantedModeSince(); ok {
			answer(core.WatchdogReady{OK: true, At: at, Facts: r.facts()})
			return
		}
		if !r.device.tryOpen() {
			answer(core.WatchdogReady{Err: "the device cannot be opened"})
			r.p.runOrQueue(func() { r.p.step(r.factsEvent()) })
			return
		}
		r.afterRandomDelay(4*time.Millisecond, func() {
			if r.device.timeout != r.configuredTimeout() && !a.Adopt {
				r.device.timeout = r.configuredTimeout()
				r.device.feed(bySetting)
			}
			r.feeder.EnterGrantedMode(r.p.m.clock())
			at, _ := r.feeder.GrantedModeSince()
			answer(core.WatchdogReady{OK: true, At: at, Facts: r.facts()})
		})
	})
}

// feed feeds the device for a lease grant whose renewal was sent at the given time. It consults the feeder,
// writes to the device and then reads the clock. The process may be paused before the check, and between the
// check and the write.
func (r *watchdogLoop) feed(sent time.Duration, done func()) {
	r.afterRandomDelay(2*time.Millisecond, func() {
		if !r.feeder.MayFeed(sent) || !r.device.open {
			done()
			return
		}
		r.afterRandomDelay(time.Millisecond, func() {
			r.device.feed(byWriting)
			r.feeder.RecordFeed(r.p.m.clock())
			done()
		})
	})
}

// disarmOrFeedFreely disarms the device, or switches to feeding it freely if it cannot be disarmed. If the device cannot be
// opened, feedWithoutLease tries again.
func (r *watchdogLoop) disarmOrFeedFreely(done func()) {
	r.retryRelax = false
	r.afterRandomDelay(5*time.Millisecond, func() {
		switch {
		case !r.device.armed:
			r.feeder.Close()
		case !r.device.tryOpen():
			r.feeder.Close()
			r.retryRelax = true
		case r.device.disarm():
			r.p.m.w.stats.Relaxed++
			r.feeder.Close()
		default:
			r.p.m.w.stats.Relaxed++
			r.device.feed(byWriting)
			r.feeder.EnterFreeMode(r.p.m.clock())
		}
		done()
	})
}
