package plan_test

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestSimulateEntryUpdatesInPlace checks that the forecast for a configuration change stops and starts the
// changed resources on the group's owner, and defers that while the group is unmanaged.
func TestSimulateEntryUpdatesInPlace(t *testing.T) {
	s, f := healthyCluster(t, 1)
	simulate := func(s state.State, resources string) []plan.Step {
		t.Helper()
		c, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\nnode n3 ipmi-1\ngroup g0000 n1,n2,n3 " + resources)
		if err != nil {
			t.Fatal(err)
		}
		then, r := plan.SimulateEntry(s, f, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: c}}, plan.Assumptions{})
		if !r.OK() {
			t.Fatal(r.Refused.Text())
		}
		return then.Steps
	}
	unmanaged := mustApply(t, s, state.GroupManage{Group: "g0000", Unmanaged: true})
	for resources, want := range map[string]string{
		"disk0":     "",
		"ip7,disk0": "starts ip:10.9.0.7",
		"ip7":       "stops disk:disk0 and starts ip:10.9.0.7",
		"disk0,ip7": "starts ip:10.9.0.7",
		"ip8,disk0": "starts ip:10.9.0.8",
	} {
		got, later := simulate(s, resources), simulate(unmanaged, resources)
		switch {
		case want == "" && len(got) == 0 && len(later) == 0:
		case len(got) != 1 || got[0].Kind != plan.StepChange || got[0].Node != "n1" || got[0].Text != "n1 updates group g0000 in place: it "+want:
			t.Errorf("%s: %+v", resources, got)
		case len(later) != 1 || later[0].Kind != plan.StepLater || later[0].Text != "group g0000 is not changed while it is unmanaged or its node is in maintenance mode; afterward, n1 "+want:
			t.Errorf("%s: %+v", resources, later)
		}
	}
}

// TestSimulateEntryWithStartBlockers checks that the forecast shows a failed start on a node with a start
// blocker, and then tries the next node.
func TestSimulateEntryWithStartBlockers(t *testing.T) {
	s, f := healthyCluster(t, 1)
	for name, c := range map[string]struct {
		file   string
		cannot []plan.StartBlocker
		want   []string
	}{
		"one node": {"group new n1,n2,n3 ip7", []plan.StartBlocker{{Group: "new", Resource: "ip:10.9.0.7", Node: "n1", Why: "no NIC"}},
			[]string{"grant n1", "fail n1", "grant n2", "start n2"}},
		"all nodes": {"group new n1,n2 ip7", []plan.StartBlocker{{Group: "new", Resource: "ip:10.9.0.7", Node: "n1", Why: "no NIC"},
			{Group: "new", Resource: "ip:10.9.0.7", Node: "n2", Why: "no NIC"}}, []string{"grant n1", "fail n1", "grant n2", "fail n2", "held "}},
		"another group": {"group new n1 ip7", []plan.StartBlocker{{Group: "old", Resource: "ip:10.9.0.7", Node: "n1", Why: "no NIC"}},
			[]string{"grant n1", "start n1"}},
		"added where it runs": {"group g0000 n1,n2,n3 disk0,ip7", []plan.StartBlocker{{Group: "g0000", Resource: "ip:10.9.0.7", Node: "n1", Why: "no NIC"}},
			[]string{"change n1", "fail n1"}},
	} {
		old := "group g0000 n1,n2,n3 disk0\n"
		if name == "added where it runs" {
			old = ""
		}
		conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\nnode n3 ipmi-1\n" + old + c.file)
		if err != nil {
			t.Fatal(err)
		}
		then, r := plan.SimulateEntry(s, f, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: conf}}, plan.Assumptions{Cannot: c.cannot})
		if !r.OK() {
			t.Fatal(r.Refused.Text())
		}
		var got []string
		for _, x := range then.Steps {
			got = append(got, x.Kind+" "+string(x.Node))
		}
		if !slices.Equal(got, c.want) || !then.Settled {
			t.Errorf("%s: %+v, settled %v", name, then.Steps, then.Settled)
		}
	}
}
