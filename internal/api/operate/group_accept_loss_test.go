package operate

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestAcceptRestoredData checks that restored data can be chosen whether or not another node is in sync, but only while the
// group is stopped and after the node has reported it.
func TestAcceptRestoredData(t *testing.T) {
	for _, last := range []bool{false, true} {
		scene := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet()
		if last {
			scene.RemoveNode2FromInSyncSet()
		}
		try := func(want string) {
			t.Helper()
			op := control.Operation{Kind: "group-accept-loss", Group: "db", Node: "node1", Resource: string(statustest.DataResource), Force: true}
			if got := refusalText(t, scene, op); !strings.Contains(got, want) || want == "" && got != "" {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
		try("must be stopped")
		scene.Apply(state.GroupMode{Group: "db", Stopped: true}).Release("db")
		try("no data loss to accept")
		scene.Apply(state.ReplicaReport{Resource: statustest.DataResource,
			Copy: state.Copy{Node: "node1", Boot: scene.State.Node("node1").Up.Boot, Is: state.CopyLost}})
		try("")
		if r := scene.State.Replica(statustest.DataResource); r.Accepted == 0 || !slices.Equal(r.Complete, []ids.Node{"node1"}) {
			t.Errorf("%+v", r)
		}
	}
}

// A witness cannot run the group, so the node that has every write must remain in sync.
func TestAcceptLossRefusesWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w *simCluster
		for _, g := range groupStates {
			if g.wantReason == reason.WaitsForNewer {
				w = g.newWorld()
			}
		}
		readmit(w, node2, state.Witness)
		w.boot(node2, true)
		w.settle()
		if w.setupErr != nil {
			t.Fatal(w.setupErr)
		}
		if why := findGroupView(w.plan().Groups, web).Reason; why.Get("node") == string(node2) {
			t.Errorf("the status recommends the witness: %+v\n%s", why, plan.Render(w.plan()))
		}
		resource := w.state.Config.Group(web).Resources[0].ID
		loss, _ := w.state.DataLoss(resource, node2)
		_, err := w.operate(t.Context(), control.Operation{Kind: groupAcceptLoss.Kind, Group: string(web), Node: string(node2), Loss: loss, Operator: "ann"})
		if refusal, ok := errors.AsType[*control.Error](err); !ok || refusal.Code != string(reason.RefusedNotAllowed) {
			t.Errorf("got %v, want %s", err, reason.RefusedNotAllowed)
		}
		if inSync := w.state.Replica(resource).Complete; !slices.Contains(inSync, node1) {
			t.Errorf("the nodes in sync are %v, want node1", inSync)
		}
	})
}
