package shadow

import (
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// TestStoppedGroupReason checks that a group that is not compared reports whether the cluster configuration or
// an operator has stopped it.
func TestStoppedGroupReason(t *testing.T) {
	var v core.View
	v.State.Config.Groups = []state.GroupConfig{
		{Name: "app", After: []ids.Group{"db"}}, {Name: "db", Stopped: true}, {Name: "web"},
	}
	want := []string{
		"the cluster configuration has 'start: false' for db", "the cluster configuration has 'start: false' for db",
		"an operator has excluded the group from management by picket",
	}
	for i, gc := range v.State.Config.Groups {
		v.State.Groups = append(v.State.Groups, state.Group{Name: gc.Name, Stopped: true})
		v.Plan.Groups = append(v.Plan.Groups, plan.GroupView{Name: gc.Name})
		if got := snapshotGroup(v, gc, nil).Unknown; got != want[i] {
			t.Errorf("%s: %q, not %q", gc.Name, got, want[i])
		}
	}
}
