package sim

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Services that give trouble for less than they may: nothing of it may cost a machine its power, or restart what runs.

// injectTransientServiceFault has a stop fail for half of its time at most, or one check have no answer.
func (w *World) injectTransientServiceFault() {
	g := groupName(w.rng.IntN(w.opt.Groups))
	if w.chance(50) {
		m := w.randomMachine()
		w.tracef("fault: on %s, one monitor of %s has no answer", m.name, g)
		m.opFaults["monitor "+string(g)] = "once"
		return
	}
	owner := w.ledger.head.Group(g)
	if owner == nil || owner.Epoch == 0 {
		return
	}
	m, what := w.machine(owner.Owner.Node), "stop "+string(g)
	d := w.randomDuration(0, owner.HeldStop/2)
	w.tracef("fault: on %s, %s fails for %v", m.name, what, d)
	m.opFaults[what] = "fail"
	w.runCommand(state.Move{Group: g, To: w.randomOtherMachine(m).name, Operator: "root"})
	w.after(d, func() { delete(m.opFaults, what) })
}

// consumeHang reports whether an operation has no answer in its time; one that has none once has the next time.
func (m *machine) consumeHang(mode string, group ids.Group) bool {
	if mode == "once" {
		delete(m.opFaults, "monitor "+string(group))
	}
	return mode == "once" || mode == "hang"
}

// checkMonitorFailure finds what is restarted although it runs, where nothing but single checks had no answer.
func (w *World) checkMonitorFailure(index uint64, cmd state.MonitorFailed) {
	m := w.machine(cmd.Inc.Node)
	if w.gentle && m.isOn() && m.boot == cmd.Inc.Boot && m.running[cmd.Resource] != nil {
		w.violationf("[%d] %s failed on %s by the log, and runs: %s", index, cmd.Resource, cmd.Inc.Node, cmd.Why)
	}
}
