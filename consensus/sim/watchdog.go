package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// watchdogDevice is the watchdog of one machine: a timer of its own, in real time, behind the kernel's watchdog core
// (drivers/watchdog/watchdog_dev.c): opening starts and feeds it, setting the timeout feeds it, a close without
// the magic character feeds it and leaves it running, one with it stops it unless the driver has nowayout.
type watchdogDevice struct {
	m          *machine
	kind       watchdogKind
	present    bool
	nowayout   bool
	soft       bool          // it stands still with its machine: emulated, or made of software
	heldByPID1 bool          // PID 1 is given a duplicate of the descriptor and keeps it
	handedOver bool          // the process hands it on to the next one, which takes its place
	broken     bool          // it cannot be opened
	repairedAt time.Duration // virtual time since which it can again

	timeout       time.Duration // what is set
	armed         bool
	open          bool
	onNextWrite   func() // stories: what happens right after the next writing, once
	generation    int    // rises with every feeding and stop: an older timer is void
	due           time.Duration
	frozenPeriods [][2]time.Duration // from when to when a soft one stood still with its machine
}

func (d *watchdogDevice) repair() {
	if d.broken {
		d.broken, d.repairedAt = false, d.m.w.now
	}
}

// defaultWatchdogTimeout is the timeout of a driver that nobody has set.
const defaultWatchdogTimeout = 60 * time.Second

// longWatchdogTimeout is the timeout of the one watchdog that takes longer (Options.Longer).
const longWatchdogTimeout = 10 * time.Second

// kinds of feeding
const (
	byOpening = "opening"
	bySetting = "setting the timeout"
	byWriting = "writing"
	byClosing = "closing"
)

// resetForBoot is the device as a boot finds it.
func (d *watchdogDevice) resetForBoot() {
	d.armed = false
	d.open = false
	d.timeout = defaultWatchdogTimeout
	d.frozenPeriods = nil
	d.heldByPID1 = d.m.w.opt.Kept
	d.generation++
}

// margin is what the hardware may take longer than its timeout.
func (d *watchdogDevice) margin() time.Duration { return d.m.w.timing().WatchdogMargin }

// feed starts the timer anew. It runs for the timeout and up to the margin longer.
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

// frozen is the machine standing still: a device that stands still with it goes on where it stood.
func (d *watchdogDevice) resumeAfterFreeze(since time.Duration) {
	if d.soft {
		d.frozenPeriods = append(d.frozenPeriods, [2]time.Duration{since, d.m.w.now})
	}
	if d.soft && d.armed {
		d.startTimer(max(0, d.due-since))
	}
}

// elapsedSince is how much of the time since then the device has counted.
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

// closeOnExit is the end of the process: the kernel closes what it held, unless PID 1 holds it as well.
func (d *watchdogDevice) closeOnExit() {
	if !d.open || d.heldByPID1 || d.handedOver {
		return
	}
	d.open = false
	if d.armed {
		d.feed(byClosing)
	}
}

// disarm is the magic close.
func (d *watchdogDevice) disarm() bool {
	if d.nowayout {
		return false
	}
	d.open, d.armed = false, false
	d.generation++
	return true
}

// watchdogLoop is the driver's side of the watchdog in one process: one loop that does one thing after the other, and asks
// lease.Feeder before every write. After a pause of the process it may go on before anything else does.
type watchdogLoop struct {
	p            *process
	device       *watchdogDevice
	feeder       lease.Feeder
	queue        []func(done func())
	deferred     []func()      // what it would have done while the process stood still
	lastFreeFeed time.Duration // its last turn to feed freely
	retryRelax   bool          // the last relax could not get at a device that is armed
}

// enqueue puts something into the loop; it ends with done.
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

// afterRandomDelay goes on in the loop some time later, at the earliest when the process runs.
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

// resume goes on after a pause.
func (r *watchdogLoop) resume() {
	todo := r.deferred
	r.deferred = nil
	for _, do := range todo {
		if !r.p.dead {
			do()
		}
	}
	if !r.p.dead && r.p.m.w.now-r.lastFreeFeed >= freeFeedInterval {
		r.feedFreely() // a timer that ran out meanwhile fires at once
	}
}

// freeFeedInterval is how often a watchdog that guards nothing is fed, where it cannot be disarmed.
const freeFeedInterval = 500 * time.Millisecond

func newWatchdogLoop(p *process) *watchdogLoop {
	r := &watchdogLoop{p: p, device: &p.m.watchdog}
	if r.inheritsDescriptor() {
		r.feeder.Inherit(p.m.clock())
	}
	return r
}

// inheritsDescriptor reports whether the process before this one handed the descriptor on, or left it with PID 1.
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

// feedFreely is the turn to feed a watchdog that guards nothing.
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

// configuredTimeout is the timeout that the configuration asks for.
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

// hold opens, sets, reads back and answers, with the process perhaps standing still between any two of these.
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

// feed feeds for a grant: the feeder is asked, then comes the write, then the reading; the process may stand
// still before each of them.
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

