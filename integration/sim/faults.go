package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// randomMachine returns a random machine.
func (w *World) randomMachine() *machine { return w.machines[w.rng.IntN(len(w.machines))] }

// randomOtherMachine returns a random machine other than m. With two machines the result is always m's peer,
// but the call still draws a random number.
func (w *World) randomOtherMachine(m *machine) *machine {
	return w.machines[(m.index+1+w.rng.IntN(len(w.machines)-1))%len(w.machines)]
}

// injectRandomEvent runs one random operator command, or injects one random fault that the world's options and
// class allow.
func (w *World) injectRandomEvent() {
	if w.chance(15) {
		w.runRoutineCommand()
		return
	}
	if w.opt.Confirm && w.chance(35) {
		w.injectConfirmationEvent()
		return
	}
	if w.opt.ClientChecks && w.chance(30) {
		w.injectClientFault()
		return
	}
	if w.opt.Operator && w.chance(25) {
		w.runUnpromptedCommand()
		return
	}
	if w.opt.Replicas && w.chance(30) {
		w.injectDatabaseFault()
		return
	}
	if !w.gentle && w.opt.Changes && w.chance(15) {
		w.addOrRemoveThirdNode()
		return
	}
	if !w.gentle && w.opt.Pair != "" && w.chance(45) {
		w.injectPairFault()
		return
	}
	if !w.gentle && w.opt.Disk && w.chance(25) {
		w.stats.DiskFaults++
		w.injectDiskFault()
		return
	}
	if w.opt.Hangs && w.chance(25) {
		w.injectStallFault()
		return
	}
	if !w.gentle && w.opt.Log && w.chance(30) {
		w.injectRaftLogFault()
		return
	}
	if !w.gentle && w.opt.BMC && w.chance(25) {
		w.injectBMCFault()
		return
	}
	if !w.gentle && w.opt.Ways && w.chance(35) {
		w.stats.WaysFaults++
		w.injectMisconfiguration()
		return
	}
	if !w.gentle && w.opt.Disks && w.chance(25) {
		w.applyRandomDiskReassignment()
		return
	}
	if !w.gentle && w.opt.Reconfigure && w.chance(20) {
		w.stats.Reconfigured++
		w.applyRandomConfig()
		return
	}
	if !w.gentle && w.opt.Watchdog && w.chance(35) {
		w.injectWatchdogFault()
		return
	}
	switch w.opt.Class {
	case ClassNone:
		w.runRoutineCommand()
	case ClassOneNIC:
		w.injectSingleNICFault()
	case ClassGentle:
		if w.chance(40) {
			w.injectTransientServiceFault()
			return
		}
		w.injectGentleFault()
	case ClassNetwork:
		w.injectNetworkFault()
	case ClassProcess:
		w.injectProcessFault()
	case ClassPower:
		w.injectPowerFault()
	case ClassService:
		w.injectServiceFault()
	default:
		[]func(){w.injectNetworkFault, w.injectNetworkFault, w.injectProcessFault, w.injectProcessFault, w.injectPowerFault, w.injectPowerFault, w.injectServiceFault, w.injectGentleFault}[w.rng.IntN(8)]()
	}
}

// injectSingleNICFault repairs all NICs, lets the cluster notice that, and then breaks one NIC of one node.
func (w *World) injectSingleNICFault() {
	for _, m := range w.machines {
		for i := range m.nics {
			m.setNIC(i, nic{})
		}
	}
	w.run(2 * w.timing().Dead)
	m, i := w.randomMachine(), w.rng.IntN(2)
	n := []nic{{outCut: true, inCut: true}, {outCut: true}, {inCut: true}, {noCarrier: true}, {loss: 40}}[w.rng.IntN(5)]
	w.tracef("fault: %s %s %+v", m.name, nicName(i), n)
	m.setNIC(i, n)
}

// injectGentleFault injects a short fault that the cluster must tolerate without fencing, and runs the world
// until the fault has ended.
func (w *World) injectGentleFault() {
	t := w.timing()
	m := w.randomMachine()
	switch w.rng.IntN(4) {
	case 3:
		w.pauseIdleDaemons()
	case 0:
		o := w.randomOtherMachine(m)
		d := w.randomDuration(t.Dead/2, t.Dead+t.Dead/2)
		if len(w.machines) == 2 {
			d = w.randomDuration(0, t.Dead-3*t.Interval) // No third node receives their heartbeats.
		}
		w.tracef("fault: %s and %s cannot reach each other for %v", m.name, o.name, d)
		w.setBlocked(m.name, o.name, true)
		w.setBlocked(o.name, m.name, true)
		w.after(d, func() {
			w.tracef("heal: %s and %s", m.name, o.name)
			w.setBlocked(m.name, o.name, false)
			w.setBlocked(o.name, m.name, false)
		})
		w.run(d + t.OwnerLostTimeout())
	case 1:
		d := w.randomDuration(10*time.Millisecond, t.Dead-4*t.Interval)
		w.pauseDaemon(m, d)
		w.run(d + t.OwnerLostTimeout())
	case 2:
		w.tracef("fault: %s: picket is killed and comes back", m.name)
		m.killDaemon()
		w.after(w.randomDuration(100*time.Millisecond, t.RestartGrace-6*t.Interval), m.startDaemon)
		w.run(2 * t.OwnerLostTimeout())
	}
}

