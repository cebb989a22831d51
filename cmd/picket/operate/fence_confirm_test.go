package operate

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// TestFenceConfirmAfterRecentSignOfLife: a confirmation is never accepted while the node lives. If its kernel answered a
// moment ago, a person who types the name is told so. A script that gives the name by a flag has cut the power.
func TestFenceConfirmAfterRecentSignOfLife(t *testing.T) {
	for _, c := range []struct {
		alive, outlived string
		typed           bool
		want            reason.Code // RefusedOpen: the word was taken, and nothing waits for it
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
			t.Errorf("%+v: the way out is %q", c, e.Action)
		}
	}
}
