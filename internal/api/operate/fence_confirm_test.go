package operate

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestFenceConfirmAfterRecentSignOfLife checks that a manual confirmation is never accepted while the node is
// alive. If only its kernel responded a moment ago, an operator who typed the name at the prompt is refused
// with that information, whereas a script that passes --confirm is assumed to have cut the power.
func TestFenceConfirmAfterRecentSignOfLife(t *testing.T) {
	for _, c := range []struct {
		alive, outlived string
		typed           bool
		want            reason.Code // RefusedOpen means that the liveness checks passed, but no fence is open.
	}{
		{"", "", true, reason.RefusedOpen},
		{"", "it answered node3 12s ago", true, reason.RefusedAlive},
		{"", "it answered node3 12s ago", false, reason.RefusedOpen},
		{"its kernel answers node3", "it answered node3 0s ago", false, reason.RefusedAlive},
	} {
		r, _ := newFenceTestLeader(t, nil)
		r.Alive = func(context.Context, ids.Node) string { return c.alive }
		r.Outlived = func(context.Context, ids.Node) string { return c.outlived }
		_, err := r.Operate(t.Context(), control.Operation{
			Kind:    "fence-confirm",
			Node:    "node2",
			Confirm: "node2",
			Reason:  "cords pulled",
			Typed:   c.typed,
		})
		var e *control.Error
		if !errors.As(err, &e) || e.Code != string(c.want) || control.ExitCode(err) != control.ExitRefused {
			t.Errorf("%+v: %v", c, err)
			continue
		}
		if asks := strings.Contains(e.Action, "--confirm node2"); asks != (c.alive == "" && c.want == reason.RefusedAlive) {
			t.Errorf("%+v: wrong suggested action %q", c, e.Action)
		}
	}
}

// TestFenceConfirmOfFormerOwner checks that a former owner can be confirmed down although it is not being fenced, and that a refused
// confirmation does not mark it for fencing.
func TestFenceConfirmOfFormerOwner(t *testing.T) {
	for _, signOfLife := range []string{"", "its kernel answers node3"} {
		r, c := newFenceTestLeader(t, nil)
		s := c.State()
		node := s.Node("node2").Up
		s.Format, s.FormerOwners = state.Format, []state.FormerOwner{{Group: "files", Owner: node, Epoch: 1}}
		c.SetState(s)
		r.Alive = func(context.Context, ids.Node) string { return signOfLife }
		r.Outlived = r.Alive
		_, err := r.Operate(t.Context(), control.Operation{Kind: "fence-confirm", Node: "node2", Confirm: "node2", Reason: "cords pulled", Operator: "root"})
		s = c.State()
		if isOff := signOfLife == ""; (err == nil) != isOff || (len(s.FormerOwners) == 0) != isOff || s.IsMarkedForFencing(node.Node, node.Boot) != isOff {
			t.Errorf("with the sign of life %q, the command returns %v and leaves the former owners %v", signOfLife, err, s.FormerOwners)
		}
	}
}
