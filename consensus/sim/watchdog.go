package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// device is the watchdog of one machine: a timer of its own, in real time, behind the kernel's watchdog core
// (drivers/watchdog/watchdog_dev.c): opening starts and feeds it, setting the timeout feeds it, a close without
// the magic character feeds it and leaves it running, one with it stops it unless the driver has nowayout.
type device struct {
	m        *machine
	kind     kind
	present  bool
	nowayout bool
	soft     bool          // it stands still with its machine: emulated, or made of software
	kept     bool          // PID 1 is given a duplicate of the descriptor and keeps it
	handed   bool          // the process hands it on to the next one, which takes its place
	dead     bool          // it cannot be opened
	mended   time.Duration // virtual time since which it can again

	tw    time.Duration // what is set
	armed bool
	open  bool
	fed   func() // stories: what happens right after the next writing, once
	turn  int    // rises with every feeding and stop: an older timer is void
	due   time.Duration
	still [][2]time.Duration // from when to when a soft one stood still with its machine
}

func (d *device) mend() {
	if d.dead {
		d.dead, d.mended = false, d.m.w.now
	}
}

// driverDefault is the timeout of a driver that nobody has set.
const driverDefault = 60 * time.Second

// longer is the timeout of the one watchdog that takes longer (Options.Longer).
const longer = 10 * time.Second

// kinds of feeding
const (
	byOpening = "opening"
	bySetting = "setting the timeout"
	byWriting = "writing"
	byClosing = "closing"
)

// boot is the device as a boot finds it.
func (d *device) boot() {
	d.armed = false
	d.open = false
	d.tw = driverDefault
	d.still = nil
	d.kept = d.m.w.opt.Kept
	d.turn++
}

// margin is what the hardware may take longer than its timeout.
func (d *device) margin() time.Duration { return d.m.w.timing().WatchdogMargin }

// feed starts the timer anew. It runs for the timeout and up to the margin longer.
func (d *device) feed(how string) {
	w := d.m.w
	w.checkFeed(d, how)
	w.stats.Feeds++
	d.armed = true
	late := w.between(0, d.margin()+1)
	if w.opt.Latest {
		late = d.margin()
	}
	d.run(d.span() + late)
	if d.fed != nil && how == byWriting {
		then := d.fed
		d.fed = nil
		then()
	}
}

func (d *device) run(span time.Duration) {
	w := d.m.w
	d.turn++
	d.due = w.now + span
	turn, life := d.turn, d.m.life
	w.after(span, func() {
		if d.turn == turn && d.m.life == life && d.m.isOn() && d.armed && (!d.m.frozen || !d.soft) {
			w.struck(d.m)
			d.m.reset("its watchdog has run out")
		}
	})
}

// frozen is the machine standing still: a device that stands still with it goes on where it stood.
func (d *device) froze(since time.Duration) {
	if d.soft {
		d.still = append(d.still, [2]time.Duration{since, d.m.w.now})
	}
	if d.soft && d.armed {
		d.run(max(0, d.due-since))
	}
}

// counted is how much of the time since then the device has counted.
func (d *device) counted(since time.Duration) time.Duration {
	now, still := d.m.w.now, d.still
	if d.soft && d.m.frozen {
		still = append(still[:len(still):len(still)], [2]time.Duration{d.m.since, now})
	}
	span := now - since
	for _, s := range still {
		span -= max(0, s[1]-max(s[0], since))
	}
	return span
}

func (d *device) openIt() bool {
	if !d.present || d.dead {
		return false
	}
	if !d.open {
		d.open = true
		d.feed(byOpening)
	}
	return true
}

// closed is the end of the process: the kernel closes what it held, unless PID 1 holds it as well.
func (d *device) closed() {
	if !d.open || d.kept || d.handed {
		return
	}
	d.open = false
	if d.armed {
		d.feed(byClosing)
	}
}

// disarm is the magic close.
func (d *device) disarm() bool {
	if d.nowayout {
		return false
	}
	d.open, d.armed = false, false
	d.turn++
	return true
}

// watchdogLoop is the driver's side of the watchdog in one process: one loop that does one thing after the other, and asks
// lease.Feeder before every write. After a pause of the process it may go on before anything else does.
type watchdogLoop struct {
	p     *process
	d     *device
	f     lease.Feeder
	queue []func(done func())
	waits []func()      // what it would have done while the process stood still
	freed time.Duration // its last turn to feed freely
	again bool          // the last relax could not get at a device that is armed
}

// do puts something into the loop; it ends with done.
func (r *watchdogLoop) do(what func(done func())) {
	r.queue = append(r.queue, what)
	if len(r.queue) == 1 {
		what(r.done)
	}
}

func (r *watchdogLoop) done() {
	if r.queue = r.queue[1:]; len(r.queue) > 0 {
		r.queue[0](r.done)
	}
}

