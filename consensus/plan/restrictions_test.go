package plan_test

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestPlannerFollowsRestrictions checks the decisions under each restriction of node n1 against its row of the table in
// package state, so that a new restriction cannot be left out of the planner.
func TestPlannerFollowsRestrictions(t *testing.T) {
	running := []string{"grant web n1", "started web"}
	grantsToN1 := func(op plan.Op) bool { g, ok := op.Cmd.(state.Grant); return ok && g.To.Node == "n1" }
	revokes := func(op plan.Op) bool { _, ok := op.Cmd.(state.Revoke); return ok }
	fences := func(op plan.Op) bool { _, ok := op.Cmd.(state.FenceIntent); return ok }
	cases := []struct {
		name     string
		nodes    string
		commands []string
		facts    string
		matches  func(plan.Op) bool
		want     func(state.Restriction) bool
	}{
		{"grants the group to its preferred node", "n1,n2", nil, "", grantsToN1,
			func(r state.Restriction) bool {
				return !r.Forbids(state.ActGrant) && r != state.RestrictionSuspendedDrain
			}},
		{"grants the group to its only node", "n1", nil, "", grantsToN1,
			func(r state.Restriction) bool { return !r.Forbids(state.ActLastResort) }},
		{"revokes a group that can move", "n1,n2", running, "", revokes,
			func(r state.Restriction) bool { return r.Forbids(state.ActKeepMovable) }},
		{"revokes a group that cannot move", "n1", running, "", revokes,
			func(r state.Restriction) bool { return r.Forbids(state.ActKeep) }},
		{"fences the lost owner", "n1,n2", running, "node n1 silent=30s agreed", fences,
			func(r state.Restriction) bool { return !r.Forbids(state.ActFence | state.ActManage) }},
	}
	for _, c := range cases {
		base, err := scenario.ThreeNodes(state.Format, "group web "+c.nodes+" ip1", c.commands...)
		if err != nil {
			t.Fatal(err)
		}
		for r := range state.AllRestrictions.All() {
			s := scenario.Restrict(base, r, "n1", "web")
			f, err := parseFacts(s, c.facts)
			if err != nil {
				t.Fatal(err)
			}
			p := plan.Decide(s, f)
			for _, op := range p.Ops {
				mustApply(t, s, op.Cmd)
			}
			if got := slices.ContainsFunc(p.Ops, c.matches); got != c.want(r) {
				t.Errorf("restriction %d: the planner %s: %t, but the table implies %t:\n%s", r, c.name, got, c.want(r), plan.Render(p))
			}
		}
	}
}

// TestRestrictionsAreExplained checks that the operator is told about each restriction that keeps a group down.
func TestRestrictionsAreExplained(t *testing.T) {
	base, err := scenario.ThreeNodes(state.Format, "group web n1 ip1")
	if err != nil {
		t.Fatal(err)
	}
	for r := range state.AllRestrictions.Forbidding(state.ActGrant).All() {
		s := scenario.Restrict(base, r, "n1", "web")
		f, err := parseFacts(s, "")
		if err != nil {
			t.Fatal(err)
		}
		p := plan.Decide(s, f)
		why := p.Groups[0].Nodes[0].Reason
		if r.Forbids(state.ActLastResort) && !r.IsOfGroup() || r == state.RestrictionBan {
			if why.Advice() == "" || !slices.Contains(r.Codes(), why.Code) || !plan.IsOperatorClearable(why.Code) {
				t.Errorf("restriction %d excludes the node with %q, which needs a remedy, and an entry in both restrictionTable and operatorClearableCodes", r, why)
			}
		}
		for _, c := range p.Conditions {
			if slices.Contains(r.Codes(), c.Reason.Code) && reason.Explain(c.Reason.Code).Severity == reason.Warning && !r.IsRequested() {
				t.Errorf("restriction %d causes the warning %q, and therefore alerts; if an operator requests it, say so in restrictionTable", r, c.Reason)
			}
		}
	}
}
