package sim

import (
	"strings"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// checkWhy holds a leader to its answers: in every state of every run, whatever an operator may ask of a
// group, a node or the cluster has an answer: a state, a code of the catalogue, and a sentence without an
// empty place in it. "Unknown" is not an answer.
func (w *World) checkWhy(p *process) {
	if p.dead {
		return
	}
	v := p.c.View()
	if !v.Leading || v.Facts.Self == "" {
		return
	}
	w.explained(p, v.Plan)
	if v.State.Index == p.watch.explained {
		return
	}
	p.watch.explained = v.State.Index
	// The leader's own plan may be older than the newest entries; nobody may be missing from a new one.
	now := plan.Decide(v.State, v.Facts)
	w.explained(p, now)
	named := map[string]bool{}
	for _, g := range now.Groups {
		named["group "+string(g.Name)] = true
	}
	for _, n := range now.Nodes {
		named["node "+string(n.Name)] = true
	}
	for _, g := range v.State.Groups {
		if !named["group "+string(g.Name)] {
			w.violation("%s leads but has no explanation for group %s", p.m.name, g.Name)
		}
	}
	for _, n := range v.State.Nodes {
		if !named["node "+string(n.Name)] {
			w.violation("%s leads but has no explanation for node %s", p.m.name, n.Name)
		}
	}
}

func (w *World) explained(p *process, pl plan.Plan) {
	for _, g := range pl.Groups {
		w.answered(p, "group "+string(g.Name), g.State, g.Reason)
		for _, n := range g.Nodes {
			w.answered(p, "group "+string(g.Name)+" on "+string(n.Node), n.Is, n.Reason)
		}
	}
	for _, n := range pl.Nodes {
		if n.State != "online" || !n.Reason.IsZero() { // that a node is online needs no reason
			w.answered(p, "node "+string(n.Name), n.State, n.Reason)
		}
	}
	for _, c := range pl.Conditions {
		w.answered(p, "the condition of "+c.Subject, "shown", c.Reason)
	}
}

func (w *World) answered(p *process, what, is string, r reason.Reason) {
	text := r.Text()
	switch {
	case is == "":
		w.violation("%s: %s has no state", p.m.name, what)
	case r.IsZero():
		w.violation("%s: %s is %s without a reason", p.m.name, what, is)
	case text == string(r.Code):
		w.violation("%s: %s is %s for %s, which is not in the catalogue", p.m.name, what, is, r.Code)
	case strings.TrimSpace(text) == "" || strings.ContainsAny(text+r.Action(), "{}"):
		w.violation("%s: %s is %s: the sentence %q has an unfilled placeholder", p.m.name, what, is, text+" / "+r.Action())
	}
}
