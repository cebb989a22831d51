package examine

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestFindStartBlockers checks that a missing prerequisite is noticed before a group has to run on that node,
// and is shared with the other nodes. It must not be reported for the node that is running the group.
func TestFindStartBlockers(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examineTestConfig))
	if err != nil {
		t.Fatal(err)
	}
	s := state.State{
		Format: state.Format,
		Config: c.Config,
		Nodes:  []state.Node{{Name: "node1", Role: state.Member}, {Name: "node2", Role: state.Member, Up: ids.Incarnation{Node: "node2", Gen: 2}}},
		Groups: []state.Group{{Name: "web", Epoch: 9, Phase: state.PhaseStarted, Owner: ids.Incarnation{Node: "node1"}}},
	}
	view := func(context.Context) (core.View, error) { return core.View{}, nil }
	known := map[ids.Node]core.StartBlockers{}
	host := func(name ids.Node) ExaminerOptions {
		return ExaminerOptions{
			Cluster:   &clustertest.Cluster{Name: name},
			Resources: fakeInspector{webIP},
			Observer:  clustertest.ObserverFunc(view),
			Post:      func(e core.Event) { known[name] = e.(core.StartBlockers) },
			Log:       slog.New(slog.DiscardHandler),
		}
	}
	calls := cluster.CallMux{}
	NewExaminer(host("node2"), calls)
	h := host("node1")
	peers := &clustertest.Cluster{
		Name: "node1",
		Answer: func(_ ids.Node, method string, body []byte) ([]byte, error) {
			return calls.Dispatch(t.Context(), "node1", method, body)
		},
	}
	peers.SetState(s)
	h.Cluster = peers
	r := NewExaminer(h, cluster.CallMux{})
	r.broadcastStartBlockers(t.Context(), r.FindStartBlockers(t.Context()))
	if !slices.Equal(known["node1"], known["node2"]) {
		t.Errorf("the nodes have different start blockers, so a new leader would disagree: %v", known)
	}
	applicable := func() (out []string) {
		for _, c := range known["node1"] {
			if c.StillApplies(&s) {
				out = append(out, c.Reason().Text())
			}
		}
		return out
	}
	if got := applicable(); len(got) != 1 || got[0] != "group web would not be able to start on node2: "+string(webIP)+" lacks something" {
		t.Errorf("%v", got)
	}
	s.Replicas = []state.Replica{{Resource: webIP, Copies: []state.Copy{{Node: "node2", Is: state.CopyReady}}}}
	if got := applicable(); len(got) != 0 {
		t.Errorf("got start blockers %v for a replica that is now ready, want none", got)
	}
}

// FuzzFindings checks that the planner still decides, and stops no group, whatever start blockers a node
// receives.
func FuzzFindings(f *testing.F) {
	f.Add([]byte(`[{"group":"g0000","resource":"r0","node":"node2","why":"no file"},{"group":"g0000","resource":"r0","node":"node1"}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		v := statustest.LeaderView(2)
		r := &Examiner{ExaminerOptions: ExaminerOptions{Post: func(e core.Event) { v.Facts.Cannot = e.(core.StartBlockers) }}}
		if _, err := r.handleShareBlockers(t.Context(), cluster.Call{Body: b}); err != nil {
			return
		}
		for _, op := range plan.Decide(v.State, v.Facts).Ops {
			if _, stops := op.Cmd.(state.Revoke); stops {
				t.Errorf("%+v", op)
			}
		}
	})
}
