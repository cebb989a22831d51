package metrics

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// collectTroubleCauseMetrics emits the leader's conditions and the nodes that cause each group's trouble. Alerting rules use
// them to distinguish the consequences of a failed node from a second fault.
func collectTroubleCauseMetrics(s metricSink, v core.View, st control.Status) {
	type series struct {
		r    metricFamily
		a, b string
	}
	done := map[series]bool{} // A duplicate series would fail the whole scrape.
	put := func(r metricFamily, a, b string) {
		if k := (series{r, a, b}); !done[k] {
			done[k] = true
			s.put(r, 1, a, b)
		}
	}
	for _, c := range st.Conditions {
		if c.Severity != "info" {
			put(metricCondition, c.Code, c.Subject)
		}
	}
	for _, t := range st.Troubles {
		for _, g := range t.Groups {
			for _, n := range st.Nodes {
				if isTroubleCause(v, t, ids.Group(g), n) {
					put(metricTroubleCause, g, n.Name)
				}
			}
		}
	}
}

// isTroubleCause reports whether node n causes the trouble t of the given group.
func isTroubleCause(v core.View, t control.Trouble, group ids.Group, n control.NodeStatus) bool {
	gv := plan.RootCauseGroup(v.Plan, group)
	if gv == nil || v.State.Group(gv.Name) == nil {
		return false
	}
	g, name, code := v.State.Group(gv.Name), ids.Node(n.Name), reason.Code(t.Code)
	offline, owns := !n.Is(state.NodeOnline), g.Epoch != 0 && g.Owner.Node == name
	isCandidate := slices.ContainsFunc(gv.Nodes, func(x plan.Verdict) bool { return x.Node == name })
	switch {
	case t.State != control.TroubleDanger && g.Epoch != 0:
		// A node that has rebooted still blocks the groups of its previous boot until fencing of that boot is
		// confirmed.
		return owns && (offline || v.State.OpenFence(name, g.Owner.Boot) != nil)
	case code == reason.StartFailedHere:
		return false // The start fails on the remaining nodes, which is a separate fault that must be reported.
	case code == reason.WaitsForNewer:
		return offline && slices.Contains(strings.Split(gv.Reason.Get("nodes"), ", "), n.Name)
	case t.State != control.TroubleDanger:
		return gv.Reason.Code == reason.NoCandidate && isCandidate && offline
	case code == reason.VoterDown:
		return n.Voter && offline
	case code == reason.FenceUnproven || code == reason.FenceIdentity:
		return owns
	}
	// The trouble has the code of the first node that is excluded from taking over.
	barred := slices.ContainsFunc(gv.Nodes, func(x plan.Verdict) bool { return x.Is == plan.VerdictExcluded && x.Reason.Code == code })
	return barred && isCandidate && !owns && (offline || n.Restriction().IsRequested())
}
