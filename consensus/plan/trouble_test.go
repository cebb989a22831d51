package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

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
		{"root", "keeps running: ip:10.9.0.1 is removed, ip:10.9.0.2 is new", true},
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

// TestTroubleJustAfterAnElection checks that a new leader does not take the Raft log's word that a group is running
// if it has reason to doubt that, and that an ordinary election raises no doubt.
func TestTroubleJustAfterAnElection(t *testing.T) {
	for name, c := range map[string]struct {
		change func(f *plan.Facts, owner *plan.NodeFact)
		want   string
	}{
		"ordinary election":                   {func(*plan.Facts, *plan.NodeFact) {}, ""},
		"quorum returns":                      {func(f *plan.Facts, _ *plan.NodeFact) { f.Leaderless = time.Minute }, "PROBABLY DOWN"},
		"quorum returns and the owner renews": {func(f *plan.Facts, x *plan.NodeFact) { f.Leaderless, x.TickAge = time.Minute, 0 }, ""},
		"owner is only presumed to answer":    {func(_ *plan.Facts, x *plan.NodeFact) { x.Ever, x.Silent, x.Answers = false, true, true }, "NOT RESPONDING"},
		"grant is replayed": {func(_ *plan.Facts, x *plan.NodeFact) {
			x.Ever, x.Silent, x.TickAge, x.NeverRenewed = false, true, 0, true
		}, "NOT RESPONDING"},
	} {
		s, f := healthyCluster(t, 1)
		i := slices.IndexFunc(f.Nodes, func(x plan.NodeFact) bool { return x.Name == s.Groups[0].Owner.Node })
		f.Self, f.Boot = f.Nodes[(i+1)%len(f.Nodes)].Name, ""
		f.Settled, f.Leaderless, f.Nodes[i].TickAge = 10*time.Millisecond, 100*time.Millisecond, -1
		c.change(&f, &f.Nodes[i])
		var got string
		for _, x := range plan.Troubles(s, f, plan.Decide(s, f), nil) {
			got += x.Impact()
		}
		if got != c.want {
			t.Errorf("%s: the impact is %q, want %q", name, got, c.want)
		}
	}
}
