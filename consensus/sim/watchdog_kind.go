package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/lease"
)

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

// forceReboot simulates a "systemctl reboot --force" that hangs for hangTime. PID 1 closes its copy of the
// watchdog descriptor and kills the daemon, so the daemon's close is the last one and feeds the device.
// Resources keep running until the machine finally reboots.
func (m *machine) forceReboot(hangTime time.Duration) {
	if !m.isOn() || m.frozen {
		return
	}
	m.w.tracef("fault: a forced reboot of %s hangs for %v", m.name, hangTime)
	m.watchdog.heldByPID1 = false
	m.kill()
	m.afterInBoot(hangTime, func() { m.reset("it reboots") })
}
