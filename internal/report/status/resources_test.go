package status

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestGroupAddresses checks that a group's addresses include those of IP resources and of OCF agents.
func TestGroupAddresses(t *testing.T) {
	v := statustest.LeaderView(1)
	g := &v.State.Groups[0]
	g.Held = []state.ResourceConfig{
		{ID: "ip:fd00::1", IP: &state.IPResource{Prefix: netip.MustParsePrefix("fd00::1/64")}},
		{ID: "systemd:nginx", Systemd: &state.SystemdResource{Unit: "nginx"}},
		{ID: "ocf:vip", OCF: &state.OCFResource{Agent: "IPaddr2", Params: []state.Param{{Name: "ip", Value: "192.0.2.7"}}}},
	}
	if got := renderGroup(v, g, "").Addresses; !slices.Equal(got, []string{"fd00::1", "192.0.2.7"}) {
		t.Errorf("addresses %q", got)
	}
}

// TestFailingResource checks which resource and node are blamed in each kind of failure.
func TestFailingResource(t *testing.T) {
	failures := []state.Failure{{Node: "node1", Resource: "a", Index: 5}, {Node: "node2", Resource: "b", Index: 7}}
	for name, c := range map[string]struct {
		doing plan.GroupActivity
		phase state.Phase
		state state.GroupState
		want  ids.Resource
		node  string
	}{
		"recovered":                   {state: "running"},
		"health check without result": {doing: plan.GroupActivity{Resource: "c", Op: "monitor", Why: "timeout"}, state: "running"},
		"ordered stop":                {doing: plan.GroupActivity{Resource: "c", Op: "stop"}, state: "stopping"},
		"failed health check":         {doing: plan.GroupActivity{Resource: "c", Op: "monitor", Failed: true}, state: "running", want: "c", node: "node1"},
		"failing stop":                {doing: plan.GroupActivity{Resource: "c", Op: "stop", Why: "busy"}, state: "stopping", want: "c", node: "node1"},
		"restart of a later resource": {doing: plan.GroupActivity{Resource: "c", Op: "start", Failed: true}, state: "starting", want: "a", node: "node1"},
		"on_fail: fence":              {phase: state.PhaseStopFailed, state: "held", want: "d", node: "node1"},
		"failed everywhere":           {state: "failed", want: "b", node: "node2"},
	} {
		v := statustest.LeaderView(1)
		g := &v.State.Groups[0]
		g.Failures, g.Why = failures, reason.New(reason.FailedFence, "resource", "d")
		if c.phase == state.PhaseStopFailed {
			g.Phase = c.phase
		}
		if c.doing.Resource != "" {
			c.doing.Group, c.doing.Epoch = g.Name, g.Epoch
			v.Facts.Doings = []plan.GroupActivity{c.doing}
		}
		if id, f := failingResource(v, g, c.state); id != c.want || f != nil && f.Node != c.node {
			t.Errorf("%s: got %q, %+v; want %q on %q", name, id, f, c.want, c.node)
		}
	}
}
