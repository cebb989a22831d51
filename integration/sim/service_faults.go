package sim

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// This file injects service faults that stay within the configured tolerances. They must not cause a node to be
// fenced or a running resource to be restarted.

// injectTransientServiceFault either makes one health check time out, or moves a group and makes its stop fail
// for at most half of the stop timeout.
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
	w.submitOperatorCommand(state.Move{Group: g, To: w.randomOtherMachine(m).name, Operator: "root"})
	w.after(d, func() { delete(m.opFaults, what) })
}

// consumeTimeoutFault reports whether an operation in the given fault mode times out. The mode "once" is cleared, so
// that the next health check succeeds.
func (m *machine) consumeTimeoutFault(mode string, group ids.Group) bool {
	if mode == "once" {
		delete(m.opFaults, "monitor "+string(group))
	}
	return mode == "once" || mode == "hang"
}

// flagSpuriousMonitorFailure reports a violation if a running resource is logged as failed in a gentle world, where
// only isolated health checks time out.
func (w *World) flagSpuriousMonitorFailure(index uint64, cmd state.MonitorFailed) {
	m := w.machine(cmd.Inc.Node)
	if w.gentle && m.isOn() && m.boot == cmd.Inc.Boot && m.running[cmd.Resource] != nil {
		w.violationf("[%d] %s failed on %s by the log, and runs: %s", index, cmd.Resource, cmd.Inc.Node, cmd.Why)
	}
}
