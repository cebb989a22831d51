package sim

import "time"

// minHibernationTime is the minimum time needed to write a machine's memory to disk and to read it back.
const minHibernationTime = 10 * time.Second

// isWritingImage reports whether a hibernating machine is still writing its memory to disk, which takes at
// least three seconds. Its power is on during that time, and a power-off destroys the image.
func (m *machine) isWritingImage() bool {
	return m.power == hibernated && m.w.now-m.frozenAt < 3*time.Second
}

// hibernate saves the machine's memory to disk and switches the machine off. Its BMC then reports off, and the
// next power-on resumes the same boot.
func (m *machine) hibernate() {
	if !m.isOn() || m.frozen {
		return
	}
	m.w.tracef("fault: %s hibernates", m.name)
	m.freeze()
	m.power = hibernated
	m.suspended = true
	m.watchdog.armed = false
}

// resumeFromImage wakes a hibernated machine and runs the events that became due while it was off.
func (m *machine) resumeFromImage() {
	m.w.tracef("%s resumes from its image (%s)", m.name, m.boot)
	m.w.stats.Woken++
	m.power = poweredOn
	m.thaw()
	deferred := m.deferredEvents
	m.deferredEvents = nil
	for _, do := range deferred {
		if m.isOn() {
			do()
		}
	}
}

// restartBMC makes a machine's BMC unreachable for a while, and stale afterward.
func (w *World) restartBMC(m *machine) {
	downtime := w.randomDuration(seenOnValidity, time.Minute)
	w.tracef("fault: the BMC of %s restarts, which takes %v", m.name, downtime)
	m.bmc.dead = true
	w.after(downtime, func() {
		m.bmc.dead = false
		w.makeBMCStale(m)
	})
}

// makeBMCStale simulates a BMC that has just restarted: it reports its machine as off until it detects the real
// power state. Every process treats the BMC as having failed its checks during the restart.
func (w *World) makeBMCStale(m *machine) {
	w.tracef("fault: the BMC of %s has not yet detected that it is running", m.name)
	// A BMC that lies about both its status and the command cannot be detected (see fencing/DESIGN.md).
	m.bmc.stale, m.bmc.lieMode = true, ""
	for _, o := range w.machines {
		if o.proc != nil {
			delete(o.proc.lastSeenOn, &m.bmc)
			delete(o.proc.answeringSince, &m.bmc)
			o.proc.lastNoAnswer[&m.bmc] = o.clock()
		}
	}
	w.after(w.randomDuration(time.Second, time.Minute), func() { m.bmc.stale = false })
}

// injectBMCFault creates a random situation in which a BMC reports off, and a fence must work out whether that
// is proof.
func (w *World) injectBMCFault() {
	m, d := w.randomOwner(), w.randomFaultDuration()
	switch w.rng.IntN(6) {
	case 0:
		if (m.proc == nil || m.proc.paused) && len(m.running) > 0 {
			return // Nothing would reset the machine when it resumes. See docs/safety.md and the scenario bmc-hibernated-alone.
		}
		m.hibernate()
		w.after(d, func() { m.powerOn(time.Second) })
	case 1:
		m.powerOff("its power button is held")
		m.bmc.refusesWhenOff = true
	case 2:
		w.restartBMC(m)
	default: // The owner is isolated just when its BMC becomes stale.
		w.makeBMCStale(m)
		w.tracef("fault: %s is cut off for %v", m.name, d)
		m.setNIC(0, nic{outCut: true, inCut: true})
		m.setNIC(1, nic{outCut: true, inCut: true})
		w.after(d, func() {
			w.tracef("heal: network of %s", m.name)
			m.setNIC(0, nic{})
			m.setNIC(1, nic{})
		})
	}
}