// pauseIdleDaemons pauses every daemon that owns no group, often for longer than the dead timeout, and resumes
// them at about the same time. The first one to resume has then received no heartbeat for a long time.
func (w *World) pauseIdleDaemons() {
	t := w.timing()
	if len(w.machines) == 2 {
		w.run(t.Lease) // Let pending grants arrive: with the witness vote, a grant can be committed without its recipient.
	}
	d := w.randomDuration(t.Dead/2, min(3*t.Dead, t.Lease-t.StopBudget-t.Renew-t.Retry))
	for _, m := range w.machines {
		if n := w.ledger.head.Node(m.name); n != nil && len(w.ledger.head.OwnedGroups(m.name, n.Up.Boot)) == 0 {
			w.pauseDaemon(m, d+w.randomDuration(0, t.Interval/4))
		}
	}
	w.run(d + t.OwnerLostTimeout())
}

// pauseDaemon pauses the machine's daemon for d, as SIGSTOP and SIGCONT would.
func (w *World) pauseDaemon(m *machine, d time.Duration) {
	p := m.proc
	if p == nil || p.paused || m.power == hibernated {
		return
	}
	w.tracef("fault: %s: picket is paused for %v", m.name, d)
	p.pause()
	w.after(d, p.resume)
}

// randomFaultDuration returns a random duration between 100 ms and 90 s, with short, medium and long faults
// equally likely.
func (w *World) randomFaultDuration() time.Duration {
	switch w.rng.IntN(3) {
	case 0:
		return w.randomDuration(100*time.Millisecond, 2*time.Second)
	case 1:
		return w.randomDuration(time.Second, 15*time.Second)
	}
	return w.randomDuration(10*time.Second, 90*time.Second)
}

// injectNetworkFault causes a temporary partition, packet loss or loss of carrier.
func (w *World) injectNetworkFault() {
	m, d := w.randomMachine(), w.randomFaultDuration()
	o := w.randomOtherMachine(m)
	undo := func() {}
	switch w.rng.IntN(6) {
	case 0:
		w.tracef("fault: %s is cut off for %v", m.name, d)
		n := []nic{{outCut: true, inCut: true}, {outCut: true}, {inCut: true}, {noCarrier: true}}[w.rng.IntN(4)]
		m.setNIC(0, n)
		m.setNIC(1, n)
		undo = func() { m.setNIC(0, nic{}); m.setNIC(1, nic{}) }
	case 1:
		w.tracef("fault: %s does not reach %s for %v", m.name, o.name, d)
		w.setBlocked(m.name, o.name, true)
		undo = func() { w.setBlocked(m.name, o.name, false) }
	case 2:
		w.tracef("fault: %s and %s cannot reach each other for %v", m.name, o.name, d)
		w.setBlocked(m.name, o.name, true)
		w.setBlocked(o.name, m.name, true)
		undo = func() { w.setBlocked(m.name, o.name, false); w.setBlocked(o.name, m.name, false) }
	case 3:
		w.tracef("fault: packets are lost for %v", d)
		w.net.loss = 1 + w.rng.IntN(50)
		undo = func() { w.net.loss = 0 }
	case 4:
		w.tracef("fault: all nodes are isolated for %v", d)
		for _, x := range w.machines {
			x.setNIC(0, nic{outCut: true})
			x.setNIC(1, nic{outCut: true})
		}
		undo = func() {
			for _, x := range w.machines {
				x.setNIC(0, nic{})
				x.setNIC(1, nic{})
			}
		}
	case 5:
		i := w.rng.IntN(2)
		w.tracef("fault: %s loses %s for %v", m.name, nicName(i), d)
		m.setNIC(i, nic{noCarrier: true})
		undo = func() { m.setNIC(i, nic{}) }
	}
	w.after(d, func() { w.tracef("heal: network of %s", m.name); undo() })
}

// injectProcessFault temporarily kills, pauses or gracefully stops a daemon, or freezes its machine.
func (w *World) injectProcessFault() {
	m, d := w.randomMachine(), w.randomFaultDuration()
	switch w.rng.IntN(5) {
	case 0:
		if p := w.leader(); p != nil {
			m = p.m // Killing the leader is the most revealing case.
		}
		fallthrough
	case 1:
		w.tracef("fault: %s: picket is killed, for %v", m.name, d)
		m.killDaemon()
		w.after(d, m.startDaemon)
	case 2:
		w.pauseDaemon(m, d)
	case 3:
		if m.isOn() && !m.frozen {
			w.tracef("fault: %s is paused, including its kernel, for %v", m.name, d)
			m.freeze()
			w.after(d, m.thaw)
		}
	case 4:
		if p := m.proc; p != nil {
			w.tracef("fault: %s stops picket cleanly for %v", m.name, d)
			p.stopViaServiceManager()
			w.after(d+10*time.Second, m.startDaemon)
		}
	}
}

