//go:build integration

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

// TestWrongAssertion gives every node a check that is wrong. What it dislikes is refused by the leader, with a reason and
// a saved decision, whoever asks for it: no daemon ends, and all else goes on.
func TestWrongAssertion(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.made = func(n *Node) {
		n.replica.Check = func(old, next state.State, cmd state.Command) []state.Violation {
			g, grant := cmd.(state.Grant)
			if _, note := cmd.(state.NodeMaintenance); note || grant && g.Group == "db" {
				return []state.Violation{{Rule: "rule 99", Text: "a test dislikes it"}}
			}
			return append(state.CheckStep(old, next, cmd), state.Check(next)...)
		}
	}
	y.formed("prod")
	y.apply(y.file("prod", "web", "db"))
	y.runs("web")

	_, err := y.leading().operate(control.Operation{Kind: "node-maintenance", Node: "node2"})
	clustertest.RequireError(t, err, "it would violate invariant rule 99 (a test dislikes it)")
	for _, want := range []string{"grant of group db", "maintenance"} {
		eventually(t, patience, "the refused "+want+" is saved and told", func() bool {
			for _, b := range y.boxes {
				if y.savedRefusal(b, want) && strings.Contains(b.logged(), "it would violate invariant rule 99") {
					return true
				}
			}
			return false
		})
	}
	if g := y.agree().Group("db"); g.Epoch != 0 {
		t.Errorf("db was granted at epoch %d", g.Epoch)
	}
	y.runs("web")
}

// savedRefusal reports whether a node has saved a decision with an entry that it refused.
func (y *yard) savedRefusal(b *box, what string) bool {
	list, err := SavedDecisions(b.paths)
	if err != nil {
		y.t.Fatal(err)
	}
	for _, d := range list {
		text, err := os.ReadFile(filepath.Clean(d.File))
		if err == nil && strings.Contains(string(text), `"refused": "`) && strings.Contains(string(text), what) {
			return true
		}
	}
	return false
}