// later goes on in the loop some time later, at the earliest when the process runs.
func (r *watchdogLoop) later(most time.Duration, do func()) {
	r.p.m.later(r.p.m.w.between(0, most), func() {
		switch {
		case r.p.dead:
		case r.p.paused || r.p.m.frozen:
			r.waits = append(r.waits, do)
		default:
			do()
		}
	})
}

// wake goes on after a pause.
func (r *watchdogLoop) wake() {
	todo := r.waits
	r.waits = nil
	for _, do := range todo {
		if !r.p.dead {
			do()
		}
	}
	if !r.p.dead && r.p.m.w.now-r.freed >= freely {
		r.free() // a timer that ran out meanwhile fires at once
	}
}

// freely is how often a watchdog that guards nothing is fed, where it cannot be disarmed.
const freely = 500 * time.Millisecond

func newWatchdogLoop(p *process) *watchdogLoop {
	r := &watchdogLoop{p: p, d: &p.m.dog}
	if r.inherits() {
		r.f.Inherit(p.m.clock())
	}
	return r
}

// inherits reports whether the process before this one handed the descriptor on, or left it with PID 1.
func (r *watchdogLoop) inherits() bool { return (r.d.kept || r.d.handed) && r.d.open && r.d.armed }

func (r *watchdogLoop) begin() {
	if !r.p.m.w.opt.Watchdog {
		return
	}
	r.p.later(r.p.m.w.between(time.Millisecond, 10*time.Millisecond), func() { r.p.step(r.tell()) })
	r.p.every(freely, r.free)
}

// free is the turn to feed a watchdog that guards nothing.
func (r *watchdogLoop) free() {
	r.freed = r.p.m.w.now
	if len(r.queue) == 0 && r.again {
		r.do(r.relax)
	}
	if len(r.queue) == 0 && r.f.MayFeedFreely() && r.d.open {
		r.d.feed(byWriting)
		r.f.Fed(r.p.m.clock())
	}
}

// want is the timeout that the configuration asks for.
func (r *watchdogLoop) want() time.Duration {
	if r.p.m.name == r.p.m.w.opt.Longer {
		return longer
	}
	return r.p.m.w.timing().Watchdog
}

func (r *watchdogLoop) facts() *state.Watchdog {
	tw := r.want()
	if r.d.open {
		tw = r.d.tw
	}
	f := &state.Watchdog{Device: "/dev/watchdog0", Identity: "sim", Timeout: tw, Longest: r.d.declared(tw), Held: r.d.kept}
	if r.d.soft {
		f.Doubts = []reason.Code{reason.WatchdogVirtual}
	}
	return f
}

func (r *watchdogLoop) tell() core.WatchdogFacts {
	if !r.d.present {
		return core.WatchdogFacts{Err: "there is no watchdog device"}
	}
	return core.WatchdogFacts{Facts: r.facts()}
}

// hold opens, sets, reads back and answers, with the process perhaps standing still between any two of these.
func (r *watchdogLoop) hold(a core.WatchdogHold, done func()) {
	r.again = false
	answer := func(e core.WatchdogReady) {
		r.p.deliver(func() { r.p.step(e) })
		done()
	}
	r.later(8*time.Millisecond, func() {
		if at, ok := r.f.Since(); ok {
			answer(core.WatchdogReady{OK: true, At: at, Facts: r.facts()})
			return
		}
		if !r.d.openIt() {
			answer(core.WatchdogReady{Err: "the device cannot be opened"})
			r.p.deliver(func() { r.p.step(r.tell()) })
			return
		}
		r.later(4*time.Millisecond, func() {
			if r.d.tw != r.want() && !a.Adopt {
				r.d.tw = r.want()
				r.d.feed(bySetting)
			}
			r.f.Hold(r.p.m.clock())
			at, _ := r.f.Since()
			answer(core.WatchdogReady{OK: true, At: at, Facts: r.facts()})
		})
	})
}

// feed feeds for a grant: the feeder is asked, then comes the write, then the reading; the process may stand
// still before each of them.
func (r *watchdogLoop) feed(sent time.Duration, done func()) {
	r.later(2*time.Millisecond, func() {
		if !r.f.MayFeed(sent) || !r.d.open {
			done()
			return
		}
		r.later(time.Millisecond, func() {
			r.d.feed(byWriting)
			r.f.Fed(r.p.m.clock())
			done()
		})
	})
}

// relax disarms, or feeds freely where that cannot be. A device that cannot be opened is tried again.
func (r *watchdogLoop) relax(done func()) {
	r.again = false
	r.later(5*time.Millisecond, func() {
		switch {
		case !r.d.armed:
			r.f.Close()
		case !r.d.openIt():
			r.f.Close()
			r.again = true
		case r.d.disarm():
			r.p.m.w.stats.Relaxed++
			r.f.Close()
		default:
			r.p.m.w.stats.Relaxed++
			r.d.feed(byWriting)
			r.f.Free(r.p.m.clock())
		}
		done()
	})
}

