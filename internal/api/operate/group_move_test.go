package operate

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestExclusionReason checks that a reason is returned only for a node that the plan excludes from the given
// group.
func TestExclusionReason(t *testing.T) {
	p := plan.Plan{
		Groups: []plan.GroupView{{
			Name: "web",
			Nodes: []plan.Verdict{
				{Node: "a", Is: "excluded", Reason: reason.New(reason.NodeStandby, "node", "a")},
				{Node: "b", Is: "eligible", Reason: reason.New(reason.Eligible, "node", "b")},
			},
		}},
	}
	if got := exclusionReason(p, "web", "a").Text(); got != "a is on standby" {
		t.Errorf("%q", got)
	}
	if b, db := exclusionReason(p, "web", "b"), exclusionReason(p, "db", "a"); !b.IsZero() || !db.IsZero() {
		t.Errorf("%v, %v", b, db)
	}
}

// TestTargetObstacle checks that a move to an eligible node that is worse than the owner names that node's fault.
func TestTargetObstacle(t *testing.T) {
	g := plan.GroupView{State: string(state.GroupRunning), Nodes: []plan.Verdict{
		{Node: "a", Is: plan.VerdictExcluded, Reason: reason.New(reason.NodeStandby)},
		{Node: "b", Is: plan.VerdictEligible, Reason: reason.New(reason.NoCarrier)},
		{Node: "c", Is: plan.VerdictEligible, Reason: reason.New(reason.Eligible)},
		{Node: "d", Is: plan.VerdictOwner, Reason: reason.New(reason.Adopted)},
	}}
	for to, want := range map[ids.Node]reason.Code{"a": reason.NodeStandby, "b": reason.NoCarrier, "c": "", "d": ""} {
		if got := targetObstacle(g, to).Code; got != want {
			t.Errorf("%s: got %q, want %q", to, got, want)
		}
	}
	g.State = string(state.GroupHeld)
	if got := targetObstacle(g, "b"); !got.IsZero() {
		t.Errorf("a held group waits for %v", got)
	}
}

// TestConflictingGroups checks that a move names the groups that must leave the target, whichever of the two
// groups has the constraint.
func TestConflictingGroups(t *testing.T) {
	on := func(g ids.Group, n ids.Node) state.Group {
		return state.Group{Name: g, Epoch: 1, Owner: ids.Incarnation{Node: n}}
	}
	s := state.State{
		Format: state.Format,
		Config: state.Config{Groups: []state.GroupConfig{{Name: "a", Apart: []ids.Group{"db"}}, {Name: "b"}, {Name: "c"},
			{Name: "db", Apart: []ids.Group{"b", "e"}}, {Name: "e"}}},
		Groups: []state.Group{on("a", "n2"), on("b", "n2"), on("c", "n2"), on("db", "n1"), on("e", "n3")},
	}
	if got := antiColocatedGroupsOn(&s, "db", "n2"); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("%q", got)
	}
}

// newMoveTestCluster returns a cluster whose group web is on node1. If missingScript is set, the plan excludes
// node2 because it lacks the group's script.
func newMoveTestCluster(phase state.Phase, to ids.Node, missingScript bool) (*clustertest.Cluster, *Operations) {
	up := func(n ids.Node) ids.Incarnation { return ids.Incarnation{Node: n, Boot: "a", Gen: 1} }
	c := &clustertest.Cluster{Name: "node1", Led: "node1"}
	c.SetState(state.State{
		Format: state.Format,
		Nodes:  []state.Node{{Name: "node1", Role: state.Member, Up: up("node1")}, {Name: "node2", Role: state.Member, Up: up("node2")}},
		Config: state.Config{Groups: []state.GroupConfig{{Name: "web", Nodes: []ids.Node{"node2", "node1"}}}},
		Groups: []state.Group{{Name: "web", Owner: up("node1"), Epoch: 1, Phase: phase, MoveTo: to}},
	})
	found := plan.StartBlocker{Group: "web", Node: "node2", Why: "its script is missing"}
	other := plan.Verdict{Node: "node2", Is: "eligible"}
	if missingScript {
		other.Is, other.Reason = "excluded", found.Reason()
	}
	return c, New(Options{
		Cluster: c,
		Log:     slog.New(slog.DiscardHandler),
		Founded: func(context.Context) bool { return true },
		Lacks:   func(context.Context) []plan.StartBlocker { return []plan.StartBlocker{found} },
		View: func(context.Context) (core.View, error) {
			return core.View{Leading: true, Facts: plan.Facts{Self: c.Name}, Plan: plan.Plan{Groups: []plan.GroupView{{Name: "web", Nodes: []plan.Verdict{other}}}}}, nil
		},
	}, cluster.CallMux{})
}

// TestMoveBack checks that the later of two moves wins, even if its target is the node that has not released
// the group yet.
func TestMoveBack(t *testing.T) {
	for _, x := range []struct {
		phase      state.Phase
		to, wanted ids.Node
		text       string
	}{
		{state.PhaseStarted, "", "", "nothing to do"},
		{state.PhaseStarted, "node2", "", "will stay on node1"},
		{state.PhaseRevoked, "node2", "node1", "will move to node1"},
	} {
		c, r := newMoveTestCluster(x.phase, x.to, false)
		a, err := r.Operate(t.Context(), control.Operation{Kind: groupMove.Kind, Group: "web", To: "node1"})
		if got := c.State().Groups[0].MoveTo; err != nil || !strings.Contains(a.Text, x.text) || got != x.wanted {
			t.Errorf("phase %s, moving to %q: got response %q, error %v, MoveTo %q", x.phase, x.to, a.Text, err, got)
		}
	}
}

// TestForcedMove checks that a move to a node that lacks a prerequisite requires --force, whether the operator
// names that node or it is the only alternative.
func TestForcedMove(t *testing.T) {
	for _, to := range []string{"node2", ""} {
		c, r := newMoveTestCluster(state.PhaseStarted, "", true)
		op := control.Operation{Kind: groupMove.Kind, Group: "web", To: to}
		_, err := r.Operate(t.Context(), op)
		wantRefused(t, err, "its script is missing")
		op.Force = true
		if _, err := r.Operate(t.Context(), op); err != nil || c.State().Groups[0].MoveTo != "node2" {
			t.Errorf("--to %q --force: %v", to, err)
		}
	}
}
