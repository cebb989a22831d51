package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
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

// watchdogLoop simulates the driver's watchdog goroutine in one process. It runs one task at a time, and
// consults lease.Feeder before it feeds the device. After a pause, it resumes before the rest of the process.
type watchdogLoop struct {
	p            *process
	device       *watchdogDevice
	feeder       lease.Feeder
	queue        []func(done func())
	deferred     []func()      // steps that became due while the process was paused
	lastFreeFeed time.Duration // when feedFreely last ran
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
		r.feedFreely() // A timer that expired during the pause fires immediately.
	}
}

// freeFeedInterval is the interval for feeding a watchdog that guards nothing but cannot be disarmed.
const freeFeedInterval = 500 * time.Millisecond

func newWatchdogLoop(p *process) *watchdogLoop {
	r := &watchdogLoop{p: p, device: &p.m.watchdog}
	if r.inheritsDescriptor() {
		r.feeder.Inherit(p.m.clock())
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
	r.p.every(freeFeedInterval, r.feedFreely)
}

// feedFreely runs periodically. It retries a failed relax, and feeds the device without a lease grant if the
// feeder permits that.
func (r *watchdogLoop) feedFreely() {
	r.lastFreeFeed = r.p.m.w.now
	if len(r.queue) == 0 && r.retryRelax {
		r.enqueue(r.relax)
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

// hold opens the device, sets its timeout, switches the feeder to lease grants only, and reports the result to
// the core. The process may be paused between these steps.
func (r *watchdogLoop) hold(a core.WatchdogHold, done func()) {
	r.retryRelax = false
	answer := func(e core.WatchdogReady) {
		r.p.deliver(func() { r.p.step(e) })
		done()
	}
	r.afterRandomDelay(8*time.Millisecond, func() {
		if at, ok := r.feeder.GrantedSince(); ok {
			answer(core.WatchdogReady{OK: true, At: at, Facts: r.facts()})
			return
		}
		if !r.device.tryOpen() {
			answer(core.WatchdogReady{Err: "the device cannot be opened"})
			r.p.deliver(func() { r.p.step(r.factsEvent()) })
			return
		}
		r.afterRandomDelay(4*time.Millisecond, func() {
			if r.device.timeout != r.configuredTimeout() && !a.Adopt {
				r.device.timeout = r.configuredTimeout()
				r.device.feed(bySetting)
			}
			r.feeder.EnterGrantedMode(r.p.m.clock())
			at, _ := r.feeder.GrantedSince()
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

// relax disarms the device, or switches to feeding it freely if it cannot be disarmed. If the device cannot be
// opened, feedFreely tries again.
func (r *watchdogLoop) relax(done func()) {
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

// renewalID identifies one lease renewal.
type renewalID struct {
	inc ids.Incarnation
	k   uint64
}

// renewalHistory is the simulator's own record of the renewals of all machines, in virtual time. The watchdog
// checks rely on it.
type renewalHistory struct {
	sentAt        map[renewalID]time.Duration
	newestGranted map[ids.Boot]time.Duration // when each boot sent its newest granted renewal
	// boots that a watchdog bound has confirmed down, but that are still up and must start nothing
	confirmedDown map[ids.Boot]bool
}

// recordLeaseGrant records that renewal k of an incarnation was granted.
func (w *World) recordLeaseGrant(inc ids.Incarnation, k uint64) {
	if at, ok := w.renewals.sentAt[renewalID{inc, k}]; ok {
		w.renewals.newestGranted[inc.Boot] = max(w.renewals.newestGranted[inc.Boot], at)
	}
}

// isGuarded reports whether resources are running on the machine and the log relies on the watchdog of its
// current boot.
func (w *World) isGuarded(m *machine) bool {
	n := w.ledger.head.Node(m.name)
	return m.isOn() && len(m.running) > 0 && n != nil && n.Up.Boot == m.boot && n.Guard != nil && w.renewals.newestGranted[m.boot] != 0
}

// checkFeed checks a feed against the proof of the watchdog bound (see consensus/DESIGN.md). While resources
// are running, a feed must happen within Tw* of the sending of the newest granted renewal, or within 2 Tw* if a
// close causes it. A process must not open the device before its own first lease grant, and must not set the
// timeout.
func (w *World) checkFeed(d *watchdogDevice, how string) {
	if !w.isGuarded(d.m) {
		return
	}
	feeds := time.Duration(1)
	if how == byClosing {
		feeds = 2
	}
	if age := d.elapsedSince(w.renewals.newestGranted[d.m.boot]); age > feeds*d.maxResetTime() {
		w.violationf("S6: %s feeds its watchdog by %s %v after its newest granted renewal was sent", d.m.name, how, age)
	}
	if p := d.m.proc; how == byOpening && p != nil && !p.audit.hasLeaseGrant {
		w.violationf("S6: %s opens its watchdog over something that runs, before any grant of its own", d.m.name)
	}
	if how == bySetting {
		w.violationf("S6: %s feeds its watchdog by %s while something runs", d.m.name, how)
	}
}

// checkWatchdogBound checks that a guarded machine runs nothing later than 3 Tw* after it sent its newest
// granted renewal, or 2 Tw* if PID 1 holds the descriptor.
func (w *World) checkWatchdogBound(m *machine) {
	if !w.isGuarded(m) {
		return
	}
	feeds := time.Duration(3)
	if m.watchdog.heldByPID1 {
		feeds = 2
	}
	if age := m.watchdog.elapsedSince(w.renewals.newestGranted[m.boot]); age > feeds*m.watchdog.maxResetTime() {
		w.violationf("S6: %s runs %v %v after its newest granted renewal was sent", m.name, m.runningResources(), age)
	}
}

// checkWatchdogArmed checks a start on a node with a watchdog. The watchdog must be fed only on lease grants,
// and the lease must come from a renewal that was sent after that became true (rule 7).
func (w *World) checkWatchdogArmed(p *process, g ids.Group) {
	if !w.opt.Watchdog {
		return
	}
	switch since, held := p.watchdog.feeder.GrantedSince(); {
	case !held || !p.watchdog.device.open:
		w.violationf("%s starts %s and its watchdog is not held to grants", p.m.name, g)
	case p.audit.grantedRenewalAt < since:
		w.violationf("%s starts %s on a renewal from before its watchdog was held to grants", p.m.name, g)
	}
}

// checkWatchdogReset checks a reset by a watchdog. It must not happen in a gentle world, nor on a machine that
// runs nothing and whose daemon could have fed the device.
func (w *World) checkWatchdogReset(m *machine) {
	w.stats.Struck++
	if w.gentle && (m.proc != nil || !m.watchdog.nowayout) { // A daemon that exits cleanly cannot disarm a device with nowayout.
		w.violationf("%s is reset by its watchdog, needlessly", m.name)
	}
	if p := m.proc; p != nil && !p.paused && !m.frozen && !m.watchdog.broken && p.watchdog.feeder.Mode() != lease.ModeGranted &&
		w.now-max(p.startedAt, m.watchdog.repairedAt) > 2*time.Second && len(m.running) == 0 {
		w.violationf("%s is reset by its watchdog, and it runs nothing and its daemon could have fed it", m.name)
	}
}

// checkWatchdogProof checks a fence that was confirmed by the watchdog bound. The boot must have ended, or must
// run nothing and never start anything again.
func (w *World) checkWatchdogProof(index uint64, f *state.Fence) {
	w.stats.ByWatchdog++
	m := w.machine(f.Target.Node)
	if !m.isOn() || m.boot != f.Target.Boot {
		return
	}
	w.renewals.confirmedDown[m.boot] = true
	if len(m.running) > 0 {
		w.violationf("[%d] %s is confirmed down by its watchdog but runs %v", index, f.Target, m.runningResources())
	}
}

// monitorWatchdogBound calls checkWatchdogBound every 100 ms for the current boot, regardless of the state of
// its daemon.
func (w *World) monitorWatchdogBound(m *machine) {
	cycle := m.powerCycle
	var check func()
	check = func() {
		if m.powerCycle == cycle && m.isOn() {
			w.checkWatchdogBound(m)
			w.after(100*time.Millisecond, check)
		}
	}
	w.after(100*time.Millisecond, check)
}

// suspend puts the machine to sleep for d. Nothing runs, CLOCK_BOOTTIME keeps counting, and the raw clock
// stops. A hardware watchdog keeps running, as it does with some firmware.
func (m *machine) suspend(d time.Duration) {
	if !m.isOn() || m.frozen {
		return
	}
	w := m.w
	w.tracef("fault: %s is suspended for %v", m.name, d)
	m.freeze()
	m.suspended = true
	w.after(d, m.thaw)
}

// reload replaces the daemon with a new process that inherits the watchdog descriptor.
func (m *machine) reload() {
	if m.proc == nil || m.proc.paused || m.frozen {
		return
	}
	m.w.tracef("%s: picket is reloaded in place", m.name)
	m.watchdog.handedOver = true
	m.kill()
	m.startDaemon()
	m.watchdog.handedOver = false
}

// randomOwner returns a random machine on which resources are running, or any machine if there is none.
func (w *World) randomOwner() *machine {
	var own []*machine
	for _, m := range w.machines {
		if m.isOn() && len(m.running) > 0 {
			own = append(own, m)
		}
	}
	if len(own) == 0 {
		return w.randomMachine()
	}
	return own[w.rng.IntN(len(own))]
}

// injectWatchdogFault injects a random fault that exercises the watchdog or the lease that feeds it.
func (w *World) injectWatchdogFault() {
	m, d := w.randomOwner(), w.randomFaultDuration()
	switch w.rng.IntN(11) {
	case 0:
		w.tracef("fault: the power cable of %s is unplugged for %v", m.name, d+20*time.Second)
		m.pluggedIn = false
		m.powerOff("cord pulled")
		w.after(d+20*time.Second, func() { m.pluggedIn = true; m.powerOn(time.Second) })
	case 1, 2:
		w.killRepeatedly(m, 1+w.rng.IntN(4))
	case 3:
		w.tracef("fault: %s: picket is killed and stays away for %v", m.name, d)
		m.kill()
		w.after(d, m.startDaemon)
	case 4, 5:
		w.pauseRepeatedly(m, 1+w.rng.IntN(6), m.watchdog.timeout)
	case 6:
		d = w.randomDuration(2*time.Second, 40*time.Second)
		w.tracef("fault: %s is cut off and its BMC is dead for %v", m.name, d)
		m.bmc.dead = true
		m.setNIC(0, nic{outCut: true, inCut: true})
		m.setNIC(1, nic{outCut: true, inCut: true})
		w.after(d, func() {
			w.tracef("heal: network and BMC of %s", m.name)
			m.bmc.dead = false
			m.setNIC(0, nic{})
			m.setNIC(1, nic{})
		})
	case 7:
		if !m.watchdog.soft { // A software watchdog stops during a suspend, so it proves nothing and is not relied on.
			m.suspend(w.randomDuration(time.Second, 20*time.Second))
		}
	case 8:
		w.tracef("fault: the watchdog of %s cannot be opened for %v", m.name, d)
		m.watchdog.broken = true
		w.after(d, m.watchdog.repair)
	case 9:
		m.reload()
	case 10:
		m.bmc.dead = true
		m.forceReboot(w.randomDuration(time.Second, 60*time.Second))
		w.after(d, func() { m.bmc.dead = false })
	}
}

// killRepeatedly kills the daemon the given number of times, and restarts it within a second each time.
func (w *World) killRepeatedly(m *machine, times int) {
	if times == 0 {
		return
	}
	w.tracef("fault: %s: picket is killed and comes back", m.name)
	m.kill()
	w.after(w.randomDuration(50*time.Millisecond, 900*time.Millisecond), m.startDaemon)
	w.after(w.randomDuration(time.Second, 4*time.Second), func() { w.killRepeatedly(m, times-1) })
}

// pauseRepeatedly pauses and resumes the daemon the given number of times. The watchdog cannot be fed during
// the pauses, each of which lasts for at most longest.
func (w *World) pauseRepeatedly(m *machine, times int, longest time.Duration) {
	if times == 0 {
		return
	}
	d := w.randomDuration(100*time.Millisecond, min(longest, 6*time.Second))
	w.pauseFor(m, d)
	w.after(d+w.randomDuration(time.Millisecond, 500*time.Millisecond), func() { w.pauseRepeatedly(m, times-1, longest) })
}

// rawClock returns the machine's CLOCK_MONOTONIC_RAW. Its rate error stays within the assumed bound even if the
// other clock is slewed, and it stops during a suspend.
func (m *machine) rawClock() time.Duration {
	d := m.w.now - m.bootTime - m.suspendedTotal
	return m.clockAtBoot/2 + d + time.Duration(int64(d)/1000*m.rawPPM/1000)
}

// checkWatchdogWait checks the waiting time that a watchdog confirmation claims. Apart from the permitted clock
// error, it must not exceed the time since the fenced boot sent its newest granted renewal.
func (w *World) checkWatchdogWait(index uint64, f *state.Fence, waited time.Duration) {
	if at, ok := w.renewals.newestGranted[f.Target.Boot]; ok && w.now-at < waited-waited/lease.Rho-time.Millisecond {
		w.violationf("[%d] %s was waited for %v, and its newest lease is %v old", index, f.Target, waited, w.now-at)
	}
}
