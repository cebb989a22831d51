package sim

import (
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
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

// checkReasons checks that the leader can explain every group, node and condition in its current state. Each
// explanation must have a state, a reason code from the catalogue, and a message without unfilled placeholders.
func (w *World) checkReasons(p *process) {
	if p.dead {
		return
	}
	v := p.core.View()
	if !v.Leading || v.Facts.Self == "" {
		return
	}
	w.checkPlanReasons(p, v.Plan)
	if v.State.Index == p.audit.explainedIndex {
		return
	}
	p.audit.explainedIndex = v.State.Index
	// The leader's cached plan may predate the newest entries, so only a fresh plan must cover every group and
	// node.
	now := plan.Decide(v.State, v.Facts)
	w.checkPlanReasons(p, now)
	for _, t := range plan.Troubles(v.State, v.Facts, now, nil) { // Every leader computes them, so a panic would end one daemon after another.
		if t.Problem.Code == "" {
			w.violationf("%s leads but has no reason code for the trouble of %v", p.m.name, t.Groups)
		}
	}
	named := map[string]bool{}
	for _, g := range now.Groups {
		named["group "+string(g.Name)] = true
	}
	for _, n := range now.Nodes {
		named["node "+string(n.Name)] = true
	}
	for _, g := range v.State.Groups {
		if !named["group "+string(g.Name)] {
			w.violationf("%s leads but has no explanation for group %s", p.m.name, g.Name)
		}
	}
	for _, n := range v.State.Nodes {
		if !named["node "+string(n.Name)] {
			w.violationf("%s leads but has no explanation for node %s", p.m.name, n.Name)
		}
	}
}

func (w *World) checkPlanReasons(p *process, pl plan.Plan) {
	for _, g := range pl.Groups {
		w.checkReason(p, "group "+string(g.Name), g.State, g.Reason)
		for _, n := range g.Nodes {
			w.checkReason(p, "group "+string(g.Name)+" on "+string(n.Node), n.Is, n.Reason)
		}
	}
	for _, n := range pl.Nodes {
		if !n.Is(state.NodeOnline) || !n.Reason.IsZero() { // An online node needs no reason.
			w.checkReason(p, "node "+string(n.Name), n.State, n.Reason)
		}
	}
	for _, c := range pl.Conditions {
		w.checkReason(p, "the condition of "+c.Subject, "shown", c.Reason)
	}
}

func (w *World) checkReason(p *process, subject, status string, r reason.Reason) {
	text := r.Text()
	switch {
	case status == "":
		w.violationf("%s: %s has no state", p.m.name, subject)
	case r.IsZero():
		w.violationf("%s: %s is %s without a reason", p.m.name, subject, status)
	case text == string(r.Code):
		w.violationf("%s: %s is %s for %s, which is not in the catalogue", p.m.name, subject, status, r.Code)
	case strings.TrimSpace(text) == "" || strings.ContainsAny(text+r.Advice(), "{}"):
		w.violationf("%s: %s is %s: the sentence %q has an unfilled placeholder", p.m.name, subject, status, text+" / "+r.Advice())
	}
}