// relax disarms, or feeds freely where that cannot be. A device that cannot be opened is tried again.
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

// renewalID names one renewal.
type renewalID struct {
	inc ids.Incarnation
	k   uint64
}

// renewalHistory is what the world notes of the renewals and watchdogs of all machines, in real time.
type renewalHistory struct {
	sentAt        map[renewalID]time.Duration // renewal -> first sent
	newestGranted map[ids.Boot]time.Duration  // boot -> newest sending of a renewal that was granted
	confirmedDown map[ids.Boot]bool           // a watchdog's bound was taken for its death, and it lives with nothing running
}

// recordLeaseGrant notes the tick of a renewal.
func (w *World) recordLeaseGrant(inc ids.Incarnation, k uint64) {
	if at, ok := w.renewals.sentAt[renewalID{inc, k}]; ok {
		w.renewals.newestGranted[inc.Boot] = max(w.renewals.newestGranted[inc.Boot], at)
	}
}

// isGuarded reports whether the log counts on the watchdog of the boot that runs on a machine, and something runs.
func (w *World) isGuarded(m *machine) bool {
	n := w.ledger.head.Node(m.name)
	return m.isOn() && len(m.running) > 0 && n != nil && n.Up.Boot == m.boot && n.Guard != nil && w.renewals.newestGranted[m.boot] != 0
}

// checkFeed is S6: with something running, the last feeding comes at most one longest time after the sending of
// the newest granted renewal, and a close one later.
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

// checkWatchdogBound is S6: whatever the log counts the watchdog of is dead in time.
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

// checkWatchdogArmed judges a start: its watchdog is fed by grants only, and its lease comes of a renewal that was sent
// since that is so (rule 7).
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

// checkWatchdogReset judges a reset by a watchdog: one that guards nothing strikes nobody whose daemon can feed it.
func (w *World) checkWatchdogReset(m *machine) {
	w.stats.Struck++
	if w.gentle && (m.proc != nil || !m.watchdog.nowayout) { // a daemon that stops cleanly cannot stop that one
		w.violationf("%s is reset by its watchdog, needlessly", m.name)
	}
	if p := m.proc; p != nil && !p.paused && !m.frozen && !m.watchdog.broken && p.watchdog.feeder.Mode() != lease.ModeGranted &&
		w.now-max(p.startedAt, m.watchdog.repairedAt) > 2*time.Second && len(m.running) == 0 {
		w.violationf("%s is reset by its watchdog, and it runs nothing and its daemon could have fed it", m.name)
	}
}

// checkWatchdogProof judges a proof by a watchdog: the machine is dead, or runs nothing and never will again.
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

// monitorWatchdogBound looks at a machine in real time, whatever its daemon does.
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

// suspend lets a machine sleep: nothing runs, the clock of boots goes on and the raw one stands; the hardware's
// timer goes on, as with a firmware that leaves it running.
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

// reload is another process in place of the daemon, with the watchdog's descriptor.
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

// randomOwner is a machine that runs something, or any.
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

// injectWatchdogFault is something that only a watchdog, or the lease that feeds it, answers.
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
		if !m.watchdog.soft { // a sleeping software watchdog proves nothing, and is not asked to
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

// killRepeatedly kills the daemon some times in a row; each time it is started again at once.
func (w *World) killRepeatedly(m *machine, times int) {
	if times == 0 {
		return
	}
	w.tracef("fault: %s: picket is killed and comes back", m.name)
	m.kill()
	w.after(w.randomDuration(50*time.Millisecond, 900*time.Millisecond), m.startDaemon)
	w.after(w.randomDuration(time.Second, 4*time.Second), func() { w.killRepeatedly(m, times-1) })
}

// pauseRepeatedly stops and continues the daemon in turn: short pauses in which nothing can be fed.
func (w *World) pauseRepeatedly(m *machine, times int, longest time.Duration) {
	if times == 0 {
		return
	}
	d := w.randomDuration(100*time.Millisecond, min(longest, 6*time.Second))
	w.pauseFor(m, d)
	w.after(d+w.randomDuration(time.Millisecond, 500*time.Millisecond), func() { w.pauseRepeatedly(m, times-1, longest) })
}

// rawClock is CLOCK_MONOTONIC_RAW: within the bound on rates, whatever slews the other clock, and without sleep.
func (m *machine) rawClock() time.Duration {
	d := m.w.now - m.bootTime - m.suspendedTotal
	return m.clockAtBoot/2 + d + time.Duration(int64(d)/1000*m.rawPPM/1000)
}

// checkWatchdogWait judges the wait behind a proof by a watchdog: it is not longer than the time since the newest renewal of the
// boot that was ever granted was sent, beyond what the waiting clock may be too fast.
func (w *World) checkWatchdogWait(index uint64, f *state.Fence, waited time.Duration) {
	if at, ok := w.renewals.newestGranted[f.Target.Boot]; ok && w.now-at < waited-waited/lease.Rho-time.Millisecond {
		w.violationf("[%d] %s was waited for %v, and its newest lease is %v old", index, f.Target, waited, w.now-at)
	}
}
