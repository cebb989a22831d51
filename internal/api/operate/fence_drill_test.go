package operate

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// newFenceTestLeader returns the leader of a three-node cluster. problems holds the error that each node gets
// from the fence device of node2; the value "gone" makes the node unreachable.
func newFenceTestLeader(t *testing.T, problems map[ids.Node]string) (*Operations, *clustertest.Cluster) {
	t.Helper()
	fact := func(by ids.Node) plan.DeviceFact {
		return plan.DeviceFact{
			Node:     "node2",
			Device:   "ipmi-1",
			Identity: "matched",
			OK:       problems[by] == "",
			Detail:   problems[by],
		}
	}
	c := &clustertest.Cluster{Name: "node1", Led: "node1"}
	c.Answer = func(to ids.Node, method string, body []byte) ([]byte, error) {
		if method != callCheckFence || string(body) != "node2" || to == "node2" {
			t.Errorf("unexpected call to %s: %s %q", to, method, body)
		}
		if problems[to] == "gone" {
			return nil, errors.New("it does not answer")
		}
		return json.Marshal(deviceCheckResult{By: to, Facts: []plan.DeviceFact{fact(to)}})
	}
	up := func(n ids.Node) ids.Incarnation { return ids.Incarnation{Node: n, Boot: ids.Boot("boot-" + n), Gen: 1} }
	c.SetState(state.State{
		Format: state.Format,
		Index:  9,
		Nodes: []state.Node{
			{Name: "node1", Role: state.Member, Up: up("node1")},
			{Name: "node2", Role: state.Member, Up: up("node2"), Standby: true},
			{Name: "node3", Role: state.Witness, Up: up("node3")},
		},
		Config: state.Config{
			Nodes: []state.NodeConfig{{Name: "node2", Fence: []state.FenceDevice{{ID: "ipmi-1", Level: 1}}}},
		},
	})
	r, _ := newTestOperations(c)
	r.CheckDevice = func(ids.Node, state.FenceDevice) plan.DeviceFact { return fact("node1") }
	r.PrepareDrill = func(context.Context, ids.Node) error { return nil }
	return r, c
}

// TestFenceTestChecksFromAllNodes checks that every node that may have to fence reports its result, and that a
// witness need not reach a BMC that a member reaches.
func TestFenceTestChecksFromAllNodes(t *testing.T) {
	for name, x := range map[string]struct {
		finds            map[ids.Node]string
		text, notes, err string
	}{
		"all well": {nil, "ipmi-1 of node2 works: it responds to node1 and controls the right machine (identity matched)\nipmi-1 of node2 works: it responds to node3 and controls the right machine (identity matched)", "", ""},
		"a member without a way": {map[ids.Node]string{"node1": "no answer"}, "", "",
			"the check from node1 failed: ipmi-1 of node2: no answer; ipmi-1 of node2 works: it responds to node3"},
		"a witness without one": {map[ids.Node]string{"node3": "no answer"}, "it responds to node1",
			"the check from witness node3 failed, which is harmless while a member can use the device: ipmi-1 of node2: no answer", ""},
		"a node that is away": {map[ids.Node]string{"node3": "gone"}, "it responds to node1",
			"node3 could not run the check: it does not answer", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newFenceTestLeader(t, x.finds)
			a, err := r.Operate(t.Context(), control.Operation{Kind: "fence-test", Node: "node2"})
			if (err == nil) != (x.err == "") || err != nil && !strings.Contains(err.Error(), x.err) {
				t.Errorf("%v, want %q", err, x.err)
			}
			if !strings.Contains(a.Text, x.text) || strings.Join(a.Notes, "\n") != x.notes {
				t.Errorf("%q, notes %q", a.Text, a.Notes)
			}
		})
	}
}

