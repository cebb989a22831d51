package operate

import (
	"context"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

func leaderOfFormat(format int) *clustertest.Cluster {
	c := &clustertest.Cluster{Name: "node1", Led: "node1"}
	c.SetState(state.State{Format: format, Nodes: []state.Node{{Name: "node1", Role: state.Member}}})
	return c
}

// TestRepeatedUnderAnotherLeader: a repeat does not bring back what somebody has undone. While older nodes read the log it has
// no ids, and commands work as they did.
func TestRepeatedUnderAnotherLeader(t *testing.T) {
	for format, again := range map[int]bool{7: true, 8: false} {
		c := leaderOfFormat(format)
		old, _ := open(c)
		next, _ := open(c)
		op := control.Operation{Kind: "node-standby", Node: "node1", ID: "a", Operator: "ann"}
		first, err := old.Operate(t.Context(), op)
		_, err2 := old.Operate(t.Context(), control.Operation{Kind: "node-online", Node: "node1", ID: "b"})
		op.Operator = "ann at node2"
		second, err3 := next.Operate(t.Context(), op)
		if err != nil || err2 != nil || err3 != nil {
			t.Fatal(err, err2, err3)
		}
		if c.State().Nodes[0].Standby != again || (second.Index != first.Index) != again {
			t.Errorf("format %d: %+v, then %+v", format, first, second)
		}
	}
}

// overtaken is a log in which each entry comes behind the same one of an earlier leader.
type overtaken struct{ *clustertest.Cluster }

func (c overtaken) ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error) {
	if _, err := c.Cluster.ProposeOnce(ctx, id, cmd); err != nil {
		return 0, err
	}
	return c.Cluster.ProposeOnce(ctx, id, cmd)
}

// TestRepeatedUnderWay: the log refuses the second entry, and the operator is not told that nothing changed.
func TestRepeatedUnderWay(t *testing.T) {
	c := leaderOfFormat(8)
	r, _ := open(c)
	r.Cluster = overtaken{c}
	if a, err := r.Operate(t.Context(), control.Operation{Kind: "node-standby", Node: "node1", ID: "a"}); err != nil || a.Index != 1 {
		t.Errorf("%+v, %v", a, err)
	}
}

// TestSameIDOtherCommand: that is no repeat.
func TestSameIDOtherCommand(t *testing.T) {
	c := leaderOfFormat(8)
	r, _ := open(c)
	for _, kind := range []string{"node-standby", "node-online"} {
		_, err := r.Operate(t.Context(), control.Operation{Kind: kind, Node: "node1", ID: "a"})
		if err != nil || c.State().Nodes[0].Standby != (kind == "node-standby") {
			t.Errorf("%s was not carried out: %v", kind, err)
		}
	}
}

// deposed believes that it leads.
type deposed struct{ *clustertest.Cluster }

func (deposed) CatchUp(context.Context) error { return cluster.NoLeader() }

// TestDeposedLeader: it refuses nothing by a state that its successor may have changed.
func TestDeposedLeader(t *testing.T) {
	c := leaderOfFormat(8)
	r, _ := open(c)
	r.Cluster = deposed{c}
	for _, op := range []control.Operation{{Kind: Rollback, Target: 9}, {Kind: "group-move", Group: "new", ID: "a"}} {
		if _, err := r.runOnLeader(t.Context(), op); !cluster.IsNoLeader(err) {
			t.Errorf("%s: %v", op.Kind, err)
		}
	}
}
