package status

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// TestTroublesWithoutMajority: what a node still runs on its lease is not said to be unserved, unless its
// addresses have expired.
func TestTroublesWithoutMajority(t *testing.T) {
	v := core.View{Local: []core.LocalGroup{{Name: "db", Phase: resources.PhaseStopping}, {Name: "web", Phase: resources.PhaseRunning},
		{Name: "mail", Phase: resources.PhaseRunning, Expired: true}}}
	for _, g := range []ids.Group{"db", "mail", "web"} {
		v.State.Groups = append(v.State.Groups, state.Group{Name: g})
		v.State.Config.Groups = append(v.State.Config.Groups, state.GroupConfig{Name: g})
	}
	var r Status
	r.Past = &cluster.Past{Member: &cluster.Member{Name: "node1"}}
	want := []control.Trouble{
		{Groups: []string{"db", "mail"}, State: control.TroubleUnknown,
			Text: "db and mail are not served by node1, and it cannot tell whether others do: no quorum"},
		{Groups: []string{"web"}, State: control.TroubleDanger,
			Text: "web is in danger: node1 serves only until its lease ends: no quorum"},
	}
	if d := cmp.Diff(want, r.troubles(v, control.Quorum{}, []control.Condition{{Text: "no quorum"}})); d != "" {
		t.Error(d)
	}
}
