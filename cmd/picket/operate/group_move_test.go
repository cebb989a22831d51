package operate

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestExclusion: a move to a node that may not own the group says why it waits.
func TestExclusion(t *testing.T) {
	p := plan.Plan{
		Groups: []plan.GroupView{{
			Name: "web",
			Nodes: []plan.Verdict{
				{Node: "a", Is: "excluded", Reason: reason.New(reason.NodeStandby, "node", "a")},
				{Node: "b", Is: "eligible", Reason: reason.New(reason.Eligible, "node", "b")},
			},
		}},
	}
	if got := exclusion(p, "web", "a").Text(); got != "a is on standby" {
		t.Errorf("%q", got)
	}
	if b, db := exclusion(p, "web", "b"), exclusion(p, "db", "a"); !b.IsZero() || !db.IsZero() {
		t.Errorf("%v, %v", b, db)
	}
}

// A move names the groups that have to give way, whichever of the two has the rule.
func TestInTheWay(t *testing.T) {
	on := func(g ids.Group, n ids.Node) state.Group {
		return state.Group{Name: g, Epoch: 1, Owner: ids.Incarnation{Node: n}}
	}
	s := state.State{
		Config: state.Config{Groups: []state.GroupConfig{{Name: "a", Apart: []ids.Group{"db"}}, {Name: "b"}, {Name: "c"},
			{Name: "db", Apart: []ids.Group{"b", "e"}}, {Name: "e"}}},
		Groups: []state.Group{on("a", "n2"), on("b", "n2"), on("c", "n2"), on("db", "n1"), on("e", "n3")},
	}
	if got := inTheWay(&s, "db", "n2"); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("%q", got)
	}
}

// Who puts a node on standby is told what does not move away.
func TestStandbyBut(t *testing.T) {
	s := control.Status{
		Groups: []control.GroupStatus{{Name: "web", Owner: "n1", State: "held", Reason: control.ReasonText{Text: "n1 is not proven off"}}},
		Survives: &control.Promise{Nodes: []control.PromiseNode{{Node: "n2", Down: []string{"db"},
			Reason: &control.ReasonText{Code: string(reason.NoCandidate), Text: "no other node may"}}}},
	}
	for node, want := range map[string]string{
		"n1": "HELD all the same, and served by nobody: web: n1 is not proven off. What helps: picket status",
		"n2": "DOWN until n2 is online again: db: no other node may.",
		"n3": "",
	} {
		if got := standbyBut(s, node); got != want {
			t.Errorf("%s: %q", node, got)
		}
	}
}
