package sim

import (
	"strings"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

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
