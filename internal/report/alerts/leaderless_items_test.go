package alerts

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

func TestReplicaNodeDoubtsTheOutage(t *testing.T) {
	s := state.State{Nodes: []state.Node{{Name: "far", Role: state.ReplicaOnly}}}
	items, _ := leaderlessItems(&s, &control.Status{Node: "far", Conditions: []control.Condition{{Code: string(reason.NoQuorum)}}})
	if len(items) != 1 || !strings.Contains(strings.Join(items[0].Parts.Why, "; "), "may still be serving") {
		t.Errorf("got %+v", items)
	}
}
