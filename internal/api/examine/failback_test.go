package examine

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/resources"
)

// lateDiskInspector simulates a node whose shared disk is missing until a given time.
type lateDiskInspector struct {
	fakeInspector
	appearsAt time.Time
}

func (d lateDiskInspector) Examine(_ context.Context, c state.ResourceConfig) *resources.Obstacle {
	if c.Filesystem != nil && time.Now().Before(d.appearsAt) {
		return &resources.Obstacle{Text: "the device does not exist", Sure: true, Absent: true, Shared: true}
	}
	return nil
}

// TestInspectionForFailback checks that a node passes the inspection only once it sees the shared disk, and
// that it is inspected again soon after a restart.
func TestInspectionForFailback(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(strings.Replace(examineTestConfig, "  data:\n", "  data:\n    failback: true\n", 1)))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var latest core.Inspected
		options := ExaminerOptions{
			Cluster:   &clustertest.Cluster{Name: "node1"},
			Resources: lateDiskInspector{appearsAt: time.Now().Add(15 * time.Second)},
			Observer:  clustertest.ObserverFunc(func(context.Context) (core.View, error) { return core.View{}, nil }),
			Log:       slog.New(slog.DiscardHandler),
			Post: func(e core.Event) {
				mu.Lock()
				defer mu.Unlock()
				if x, ok := e.(core.Inspected); ok {
					latest = x
				}
			},
		}
		calls := cluster.CallMux{}
		NewExaminer(options, calls)
		leader := &clustertest.Cluster{Name: "node2", Led: "node2", Answer: func(_ ids.Node, method string, body []byte) ([]byte, error) {
			return calls.Dispatch(t.Context(), "node2", method, body)
		}}
		start := func(generation uint64) {
			leader.SetState(state.State{Format: state.Format, Config: c.Config, Revision: 5, Nodes: []state.Node{
				{Name: "node1", Role: state.Member, Up: ids.Incarnation{Node: "node1", Gen: generation}},
				{Name: "node2", Role: state.Member, Up: ids.Incarnation{Node: "node2", Gen: 2}},
			}})
		}
		passedAfter := func(wait time.Duration, generation uint64) bool {
			time.Sleep(wait)
			mu.Lock()
			defer mu.Unlock()
			return latest.Revision == 5 && slices.Contains(latest.Passed, plan.PassedCheck{Group: "data", Node: ids.Incarnation{Node: "node1", Gen: generation}})
		}
		start(3)
		options.Cluster, options.Resources = leader, fakeInspector{}
		go NewExaminer(options, cluster.CallMux{}).Run(t.Context())

		if passedAfter(14*time.Second, 3) {
			t.Error("node1 passed the inspection although its disk is missing")
		}
		if !passedAfter(recheckIntervalUnsettled+2*time.Second, 3) {
			t.Error("node1 did not pass after its disk appeared")
		}
		start(9)
		if !passedAfter(2*time.Second, 9) {
			t.Error("node1 was not inspected again after it restarted")
		}
	})
}
