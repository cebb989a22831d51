package sim

import "time"

// minHibernationTime is what it takes at least to write the memory to the disk and to read it again.
const minHibernationTime = 10 * time.Second

// isWritingImage reports whether a machine that hibernates still writes its memory: its power is on, and without it the image is
// worth nothing. That takes three seconds at least (core, imageLeast).
func (m *machine) isWritingImage() bool {
	return m.power == hibernated && m.w.now-m.frozenAt < 3*time.Second
}

// hibernate switches a machine off whose memory is kept on its disk. Its BMC reads off, and any power that comes back
// wakes it as it was, with the same boot.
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

// resumeFromImage wakes a machine from its image.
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

// restartBMC lets a BMC answer nothing for a while, and then call its machine off until it has looked.
func (w *World) restartBMC(m *machine) {
	downtime := w.randomDuration(seenOnValidity, time.Minute)
	w.tracef("fault: the BMC of %s restarts, which takes %v", m.name, downtime)
	m.bmc.dead = true
	w.after(downtime, func() {
		m.bmc.dead = false
		w.makeBMCStale(m)
	})
}

// makeBMCStale is a BMC that is back from a restart: every check has failed meanwhile.
func (w *World) makeBMCStale(m *machine) {
	w.tracef("fault: the BMC of %s has not yet detected that it is running", m.name)
	m.bmc.stale, m.bmc.lieMode = true, "" // one that lies of the status and of the command is believed (fencing/DESIGN.md)
	for _, o := range w.machines {
		if o.proc != nil {
			delete(o.proc.lastSeenOn, &m.bmc)
			delete(o.proc.answeringSince, &m.bmc)
			o.proc.lastNoAnswer[&m.bmc] = o.clock()
		}
	}
	w.after(w.randomDuration(time.Second, time.Minute), func() { m.bmc.stale = false })
}

// injectBMCFault is something that a fence has to tell from an honest "off".
func (w *World) injectBMCFault() {
	m, d := w.randomOwner(), w.randomFaultDuration()
	switch w.rng.IntN(6) {
	case 0:
		if (m.proc == nil || m.proc.paused) && len(m.running) > 0 {
			return // nothing resets it when it wakes (docs/safety.md, and the story bmc-hibernated-alone)
		}
		m.hibernate()
		w.after(d, func() { m.powerOn(time.Second) })
	case 1:
		m.powerOff("its power button is held")
		m.bmc.refusesWhenOff = true
	case 2:
		w.restartBMC(m)
	default: // the owner is cut off just then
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
