//go:build integration

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestFaultyInvariantCheck gives every node an invariant check that rejects valid commands. It checks that the
// leader refuses those commands with a reason and a saved decision, whether an operator or the planner issued
// them, and that no daemon exits and everything else keeps working.
func TestFaultyInvariantCheck(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.beforeStart = func(n *Node) {
		n.replica.Check = func(old, next state.State, cmd state.Command) []state.Violation {
			g, grant := cmd.(state.Grant)
			if _, note := cmd.(state.NodeMaintenance); note || grant && g.Group == "db" {
				return []state.Violation{{Rule: "rule 99", Text: "a test dislikes it"}}
			}
			return append(state.CheckStep(old, next, cmd), state.Check(next)...)
		}
	}
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web", "db"))
	tc.waitForGroup("web")

	_, err := tc.waitForLeader().operate(control.Operation{Kind: "node-maintenance", Node: "node2"})
	clustertest.RequireError(t, err, "it would violate invariant rule 99 (a test dislikes it)")
	for _, want := range []string{"grant of group db", "maintenance"} {
		eventually(t, waitTimeout, "the refused "+want+" is saved and told", func() bool {
			for _, m := range tc.machines {
				if tc.hasSavedRefusal(m, want) && strings.Contains(m.logText(), "it would violate invariant rule 99") {
					return true
				}
			}
			return false
		})
	}
	if g := tc.waitForSameState().Group("db"); g.Epoch != 0 {
		t.Errorf("db was granted at epoch %d", g.Epoch)
	}
	tc.waitForGroup("web")
}

// hasSavedRefusal reports whether the machine has a saved decision that records a refused entry and contains
// what.
func (tc *testCluster) hasSavedRefusal(m *testMachine, what string) bool {
	list, err := SavedDecisions(m.paths)
	if err != nil {
		tc.t.Fatal(err)
	}
	for _, d := range list {
		text, err := os.ReadFile(filepath.Clean(d.File))
		if err == nil && strings.Contains(string(text), `"refused": "`) && strings.Contains(string(text), what) {
			return true
		}
	}
	return false
}