// TestFenceDrill checks that a drill is a fence that uses only the given device, and that it is refused if no
// node can use the device or if the node is needed.
func TestFenceDrill(t *testing.T) {
	op := control.Operation{Kind: FenceDrill, Node: "node2", Device: "ipmi-1", Confirm: "node2", Operator: "ann"}
	r, c := newFenceTestLeader(t, map[ids.Node]string{"node1": "no answer"})
	a, err := r.Operate(t.Context(), op)
	if err != nil || a.Index != 10 {
		t.Fatalf("%+v, %v", a, err)
	}
	s := c.State()
	if f := s.Fence(a.Index); f == nil || f.Drill != "ipmi-1" || f.Operator != "ann" || f.Target.Node != "node2" {
		t.Errorf("%+v", f)
	}
	refused := func(want string, change func(*Operations, *control.Operation, *state.State), finds map[ids.Node]string) {
		t.Helper()
		r, c := newFenceTestLeader(t, finds)
		op, s := op, c.State()
		change(r, &op, &s)
		c.SetState(s)
		if _, err := r.Operate(t.Context(), op); err == nil || !strings.Contains(err.Error(), want) ||
			len(c.Proposed()) != 0 {
			t.Errorf("%v, want %q; %d proposals", err, want, len(c.Proposed()))
		}
	}
	same := func(*Operations, *control.Operation, *state.State) {}
	refused("is not usable: the check from node3 failed: it is of another machine", same,
		map[ids.Node]string{"node1": "no answer", "node3": "it is of another machine"})
	refused("node9 is not known", func(_ *Operations, op *control.Operation, _ *state.State) { op.Node = "node9" }, nil)
	refused("ipmi-7 of node2 is not known",
		func(_ *Operations, op *control.Operation, _ *state.State) { op.Device = "ipmi-7" }, nil)
	refused("this node is needed", func(r *Operations, _ *control.Operation, _ *state.State) {
		r.PrepareDrill = func(context.Context, ids.Node) error { return control.Refused("", "this node is needed", "") }
	}, nil)
	if err := Check(control.Operation{Kind: FenceDrill, Node: "node2"}); err == nil ||
		!strings.Contains(err.Text, "--confirm node2") {
		t.Error(err)
	}
	if err := Check(control.Operation{Kind: FenceDrill, Node: "node2", Confirm: "node2"}); err == nil ||
		!strings.Contains(err.Text, "requires a device") {
		t.Error(err)
	}
}

// TestDrillOfUnprovenDevice checks that a device without a UUID is drilled only against a running machine, in a format that records the proof.
func TestDrillOfUnprovenDevice(t *testing.T) {
	for want, c := range map[string]struct {
		format int
		fact   plan.NodeFact
	}{
		"":                          {state.Format, plan.NodeFact{Name: "node2", Ever: true, Boot: "boot-node2"}},
		"is not sending heartbeats": {state.Format, plan.NodeFact{Name: "node2", Ever: true, Boot: "boot-node2", Silent: true}},
		"could not show":            {state.Format, plan.NodeFact{Name: "node2", Ever: true, Boot: "unannounced"}},
		"without a UUID":            {10, plan.NodeFact{Name: "node2", Ever: true, Boot: "boot-node2"}},
	} {
		r, cl := newFenceTestLeader(t, map[ids.Node]string{"node3": "gone"})
		s := cl.State()
		s.Format = c.format
		cl.SetState(s)
		r.CheckDevice = func(ids.Node, state.FenceDevice) plan.DeviceFact { return plan.DeviceFact{NoUUID: true} }
		r.View = func(context.Context) (core.View, error) {
			return core.View{Leading: true, Facts: plan.Facts{Self: "node1", Nodes: []plan.NodeFact{c.fact}}}, nil
		}
		_, err := r.Operate(t.Context(), control.Operation{Kind: FenceDrill, Node: "node2", Device: "ipmi-1", Confirm: "node2", Operator: "ann"})
		if s = cl.State(); want == "" && (err != nil || !s.Fences[0].Identifies) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%+v: %v, want %q", c, err, want)
		}
	}
}

// TestShadowModeRefusesDrillsAndAlerts checks that a shadow cluster sends neither commands to fence devices nor
// test alerts.
func TestShadowModeRefusesDrillsAndAlerts(t *testing.T) {
	r, _ := newFenceTestLeader(t, nil)
	r.Shadow = true
	r.TestAlerts = func(context.Context) (control.Answer, error) {
		t.Error("a test alert was sent in shadow mode")
		return control.Answer{}, nil
	}
	for _, op := range []control.Operation{{Kind: FenceDrill, Node: "node2", Device: "ipmi-1"}, {Kind: "alerts-test"}} {
		if _, err := r.Operate(t.Context(), op); err == nil || !strings.Contains(err.Error(), "not available in shadow mode") {
			t.Errorf("%s: %v", op.Kind, err)
		}
	}
}
