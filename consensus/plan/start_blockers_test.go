package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// TestStartBlockersPutGroupAtRisk checks that a running group that could start on no other node is reported as
// at risk, with the blocker as the cause.
func TestStartBlockersPutGroupAtRisk(t *testing.T) {
	s, f := healthyCluster(t, 1)
	g := s.Groups[0]
	var list []plan.StartBlocker
	for _, n := range s.Config.Groups[0].Nodes {
		if n != g.Owner.Node {
			list = append(list, plan.StartBlocker{Group: g.Name, Resource: s.Config.Groups[0].Resources[0].ID, Node: n, Why: "the package is gone"})
		}
	}
	f.Cannot = list
	survivals := plan.PredictSurvival(s, f, plan.Assumptions{})
	got := plan.Troubles(s, f, plan.Decide(s, f), survivals)
	if len(got) != 1 || got[0].Down || !strings.Contains(got[0].Cause, "the package is gone") ||
		!strings.HasPrefix(got[0].Cause, "no node can take over if "+string(g.Owner.Node)) {
		t.Errorf("%+v of %+v", got, survivals)
	}
	for _, x := range survivals {
		if x.OK == (x.Node == ids.Node(g.Owner.Node)) {
			t.Errorf("wrong prediction for the failure of %s: %+v; want only the owner's failure to be unsurvivable", x.Node, x)
		}
		if text := x.Reason.Text(); strings.Contains(text, string(x.Node)) {
			t.Errorf("the hypothetical failure of %s is described as if it had happened: %s", x.Node, text)
		}
	}
}

// TestStartBlockerAllowsLastResort checks that a start blocker, which may be wrong, does not prevent a retry
// when the group has exceeded its restart limit on every node.
func TestStartBlockerAllowsLastResort(t *testing.T) {
	s, f := healthyCluster(t, 1)
	s = mustApply(t, s, state.Released{Group: s.Groups[0].Name, Inc: s.Groups[0].Owner, Epoch: s.Groups[0].Epoch})
	g, conf := &s.Groups[0], s.Config.Groups[0]
	for _, n := range conf.Nodes {
		g.Failures = append(g.Failures, state.Failure{Node: n, Index: 1, Count: 4, Recent: []uint64{1, 1, 1, 1}, Barred: true, Why: "it crashed"})
		for _, r := range conf.Resources {
			f.Cannot = append(f.Cannot, plan.StartBlocker{Group: g.Name, Resource: r.ID, Node: n, Why: "it seems to be gone"})
		}
	}
	f.Failures = []plan.FailureFact{{Entry: 1, Age: time.Minute}}
	if p := plan.Decide(s, f); p.Groups[0].State != "starting" {
		t.Error(plan.Render(p))
	}
}
