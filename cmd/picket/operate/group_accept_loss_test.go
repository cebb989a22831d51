package operate

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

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