// injectPowerFault powers off or reboots a machine, or makes its BMC misbehave for a while.
func (w *World) injectPowerFault() {
	m, d := w.randomMachine(), w.randomFaultDuration()
	b := &m.bmc
	switch w.rng.IntN(9) {
	case 0, 1:
		m.powerOff("power cut")
		if w.chance(50) {
			m.powerOn(d)
		}
	case 2:
		w.tracef("fault: the power cable of %s is unplugged for %v", m.name, d)
		m.pluggedIn = false
		m.powerOff("cord pulled")
		w.after(d, func() { m.pluggedIn = true; m.powerOn(time.Second) })
	case 3:
		m.reset("it reboots")
	case 4:
		w.tracef("fault: the BMC of %s is slow for %v", m.name, d)
		b.latency, b.effectDelay = w.randomDuration(time.Second, 3500*time.Millisecond), w.randomDuration(0, 20*time.Second)
		w.after(d, func() { b.latency, b.effectDelay = 20*time.Millisecond, 0 })
	case 5:
		w.tracef("fault: the BMC of %s is dead for %v", m.name, d)
		b.dead = true
		w.after(d, func() { b.dead = false })
	case 6:
		w.tracef("fault: the BMC of %s acknowledges but ignores commands for %v", m.name, d)
		b.lieMode = "ok"
		w.after(d, func() { b.lieMode = "" })
	case 7:
		w.tracef("fault: the BMC address of %s leads to another machine for %v", m.name, d)
		b.guid = w.randomOtherMachine(m).uuid
		w.after(d, func() { b.guid = m.uuid })
	case 8:
		o := w.randomOtherMachine(m)
		w.tracef("fault: %s cannot reach the BMC of %s for %v", o.name, m.name, d)
		if b.unreachableFrom == nil {
			b.unreachableFrom = map[ids.Node]bool{}
		}
		b.unreachableFrom[o.name] = true
		w.after(d, func() { delete(b.unreachableFrom, o.name) })
	}
}

// injectServiceFault makes one operation of a group fail, hang or finish late on one machine for a while, and
// then runs an operator command.
func (w *World) injectServiceFault() {
	m, d := w.randomMachine(), w.randomFaultDuration()
	g := groupName(w.rng.IntN(w.opt.Groups))
	what := []string{"start", "start", "stop", "monitor"}[w.rng.IntN(4)] + " " + string(g)
	mode := []string{"fail", "hang", "late"}[w.rng.IntN(3)]
	w.tracef("fault: on %s, %s will %s for %v", m.name, what, mode, d)
	m.opFaults[what] = mode
	w.after(d, func() { delete(m.opFaults, what) })
	w.runRoutineCommand()
}

// runRoutineCommand runs a random everyday operator command, such as a move, a standby or a restart of picket.
func (w *World) runRoutineCommand() {
	m := w.randomMachine()
	g := groupName(w.rng.IntN(w.opt.Groups))
	if w.opt.Orders && w.chance(40) {
		w.runTimedOverride(m.name, g)
		return
	}
	switch w.rng.IntN(8) {
	case 0, 1, 2:
		w.submitOperatorCommand(state.Move{Group: g, To: m.name, Operator: "root"})
	case 3:
		w.submitOperatorCommand(state.NodeMode{Node: m.name, Standby: true, Operator: "root"})
		w.after(w.randomFaultDuration(), func() { w.submitOperatorCommand(state.NodeMode{Node: m.name, Operator: "root"}) })
	case 4:
		w.submitOperatorCommand(state.GroupMode{Group: g, Stopped: true, Operator: "root"})
		w.after(w.randomFaultDuration(), func() { w.submitOperatorCommand(state.GroupMode{Group: g, Operator: "root"}) })
	case 5:
		w.submitOperatorCommand(state.Cleanup{Group: g, Operator: "root"})
	case 6:
		if p := m.proc; p != nil && (!w.gentle || w.isHealthy()) {
			w.tracef("operator: %s stops picket", m.name)
			p.stopViaServiceManager()
			w.after(w.randomDuration(5*time.Second, 40*time.Second), m.startDaemon)
		}
	case 7:
		if n := w.ledger.head.Node(m.name); n != nil && !w.gentle && n.Up.Gen != 0 {
			cmd := state.FenceIntent{Target: n.Up, Operator: "root", Reason: reason.New(reason.OperatorFence, "why", "drill")}
			if nc := w.ledger.head.Config.Node(m.name); n.Standby && nc != nil && len(nc.Fence) > 0 {
				cmd.Drill = nc.Fence[0].ID // The drill is refused if anything depends on the node.
			}
			w.submitOperatorCommand(cmd)
		}
	}
}

// stopViaServiceManager asks the service manager to stop the daemon. A later start waits until the process has exited.
func (p *process) stopViaServiceManager() {
	p.terminating = true
	p.runOrQueue(p.deliverSIGTERM)
}

// deliverSIGTERM delivers SIGTERM to the core.
func (p *process) deliverSIGTERM() { p.step(core.Shutdown{}) }
