package operate

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
)

// TestExcludingTheLastNode checks that a command that excludes node2 names web if node1 is excluded as well,
// however far the group has got in leaving node1.
func TestExcludingTheLastNode(t *testing.T) {
	standby1 := state.NodeMode{Node: node1, Standby: true, Operator: "bob"}
	stages := []struct {
		name    string
		prepare func(*simCluster)
		isDown  bool
	}{
		{"node1 stays available", func(*simCluster) {}, false},
		{"web has not been revoked", func(w *simCluster) { w.apply(standby1) }, true},
		{"web is stopping", applyAndDecide(standby1), true},
		{"web has been released", sequence(applyAndDecide(standby1), (*simCluster).runOwners), true},
		{"node1 goes on standby just before the entry", func(w *simCluster) { w.concurrent = standby1 }, true},
		{"web is stopped", applyAndSettle(stopWeb, standby1), false},
	}
	for _, kind := range []string{"node-standby", "node-maintenance", "group-ban"} {
		for _, stage := range stages {
			synctest.Test(t, func(t *testing.T) {
				w := groupStates[0].newWorld()
				stage.prepare(w)
				for _, run := range []string{"first run", "repeat"} {
					a, err := w.operate(t.Context(), control.Operation{Kind: kind, Group: string(web), Node: string(node2), Operator: "ann"})
					if err != nil || w.setupErr != nil {
						t.Fatalf("%s, %s, %s: %v, %v", kind, stage.name, run, err, w.setupErr)
					}
					if slices.Contains(a.Down, string(web)) != stage.isDown || (len(a.Warnings)+len(a.Waiting) == 1) != stage.isDown {
						t.Errorf("%s, %s, %s: got %+v, want web to be named: %t", kind, stage.name, run, a, stage.isDown)
					}
					w.settle()
				}
			})
		}
	}
}

func TestMoveOfHeldGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := groupStates[0].newWorld()
		sequence(loseMachine(node1, true), applyAndSettle())(w)
		for _, force := range []bool{false, true, false} {
			a, err := w.operate(t.Context(), control.Operation{Kind: "group-move", Group: string(web), To: string(node2), Force: force, Operator: "ann"})
			if (err == nil) != force || !strings.Contains(fmt.Sprint(a.Text, err), headline.LastResort) {
				t.Errorf("force %t: got %q, %v", force, a.Text, err)
			}
		}
		stale := core.View{Plan: w.plan(), Facts: plan.Facts{Devices: []plan.DeviceFact{{Node: node1, OK: true}}}}
		if assumedFacts(stale, nil).Devices[0].OK {
			t.Error("the prediction trusts a fence device whose attempts have failed")
		}
	})
}
