package status

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// proberStateUnknown is the state of a prober that has no fresh result.
const proberStateUnknown = "unknown"

// renderClientCheck returns the status of a group's client check, or nil if it has none.
func renderClientCheck(v core.View, g *state.Group) *control.ClientCheckStatus {
	conf := v.State.Config.Group(g.Name)
	if conf == nil || conf.ClientCheck == nil {
		return nil
	}
	out := &control.ClientCheckStatus{
		Kind:      conf.ClientCheck.Probe.Kind,
		Target:    conf.ClientCheck.Target,
		Moves:     g.ClientFailures.Moves,
		MoveLimit: plan.ClientCheckMoveLimit(conf),
	}
	for _, x := range g.ClientFailures.Nodes {
		out.FailedOn = append(out.FailedOn, string(x.Node))
	}
	if !v.Leading || v.State.ClientCheckRun(g.Name) == 0 {
		return out
	}
	results := v.Facts.ClientCheckResults(&v.State, g.Name)
	for _, n := range v.State.Nodes {
		if n.Name == g.Owner.Node {
			continue
		}
		p := control.ProberStatus{Node: string(n.Name), State: proberStateUnknown}
		if i := slices.IndexFunc(results, func(x plan.ClientCheckFact) bool { return x.Node == n.Name }); i >= 0 {
			p.State, p.Discounted, p.Text = string(results[i].Outcome), results[i].Discounted, results[i].Why
		}
		out.Probers = append(out.Probers, p)
	}
	return out
}

// explainClientCheck returns a line for each node that probes the group.
func explainClientCheck(v core.View, g *state.Group) (out []control.WhyLine) {
	c := renderClientCheck(v, g)
	if c == nil {
		return nil
	}
	for _, p := range c.Probers {
		text := cmp.Or(p.Text, map[string]string{
			string(plan.ProbeReachable): c.Target + " responds",
			string(plan.ProbePending):   "no probe has been conclusive since the group started",
			proberStateUnknown:          p.Node + " has not reported a result",
		}[p.State], "the probes do not succeed")
		if p.Discounted {
			text += "; this does not count, because " + p.Node + " also failed while another node succeeded"
		}
		out = append(out, control.WhyLine{Name: "probe from " + p.Node, Verdict: p.State, Text: text, Source: control.SourceLeader, AgeMS: -1})
	}
	return out
}