// tickOf names one renewal.
type tickOf struct {
	inc ids.Incarnation
	k   uint64
}

// truth is what the world notes of the renewals and watchdogs of all machines, in real time.
type truth struct {
	sent   map[tickOf]time.Duration   // renewal -> first sent
	newest map[ids.Boot]time.Duration // boot -> newest sending of a renewal that was granted
	doomed map[ids.Boot]bool          // a watchdog's bound was taken for its death, and it lives with nothing running
}

// granted notes the tick of a renewal.
func (w *World) granted(inc ids.Incarnation, k uint64) {
	if at, ok := w.truth.sent[tickOf{inc, k}]; ok {
		w.truth.newest[inc.Boot] = max(w.truth.newest[inc.Boot], at)
	}
}

// guarded reports whether the log counts on the watchdog of the boot that runs on a machine, and something runs.
func (w *World) guarded(m *machine) bool {
	n := w.ledger.head.Node(m.name)
	return m.isOn() && len(m.runs) > 0 && n != nil && n.Up.Boot == m.boot && n.Guard != nil && w.truth.newest[m.boot] != 0
}

// checkFeed is S6: with something running, the last feeding comes at most one longest time after the sending of
// the newest granted renewal, and a close one later.
func (w *World) checkFeed(d *device, how string) {
	if !w.guarded(d.m) {
		return
	}
	feeds := time.Duration(1)
	if how == byClosing {
		feeds = 2
	}
	if age := d.counted(w.truth.newest[d.m.boot]); age > feeds*d.longest() {
		w.violation("S6: %s feeds its watchdog by %s %v after its newest granted renewal was sent", d.m.name, how, age)
	}
	if p := d.m.proc; how == byOpening && p != nil && !p.watch.any {
		w.violation("S6: %s opens its watchdog over something that runs, before any grant of its own", d.m.name)
	}
	if how == bySetting {
		w.violation("S6: %s feeds its watchdog by %s while something runs", d.m.name, how)
	}
}

// checkGuarded is S6: whatever the log counts the watchdog of is dead in time.
func (w *World) checkGuarded(m *machine) {
	if !w.guarded(m) {
		return
	}
	feeds := time.Duration(3)
	if m.dog.kept {
		feeds = 2
	}
	if age := m.dog.counted(w.truth.newest[m.boot]); age > feeds*m.dog.longest() {
		w.violation("S6: %s runs %v %v after its newest granted renewal was sent", m.name, m.sortedRuns(), age)
	}
}

// checkArmed judges a start: its watchdog is fed by grants only, and its lease comes of a renewal that was sent
// since that is so (rule 7).
func (w *World) checkArmed(p *process, g ids.Group) {
	if !w.opt.Watchdog {
		return
	}
	switch since, held := p.watchdog.f.Since(); {
	case !held || !p.watchdog.d.open:
		w.violation("%s starts %s and its watchdog is not held to grants", p.m.name, g)
	case p.watch.granted < since:
		w.violation("%s starts %s on a renewal from before its watchdog was held to grants", p.m.name, g)
	}
}

// struck judges a reset by a watchdog: one that guards nothing strikes nobody whose daemon can feed it.
func (w *World) struck(m *machine) {
	w.stats.Struck++
	if w.gentle && (m.proc != nil || !m.dog.nowayout) { // a daemon that stops cleanly cannot stop that one
		w.violation("%s is reset by its watchdog, needlessly", m.name)
	}
	if p := m.proc; p != nil && !p.paused && !m.frozen && !m.dog.dead && p.watchdog.f.Mode() != lease.Granted &&
		w.now-max(p.began, m.dog.mended) > 2*time.Second && len(m.runs) == 0 {
		w.violation("%s is reset by its watchdog, and it runs nothing and its daemon could have fed it", m.name)
	}
}

// checkConfirmed judges a proof by a watchdog: the machine is dead, or runs nothing and never will again.
func (w *World) checkConfirmed(index uint64, f *state.Fence) {
	w.stats.ByWatchdog++
	m := w.machine(f.Target.Node)
	if !m.isOn() || m.boot != f.Target.Boot {
		return
	}
	w.truth.doomed[m.boot] = true
	if len(m.runs) > 0 {
		w.violation("[%d] %s is confirmed down by its watchdog but runs %v", index, f.Target, m.sortedRuns())
	}
}

// watchMachine looks at a machine in real time, whatever its daemon does.
func (w *World) watchMachine(m *machine) {
	life := m.life
	var turn func()
	turn = func() {
		if m.life == life && m.isOn() {
			w.checkGuarded(m)
			w.after(100*time.Millisecond, turn)
		}
	}
	w.after(100*time.Millisecond, turn)
}

