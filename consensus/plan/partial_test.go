package plan_test

import (
	"reflect"
	"slices"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// checkPartialPlans checks that a decision for any one group has the operations of the complete plan p for that group and
// for the cluster as a whole, and none that p lacks.
func checkPartialPlans(t failer, s state.State, f plan.Facts, p plan.Plan) {
	t.Helper()
	lacks := func(p plan.Plan, op plan.Op) bool {
		return !slices.ContainsFunc(p.Ops, func(x plan.Op) bool { return reflect.DeepEqual(x, op) })
	}
	for _, g := range s.Groups {
		partial := plan.DecideFor(s, f, func(x *state.Group) bool { return x.Name == g.Name })
		for _, op := range partial.Ops {
			if lacks(p, op) {
				t.Fatalf("only the plan for group %s has %#v", g.Name, op)
			}
		}
		for _, op := range p.Ops {
			if _, ok := op.Cmd.(state.ConfigRollback); ok {
				continue // Only a complete plan rolls back.
			}
			group := state.MovedGroup(op.Cmd)
			if e, ok := op.Cmd.(state.Expire); ok && e.Group != "" && s.Group(e.Group).ClientFailures.Entry == e.Entry {
				group = e.Group
			}
			if (group == "" || group == g.Name) && lacks(partial, op) {
				t.Fatalf("the plan for group %s lacks %#v", g.Name, op)
			}
		}
		if partial.Next[g.Name] != p.Next[g.Name] || partial.Yield != p.Yield {
			t.Fatalf("the plan for group %s has Next %v and Yield %t, want %v and %t", g.Name, partial.Next, partial.Yield, p.Next, p.Yield)
		}
	}
}
