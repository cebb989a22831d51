package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/lease"
)

// kind is what a watchdog does as hardware, and what its driver is known for.
type kind struct {
	// times is how many of its timeouts pass before it strikes. One that strikes at its second expiry is told by its
	// driver, or by a drill that was made with another timeout.
	times, known int
	drill        lease.Drill
}

// kindOf makes the watchdogs of a world. Twice ones strike at their second expiry.
func (o Options) kindOf() kind {
	switch {
	case o.Twice && o.Drilled:
		return kind{2, 1, lease.Drill{Timeout: driverDefault, Measured: 2 * driverDefault}}
	case o.Twice:
		return kind{2, 2, lease.Drill{}}
	}
	return kind{1, 1, lease.Drill{}}
}

// span is how long the device runs from a feed on, margin not counted; longest with all of it.
func (d *device) span() time.Duration    { return time.Duration(d.kind.times) * d.tw }
func (d *device) longest() time.Duration { return d.span() + d.margin() }

// declared is what the device's owner says of it: Tw*.
func (d *device) declared(tw time.Duration) time.Duration {
	return lease.Longest(tw, d.margin(), d.kind.known, d.kind.drill)
}

// rebootByForce is `systemctl reboot --force` on a machine that hangs in it: PID 1 closes what it keeps and ends the
// daemon, whose device is closed last and fed so, and what was started runs on until the machine reboots at last.
func (m *machine) rebootByForce(hangs time.Duration) {
	if !m.isOn() || m.frozen {
		return
	}
	m.w.say("fault: a forced reboot of %s hangs for %v", m.name, hangs)
	m.dog.kept = false
	m.kill()
	m.later(hangs, func() { m.reset("it reboots") })
}
