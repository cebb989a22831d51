package sim

import "time"

// reloadDaemon replaces the daemon with a new process that inherits the watchdog descriptor.
func (m *machine) reloadDaemon() {
	if m.proc == nil || m.proc.paused || m.frozen {
		return
	}
	m.w.tracef("%s: picket is reloaded in place", m.name)
	m.watchdog.handedOver = true
	m.killDaemon()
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
		w.killDaemonRepeatedly(m, 1+w.rng.IntN(4))
	case 3:
		w.tracef("fault: %s: picket is killed and stays away for %v", m.name, d)
		m.killDaemon()
		w.after(d, m.startDaemon)
	case 4, 5:
		w.pauseDaemonRepeatedly(m, 1+w.rng.IntN(6), m.watchdog.timeout)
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
		m.reloadDaemon()
	case 10:
		m.bmc.dead = true
		m.forceReboot(w.randomDuration(time.Second, 60*time.Second))
		w.after(d, func() { m.bmc.dead = false })
	}
}

// killDaemonRepeatedly kills the daemon the given number of times, and restarts it within a second each time.
func (w *World) killDaemonRepeatedly(m *machine, times int) {
	if times == 0 {
		return
	}
	w.tracef("fault: %s: picket is killed and comes back", m.name)
	m.killDaemon()
	w.after(w.randomDuration(50*time.Millisecond, 900*time.Millisecond), m.startDaemon)
	w.after(w.randomDuration(time.Second, 4*time.Second), func() { w.killDaemonRepeatedly(m, times-1) })
}

// pauseDaemonRepeatedly pauses and resumes the daemon the given number of times. The watchdog cannot be fed during
// the pauses, each of which lasts for at most longest.
func (w *World) pauseDaemonRepeatedly(m *machine, times int, longest time.Duration) {
	if times == 0 {
		return
	}
	d := w.randomDuration(100*time.Millisecond, min(longest, 6*time.Second))
	w.pauseDaemon(m, d)
	w.after(d+w.randomDuration(time.Millisecond, 500*time.Millisecond), func() { w.pauseDaemonRepeatedly(m, times-1, longest) })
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
	m.killDaemon()
	m.afterInBoot(hangTime, func() { m.reset("it reboots") })
}
