package status

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

func TestDeadlineCoverage(t *testing.T) {
	address := state.ResourceConfig{IP: &state.IPResource{Lifetime: time.Second}}
	service := state.ResourceConfig{MayRunTwice: true, NetworkLife: time.Second}
	covered := state.ServiceCoverage{At: 9, Covered: true}
	for _, c := range []struct {
		second    state.ResourceConfig
		group     state.Group
		wantCause string
	}{
		{service, state.Group{Coverage: covered}, ""},
		{service, state.Group{}, control.UncoveredUnverified},
		{service, state.Group{Coverage: covered, RestartAt: 10}, control.UncoveredUnverified},
		{service, state.Group{Coverage: state.ServiceCoverage{At: 9, Gap: "a container"}}, control.UncoveredEscapes},
		{state.ResourceConfig{MayRunTwice: true}, state.Group{}, control.UncoveredNotEnabled},
		{address, state.Group{}, control.UncoveredNoServices},
	} {
		got := renderDeadlineCoverage(&c.group, &state.GroupConfig{Resources: []state.ResourceConfig{address, c.second}})
		if isCovered := c.wantCause == ""; got.Cause != c.wantCause || (got.Covers == control.CoversServices) != isCovered || (got.Why == "") != isCovered {
			t.Errorf("got %+v, want the cause %q", got, c.wantCause)
		}
	}
	if got := renderDeadlineCoverage(&state.Group{}, &state.GroupConfig{Resources: []state.ResourceConfig{{}}}); got != nil {
		t.Errorf("a group that needs fencing has the coverage %+v", got)
	}
}
