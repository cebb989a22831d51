package operate

import (
	"context"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

func newLeaderWithFormat(format int) *clustertest.Cluster {
	c := &clustertest.Cluster{Name: "node1", Led: "node1"}
	c.SetState(state.State{Format: format, Nodes: []state.Node{{Name: "node1", Role: state.Member}}})
	return c
}

// TestDuplicateAfterLeaderChange checks that a repeated operation does not redo what someone has undone, even
// under a new leader.
func TestDuplicateAfterLeaderChange(t *testing.T) {
	c := newLeaderWithFormat(state.Format)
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
	if c.State().Nodes[0].Standby || second.Index != first.Index {
		t.Errorf("the duplicate operation was handled incorrectly: first response %+v, second %+v", first, second)
	}
}

// duplicatingCluster commits every proposal twice, as if an earlier leader had just committed the same entry.
type duplicatingCluster struct{ *clustertest.Cluster }

func (c duplicatingCluster) ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error) {
	if _, err := c.Cluster.ProposeOnce(ctx, id, cmd); err != nil {
		return 0, err
	}
	return c.Cluster.ProposeOnce(ctx, id, cmd)
}

// TestDuplicateCommittedConcurrently checks that an operation succeeds if the state machine refuses its entry
// as a duplicate, so that the operator is not led to believe that nothing changed.
func TestDuplicateCommittedConcurrently(t *testing.T) {
	c := newLeaderWithFormat(8)
	r, _ := newTestOperations(c)
	r.Cluster = duplicatingCluster{c}
	if a, err := r.Operate(t.Context(), control.Operation{Kind: "node-standby", Node: "node1", ID: "a"}); err != nil || a.Index != 1 {
		t.Errorf("%+v, %v", a, err)
	}
}

// TestSameIDOtherCommand checks that a different operation with the same ID is not treated as a duplicate.
func TestSameIDOtherCommand(t *testing.T) {
	c := newLeaderWithFormat(8)
	r, _ := newTestOperations(c)
	for _, kind := range []string{"node-standby", "node-online"} {
		_, err := r.Operate(t.Context(), control.Operation{Kind: kind, Node: "node1", ID: "a"})
		if err != nil || c.State().Nodes[0].Standby != (kind == "node-standby") {
			t.Errorf("%s with a reused ID was not executed: %v", kind, err)
		}
	}
}

// deposedLeader is a node that still believes that it is the leader, but fails the barrier.
type deposedLeader struct{ *clustertest.Cluster }

func (deposedLeader) CatchUp(context.Context) error { return cluster.NoLeaderError() }

// TestDeposedLeader checks that a deposed leader does not refuse an operation based on state that its successor
// may have changed.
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
