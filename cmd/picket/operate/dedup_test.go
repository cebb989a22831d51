package operate

import (
	"context"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

func newLeaderWithFormat(format int) *clustertest.Cluster {
	c := &clustertest.Cluster{Name: "node1", Led: "node1"}
	c.SetState(state.State{Format: format, Nodes: []state.Node{{Name: "node1", Role: state.Member}}})
	return c
}

// TestDuplicateAfterLeaderChange: a repeat does not bring back what somebody has undone. While older nodes read the log it has
// no ids, and commands work as they did.
func TestDuplicateAfterLeaderChange(t *testing.T) {
	for format, again := range map[int]bool{7: true, 8: false} {
		c := newLeaderWithFormat(format)
		old, _ := newTestOperations(c)
		next, _ := newTestOperations(c)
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

// duplicatingCluster is a log in which each entry comes behind the same one of an earlier leader.
type duplicatingCluster struct{ *clustertest.Cluster }

func (c duplicatingCluster) ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error) {
	if _, err := c.Cluster.ProposeOnce(ctx, id, cmd); err != nil {
		return 0, err
	}
	return c.Cluster.ProposeOnce(ctx, id, cmd)
}

// TestDuplicateCommittedConcurrently: the log refuses the second entry, and the operator is not told that nothing changed.
func TestDuplicateCommittedConcurrently(t *testing.T) {
	c := newLeaderWithFormat(8)
	r, _ := newTestOperations(c)
	r.Cluster = duplicatingCluster{c}
	if a, err := r.Operate(t.Context(), control.Operation{Kind: "node-standby", Node: "node1", ID: "a"}); err != nil || a.Index != 1 {
		t.Errorf("%+v, %v", a, err)
	}
}

// TestSameIDOtherCommand: that is no repeat.
func TestSameIDOtherCommand(t *testing.T) {
	c := newLeaderWithFormat(8)
	r, _ := newTestOperations(c)
	for _, kind := range []string{"node-standby", "node-online"} {
		_, err := r.Operate(t.Context(), control.Operation{Kind: kind, Node: "node1", ID: "a"})
		if err != nil || c.State().Nodes[0].Standby != (kind == "node-standby") {
			t.Errorf("%s was not carried out: %v", kind, err)
		}
	}
}

// deposedLeader believes that it leads.
type deposedLeader struct{ *clustertest.Cluster }

func (deposedLeader) CatchUp(context.Context) error { return cluster.NoLeader() }

// TestDeposedLeader: it refuses nothing by a state that its successor may have changed.
func TestDeposedLeader(t *testing.T) {
	c := newLeaderWithFormat(8)
	r, _ := newTestOperations(c)
	r.Cluster = deposedLeader{c}
	for _, op := range []control.Operation{{Kind: Rollback, Target: 9}, {Kind: "group-move", Group: "new", ID: "a"}} {
		if _, err := r.runOnLeader(t.Context(), op); !cluster.IsNoLeader(err) {
			t.Errorf("%s: %v", op.Kind, err)
		}
	}
}
