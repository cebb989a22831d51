package examine

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/resources"
)

func parseCheckedGroup(t *testing.T, unit, checks string) config.Cluster {
	t.Helper()
	c, err := config.ParseCluster("c.yaml", []byte("cluster: prod\nnodes: [node1, node2]\ngroups:\n  web:\n    nodes: [node1, node2]\n"+
		"    resources: [{systemd: "+unit+"}]\n    checks: ["+checks+"]\n"))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestApplyProbesChecks checks that a failing check causes a warning exactly if its service should be up on that node.
func TestApplyProbesChecks(t *testing.T) {
	const check = "{tcp: 'localhost:80'}"
	for name, x := range map[string]struct {
		oldChecks, unit string
		owner           ids.Node
		warnings        int
	}{
		"new check on the active node": {"", "web", "node1", 1},
		"another node is active":       {"", "web", "node2", 0},
		"the group is not running":     {"", "web", "", 0},
		"the service is replaced":      {"", "other", "node1", 0},
		"the check is not new":         {check, "web", "node1", 0},
	} {
		old, c := parseCheckedGroup(t, "web", x.oldChecks), parseCheckedGroup(t, x.unit, check)
		s := state.State{Format: state.Format, Config: old.Config, Nodes: []state.Node{{Name: "node1", Role: state.Member}}, Groups: []state.Group{{Name: "web"}}}
		if g := &s.Groups[0]; x.owner != "" {
			g.Phase, g.Owner.Node, g.Epoch, g.LastEpoch, g.Held = state.PhaseStarted, x.owner, 1, 1, old.Config.Groups[0].Resources
		}
		r := NewExaminer(ExaminerOptions{
			Cluster:   &clustertest.Cluster{Name: "node1"},
			Resources: fakeInspector{},
			Probe:     func(context.Context, state.ResourceConfig) string { return "PROBE-FAILED" },
			Observer:  clustertest.ObserverFunc(func(context.Context) (core.View, error) { return core.View{}, nil }),
			Log:       slog.New(slog.DiscardHandler),
		}, cluster.CallMux{})
		var a control.Answer
		if _, err := r.ExamineConfig(t.Context(), &c, s, control.Operation{}, &a); err != nil ||
			strings.Count(strings.Join(a.Warnings, "\n"), "PROBE-FAILED") != x.warnings {
			t.Errorf("%s: %v, %q", name, err, a.Warnings)
		}
	}
}

// TestFailingPrecondition checks that a precondition that fails on every node keeps the group away from those nodes,
// but does not get the configuration refused.
func TestFailingPrecondition(t *testing.T) {
	c := parseCheckedGroup(t, "web", "{tcp: 'localhost:80', precondition: true}")
	failing := examineResponse{Resources: map[ids.Resource]resources.Obstacle{"tcp:web:localhost:80": {Text: "refused", Failing: true}}}
	results := examineResults{responses: map[ids.Node]examineResponse{"node1": failing, "node2": failing}}
	v := results.buildReport(c, state.Config{})
	if unfit := results.nodesUnfitForFailback(&c.Config, c.Config.Groups[0]); len(v.refusals) > 0 || len(v.warnings) != 1 || len(v.blockers) != 2 || len(unfit) != 2 {
		t.Errorf("got %+v, and the nodes %v are unfit for failback", v, unfit)
	}
}

// TestApplyProbesClientCheck checks that a client check that would move a healthy group is refused.
func TestApplyProbesClientCheck(t *testing.T) {
	failed := core.ServiceProbed{Err: "PROBE-FAILED"}
	for name, x := range map[string]struct {
		result                    core.ServiceProbed
		unit                      string
		owner                     ids.Node
		isReplica                 bool
		force, unchanged, refused bool
		warnings                  int
	}{
		"the probe succeeds":       {unit: "web", owner: "node2"},
		"the probe fails":          {result: failed, unit: "web", owner: "node2", refused: true},
		"with --force":             {result: failed, unit: "web", owner: "node2", force: true, warnings: 1},
		"the service is replaced":  {result: failed, unit: "other", owner: "node2", warnings: 1},
		"the node cannot probe":    {result: core.ServiceProbed{Err: failed.Err, Local: true}, unit: "web", owner: "node2", warnings: 1},
		"the check is not new":     {result: failed, unit: "web", owner: "node2", unchanged: true},
		"the owner makes no probe": {result: failed, unit: "web", owner: "node1"},
		"a replica makes no probe": {result: failed, unit: "web", owner: "node2", isReplica: true},
		"the group is not running": {result: failed, unit: "web"},
	} {
		old, c := parseCheckedGroup(t, "web", ""), parseCheckedGroup(t, x.unit, "")
		if c.Config.Groups[0].ClientCheck = new(state.ClientCheck); x.unchanged {
			old = c
		}
		s := state.State{Format: state.Format, Config: old.Config, Nodes: []state.Node{{Name: "node1", Role: state.Witness}}, Groups: []state.Group{{Name: "web"}}}
		if x.isReplica {
			s.Nodes[0].Role = state.ReplicaOnly
		}
		if g := &s.Groups[0]; x.owner != "" {
			g.Phase, g.Owner.Node, g.Epoch, g.LastEpoch, g.Held = state.PhaseStarted, x.owner, 1, 1, old.Config.Groups[0].Resources
		}
		r := NewExaminer(ExaminerOptions{
			Cluster:      &clustertest.Cluster{Name: "node1"},
			Resources:    fakeInspector{},
			ProbeService: func(context.Context, core.ProbeService) core.ServiceProbed { return x.result },
			Observer:     clustertest.ObserverFunc(func(context.Context) (core.View, error) { return core.View{}, nil }),
			Log:          slog.New(slog.DiscardHandler),
		}, cluster.CallMux{})
		var a control.Answer
		if _, err := r.ExamineConfig(t.Context(), &c, s, control.Operation{Force: x.force}, &a); (err != nil) != x.refused ||
			strings.Count(strings.Join(a.Warnings, "\n"), failed.Err) != x.warnings {
			t.Errorf("%s: %v, %q", name, err, a.Warnings)
		}
	}
}
