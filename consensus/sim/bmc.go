package sim

import "time"

// imageTime is what it takes at least to write the memory to the disk and to read it again.
const imageTime = 10 * time.Second

// writing reports whether a machine that hibernates still writes its memory: its power is on, and without it the image is
// worth nothing. That takes three seconds at least (core, imageLeast).
func (m *machine) writing() bool { return m.power == hibernated && m.w.now-m.since < 3*time.Second }

// hibernate switches a machine off whose memory is kept on its disk. Its BMC reads off, and any power that comes back
// wakes it as it was, with the same boot.
func (m *machine) hibernate() {
	if !m.isOn() || m.frozen {
		return
	}
	m.w.say("fault: %s hibernates", m.name)
	m.freeze()
	m.power = hibernated
	m.sleeps = true
	m.dog.armed = false
}

// goOn wakes a machine from its image.
func (m *machine) goOn() {
	m.w.say("%s resumes from its image (%s)", m.name, m.boot)
	m.w.stats.Woken++
	m.power = poweredOn
	m.thaw()
	late := m.dreams
	m.dreams = nil
	for _, do := range late {
		if m.isOn() {
			do()
		}
	}
}

// restartBMC lets a BMC answer nothing for a while, and then call its machine off until it has looked.
func (w *World) restartBMC(m *machine) {
	away := w.between(seenFor, time.Minute)
	w.say("fault: the BMC of %s restarts, which takes %v", m.name, away)
	m.bmc.dead = true
	w.after(away, func() {
		m.bmc.dead = false
		w.unlearn(m)
	})
}

// unlearn is a BMC that is back from a restart: every check has failed meanwhile.
func (w *World) unlearn(m *machine) {
	w.say("fault: the BMC of %s has not yet detected that it is running", m.name)
	m.bmc.stale, m.bmc.lies = true, "" // one that lies of the status and of the command is believed (fencing/DESIGN.md)
	for _, o := range w.machines {
		if o.proc != nil {
			delete(o.proc.seenOn, &m.bmc)
			delete(o.proc.awake, &m.bmc)
			o.proc.gone[&m.bmc] = o.clock()
		}
	}
	w.after(w.between(time.Second, time.Minute), func() { m.bmc.stale = false })
}

// bmcFault is something that a fence has to tell from an honest "off".
func (w *World) bmcFault() {
	m, d := w.owner(), w.long()
	switch w.rng.IntN(6) {
	case 0:
		if (m.proc == nil || m.proc.paused) && len(m.runs) > 0 {
			return // nothing resets it when it wakes (docs/safety.md, and the story bmc-hibernated-alone)
		}
		m.hibernate()
		w.after(d, func() { m.powerOn(time.Second) })
	case 1:
		m.powerOff("its power button is held")
		m.bmc.refuses = true
	case 2:
		w.restartBMC(m)
	default: // the owner is cut off just then
		w.unlearn(m)
		w.say("fault: %s is cut off for %v", m.name, d)
		m.setNIC(0, nic{outCut: true, inCut: true})
		m.setNIC(1, nic{outCut: true, inCut: true})
		w.after(d, func() {
			w.say("heal: network of %s", m.name)
			m.setNIC(0, nic{})
			m.setNIC(1, nic{})
		})
	}
}
