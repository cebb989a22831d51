package status

import (
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

func TestPendingReason(t *testing.T) {
	held := []state.ResourceConfig{{ID: "systemd:web"}}
	for _, tc := range []struct {
		name   string
		change func(*core.View, *state.Group)
		want   reason.Code
	}{
		{"steady", func(*core.View, *state.Group) {}, ""},
		{"about to be revoked", func(v *core.View, _ *state.Group) { v.Plan.Ops = []plan.Op{{Cmd: state.Revoke{Group: "web"}}} }, reason.Releasing},
		{"another group is about to be revoked", func(v *core.View, _ *state.Group) { v.Plan.Ops = []plan.Op{{Cmd: state.Revoke{Group: "db"}}} }, ""},
		{"a restart is ordered", func(_ *core.View, g *state.Group) { g.RestartAt = 9 }, reason.Restarting},
		{"a resource is not held yet", func(_ *core.View, g *state.Group) { g.Held = nil }, reason.ConfigChanged},
		{"a resource is being stopped", func(_ *core.View, g *state.Group) { g.Dropped = held }, reason.ConfigChanged},
		{"a new resource is starting", func(_ *core.View, g *state.Group) { g.Added = []state.AddedResource{{Resource: "systemd:web"}} }, reason.ConfigChanged},
		{"a new resource has failed", func(_ *core.View, g *state.Group) { g.Added = []state.AddedResource{{Why: "broken"}} }, ""},
		{"unmanaged, so nothing happens", func(_ *core.View, g *state.Group) { g.Unmanaged, g.Dropped = true, held }, ""},
		{"unmanaged before it has started", func(_ *core.View, g *state.Group) { g.Unmanaged, g.Phase = true, state.PhaseGranted }, reason.Starting},
	} {
		v := core.View{State: state.State{
			Format: state.Format,
			Nodes:  []state.Node{{Name: "node1"}},
			Config: state.Config{Groups: []state.GroupConfig{{Name: "web", Resources: held}}},
			Groups: []state.Group{{Name: "web", Owner: ids.Incarnation{Node: "node1"}, Epoch: 5, Phase: state.PhaseStarted, Held: held}},
		}}
		tc.change(&v, &v.State.Groups[0])
		if got := pendingReason(v, &v.State.Groups[0]).Code; got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}
