package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
)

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

// isGuardedByWatchdog reports whether resources are running on the machine and the log relies on the watchdog of its
// current boot.
func (w *World) isGuardedByWatchdog(m *machine) bool {
	n := w.ledger.head.Node(m.name)
	return m.isOn() && len(m.running) > 0 && n != nil && n.Up.Boot == m.boot && n.Guard != nil && w.renewals.newestGranted[m.boot] != 0
}

// checkFeed checks a feed against the proof of the watchdog bound (see consensus/DESIGN.md). While resources
// are running, a feed must happen within Tw* of the sending of the newest granted renewal, or within 2 Tw* if a
// close causes it. A process must not open the device before its own first lease grant, and must not set the
// timeout.
func (w *World) checkFeed(d *watchdogDevice, how string) {
	if !w.isGuardedByWatchdog(d.m) {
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
	if !w.isGuardedByWatchdog(m) {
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
	switch since, held := p.watchdog.feeder.GrantedModeSince(); {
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

// checkWatchdogWait checks the waiting time that a watchdog confirmation claims. Apart from the permitted clock
// error, it must not exceed the time since the fenced boot sent its newest granted renewal.
func (w *World) checkWatchdogWait(index uint64, f *state.Fence, waited time.Duration) {
	if at, ok := w.renewals.newestGranted[f.Target.Boot]; ok && w.now-at < waited-waited/lease.Rho-time.Millisecond {
		w.violationf("[%d] %s was waited for %v, and its newest lease is %v old", index, f.Target, waited, w.now-at)
	}
}
