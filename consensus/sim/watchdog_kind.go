package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/lease"
)

// watchdogKind is what a watchdog does as hardware, and what its driver is known for.
type watchdogKind struct {
	// actualTimeouts is how many of its timeouts pass before it strikes. One that strikes at its second expiry is told by its
	// driver, or by a drill that was made with another timeout.
	actualTimeouts, knownTimeouts int
	drill                         lease.Drill
}

// watchdogKind makes the watchdogs of a world. Twice ones strike at their second expiry.
func (o Options) watchdogKind() watchdogKind {
	switch {
	case o.Twice && o.Drilled:
		return watchdogKind{2, 1, lease.Drill{Timeout: defaultWatchdogTimeout, Measured: 2 * defaultWatchdogTimeout}}
	case o.Twice:
		return watchdogKind{2, 2, lease.Drill{}}
	}
	return watchdogKind{1, 1, lease.Drill{}}
}

// nominalResetTime is how long the device runs from a feed on, margin not counted; longest with all of it.
func (d *watchdogDevice) nominalResetTime() time.Duration {
	return time.Duration(d.kind.actualTimeouts) * d.timeout
}
func (d *watchdogDevice) maxResetTime() time.Duration { return d.nominalResetTime() + d.margin() }

// declaredResetTime is what the device's owner says of it: Tw*.
func (d *watchdogDevice) declaredResetTime(tw time.Duration) time.Duration {
	return lease.MaxResetDelay(tw, d.margin(), d.kind.knownTimeouts, d.kind.drill)
}

// forceReboot is `systemctl reboot --force` on a machine that hangs in it: PID 1 closes what it keeps and ends the
// daemon, whose device is closed last and fed so, and what was started runs on until the machine reboots at last.
func (m *machine) forceReboot(hangTime time.Duration) {
	if !m.isOn() || m.frozen {
		return
	}
	m.w.tracef("fault: a forced reboot of %s hangs for %v", m.name, hangTime)
	m.watchdog.heldByPID1 = false
	m.kill()
	m.afterInBoot(hangTime, func() { m.reset("it reboots") })
}
