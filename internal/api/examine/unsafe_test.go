package examine

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/resources"
)

// mountedAtBoot simulates a machine on which dataFS is unsafe while listed is set.
type mountedAtBoot struct {
	fakeInspector
	listed bool
}

func (m *mountedAtBoot) Examine(_ context.Context, c state.ResourceConfig) *resources.Obstacle {
	if m.listed && c.ID == dataFS {
		return &resources.Obstacle{Text: "it is mounted at boot", Unsafe: true}
	}
	return nil
}

// TestUnsafeResource checks that a danger on one node refuses a new resource in spite of --force, and that it is a problem
// for as long as the resource is active and the danger lasts.
func TestUnsafeResource(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examineTestConfig))
	if err != nil {
		t.Fatal(err)
	}
	machine, log := &mountedAtBoot{listed: true}, &clustertest.Cluster{Name: "node1"}
	r := NewExaminer(ExaminerOptions{
		Cluster:   log,
		Resources: machine,
		Observer:  clustertest.ObserverFunc(func(context.Context) (core.View, error) { return core.View{}, nil }),
		Post:      func(core.Event) {},
		Log:       slog.New(slog.DiscardHandler),
	}, cluster.CallMux{})
	empty := state.State{Format: state.Format, Nodes: []state.Node{{Name: "node1", Role: state.Member}, {Name: "node2", Role: state.Member}}}
	_, err = r.ExamineConfig(t.Context(), &c, empty, control.Operation{Force: true}, &control.Answer{})
	clustertest.RequireError(t, err, "group data is not safe: c.yaml:14:")
	if got := r.Conditions(); len(got) > 0 {
		t.Errorf("a refused file has caused %v", got)
	}

	active := empty
	active.Config = c.Config
	log.SetState(active)
	for _, machine.listed = range []bool{false, true, false, true} {
		r.FindStartBlockers(t.Context())
		got := r.Conditions()
		if reported := len(got) == 1 && got[0].Reason.Code == reason.ResourceUnsafe && strings.Contains(got[0].Reason.Text(), "mounted at boot"); reported != machine.listed {
			t.Errorf("the danger is present: %v, but the conditions are %v", machine.listed, got)
		}
	}
	log.SetState(empty)
	if got := r.Conditions(); len(got) > 0 {
		t.Errorf("the resource is removed, but the conditions are %v", got)
	}
}
