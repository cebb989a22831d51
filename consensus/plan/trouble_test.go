package plan_test

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// TestTroubleSuggestsRollback checks that the trouble of a group that has kept failing since a configuration
// change suggests a rollback, unless that change was itself a rollback or cannot make a resource fail.
func TestTroubleSuggestsRollback(t *testing.T) {
	for _, c := range []struct {
		operator, change string
		told             bool
	}{
		{"root", "has other timeouts", true},
		{state.RollbackOperatorLabel("root", 1), "has other timeouts", false},
		{"root", "has a changed client_check", false},
		{"root", "drains its connections for 2s before a planned stop", false},
	} {
		s, f := healthyCluster(t, 1)
		g := &s.Groups[0]
		s.Revision = 2
		s.History = []state.Revision{{Revision: 1, Operator: "root"},
			{Revision: 2, Operator: c.operator, Summary: []string{"group " + string(g.Name) + " " + c.change}}}
		g.Failures = []state.Failure{{Node: g.Owner.Node, Why: "it is gone", Index: 5, Recent: []uint64{3, 4, 5}}}
		got := plan.Troubles(s, f, plan.Decide(s, f), nil)
		if len(got) != 1 || strings.Contains(got[0].Action, "picket config rollback 1") != c.told ||
			strings.Contains(got[0].Cause, "revision 2") != c.told {
			t.Errorf("revision applied by %s: got troubles %+v, want one that suggests a rollback only where expected", c.operator, got)
		}
	}
}
