package operate

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/statustest"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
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
