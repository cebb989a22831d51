package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
)

// inspectInterval is the interval at which the world inspects each process.
const inspectInterval = 25 * time.Millisecond

// scheduleWake arranges for a Tick at the time that the core has asked for. The core gets no periodic ticks, so
// a wait that it fails to announce is not noticed in time. If the core has postponed its wake time when the
// timer fires, the timer is set again.
func (p *process) scheduleWake() {
	at := p.core.NextWakeTime()
	if p.wakeAt != 0 && p.wakeAt <= at {
		return
	}
	p.wakeAt = at
	p.after(at-p.m.clock(), func() {
		if p.wakeAt != at {
			return
		}
		if p.wakeAt = 0; p.m.clock() < p.core.NextWakeTime() {
			p.scheduleWake()
			return
		}
		p.step(core.Tick{})
	})
}

// runPeriodicChecks runs the periodic checks of a process's leases and of the leader's reasons, without influencing a
// correct core. With Options.Early, it also sends an early Tick and checks that the core has nothing to do
// before its requested wake time.
func (p *process) runPeriodicChecks() {
	w := p.m.w
	if p.stall.active {
		return
	}
	if left := p.core.NextWakeTime() - p.m.clock(); w.opt.Early && left > 0 && !p.m.cpuQueue.isBusy(w) {
		p.core.SetRawClock(p.m.rawClock())
		for _, a := range p.core.Step(p.m.clock(), core.Tick{}) {
			w.violationf("%s: %T, %v before core wanted to be woken", p.m.name, a, left)
			p.execute(a)
		}
		if p.dead {
			return
		}
		p.scheduleWake()
		v := p.core.View()
		if left = p.core.NextWakeTime() - p.m.clock(); v.Leading && len(v.Plan.Ops) > 0 && left > 2*inspectInterval {
			w.violationf("%s leads, would want %s by now and decides in %v only", p.m.name, v.Plan.Ops[0].Key, left)
		}
	}
	w.checkLeaseExpiry(p)
	if p.inspections++; p.raft.role == leaderRole && (p.raft.st.Index != p.audit.explainedIndex || p.inspections%8 == 0) {
		w.checkReasons(p)
		w.updateOverruleFlags(p)
	}
}