// suspend lets a machine sleep: nothing runs, the clock of boots goes on and the raw one stands; the hardware's
// timer goes on, as with a firmware that leaves it running.
func (m *machine) suspend(d time.Duration) {
	if !m.isOn() || m.frozen {
		return
	}
	w := m.w
	w.say("fault: %s is suspended for %v", m.name, d)
	m.freeze()
	m.sleeps = true
	w.after(d, m.thaw)
}

// reload is another process in place of the daemon, with the watchdog's descriptor.
func (m *machine) reload() {
	if m.proc == nil || m.proc.paused || m.frozen {
		return
	}
	m.w.say("%s: picket is reloaded in place", m.name)
	m.dog.handed = true
	m.kill()
	m.startDaemon()
	m.dog.handed = false
}

// owner is a machine that runs something, or any.
func (w *World) owner() *machine {
	var own []*machine
	for _, m := range w.machines {
		if m.isOn() && len(m.runs) > 0 {
			own = append(own, m)
		}
	}
	if len(own) == 0 {
		return w.any()
	}
	return own[w.rng.IntN(len(own))]
}

// watchdogFault is something that only a watchdog, or the lease that feeds it, answers.
func (w *World) watchdogFault() {
	m, d := w.owner(), w.long()
	switch w.rng.IntN(11) {
	case 0:
		w.say("fault: the power cable of %s is unplugged for %v", m.name, d+20*time.Second)
		m.cord = false
		m.powerOff("cord pulled")
		w.after(d+20*time.Second, func() { m.cord = true; m.powerOn(time.Second) })
	case 1, 2:
		w.killAgain(m, 1+w.rng.IntN(4))
	case 3:
		w.say("fault: %s: picket is killed and stays away for %v", m.name, d)
		m.kill()
		w.after(d, m.startDaemon)
	case 4, 5:
		w.stutter(m, 1+w.rng.IntN(6), m.dog.tw)
	case 6:
		d = w.between(2*time.Second, 40*time.Second)
		w.say("fault: %s is cut off and its BMC is dead for %v", m.name, d)
		m.bmc.dead = true
		m.setNIC(0, nic{outCut: true, inCut: true})
		m.setNIC(1, nic{outCut: true, inCut: true})
		w.after(d, func() {
			w.say("heal: network and BMC of %s", m.name)
			m.bmc.dead = false
			m.setNIC(0, nic{})
			m.setNIC(1, nic{})
		})
	case 7:
		if !m.dog.soft { // a sleeping software watchdog proves nothing, and is not asked to
			m.suspend(w.between(time.Second, 20*time.Second))
		}
	case 8:
		w.say("fault: the watchdog of %s cannot be opened for %v", m.name, d)
		m.dog.dead = true
		w.after(d, m.dog.mend)
	case 9:
		m.reload()
	case 10:
		m.bmc.dead = true
		m.rebootByForce(w.between(time.Second, 60*time.Second))
		w.after(d, func() { m.bmc.dead = false })
	}
}

// killAgain kills the daemon some times in a row; each time it is started again at once.
func (w *World) killAgain(m *machine, times int) {
	if times == 0 {
		return
	}
	w.say("fault: %s: picket is killed and comes back", m.name)
	m.kill()
	w.after(w.between(50*time.Millisecond, 900*time.Millisecond), m.startDaemon)
	w.after(w.between(time.Second, 4*time.Second), func() { w.killAgain(m, times-1) })
}

// stutter stops and continues the daemon in turn: short pauses in which nothing can be fed.
func (w *World) stutter(m *machine, times int, longest time.Duration) {
	if times == 0 {
		return
	}
	d := w.between(100*time.Millisecond, min(longest, 6*time.Second))
	w.pauseFor(m, d)
	w.after(d+w.between(time.Millisecond, 500*time.Millisecond), func() { w.stutter(m, times-1, longest) })
}

// raw is CLOCK_MONOTONIC_RAW: within the bound on rates, whatever slews the other clock, and without sleep.
func (m *machine) raw() time.Duration {
	d := m.w.now - m.origin - m.slept
	return m.base/2 + d + time.Duration(int64(d)/1000*m.rawPPM/1000)
}

// checkWaited judges the wait behind a proof by a watchdog: it is not longer than the time since the newest renewal of the
// boot that was ever granted was sent, beyond what the waiting clock may be too fast.
func (w *World) checkWaited(index uint64, f *state.Fence, waited time.Duration) {
	if at, ok := w.truth.newest[f.Target.Boot]; ok && w.now-at < waited-waited/lease.Rho-time.Millisecond {
		w.violation("[%d] %s was waited for %v, and its newest lease is %v old", index, f.Target, waited, w.now-at)
	}
}
