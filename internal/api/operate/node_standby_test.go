package operate

import (
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestStandbyConsequences checks that the warning names the groups that no other node can run. Groups that only
// lack a fence device are not named, because they can move gracefully. A ban warns in the same cases.
func TestStandbyConsequences(t *testing.T) {
	loss := func(code string) control.Status {
		return control.Status{
			Survives: &control.Promise{
				Nodes: []control.PromiseNode{
					{Node: "node2", OK: true},
					{Node: "node1", Down: []string{"db"}, Reason: &control.ReasonText{Code: code, Text: "an operator keeps it from node2"}},
				},
			},
		}
	}
	for _, c := range []struct {
		s          control.Status
		node, want string
	}{
		{loss("NO_CANDIDATE"), "node1", "These groups will be DOWN until node1 is online again: db: an operator keeps it from node2."},
		{loss("NO_CANDIDATE"), "node2", ""},
		{loss("FENCE_UNPROVEN"), "node1", ""},
		{control.Status{}, "node1", ""},
	} {
		if got := standbyConsequences(c.s, c.node); got != c.want {
			t.Errorf("%s: %q, want %q", c.node, got, c.want)
		}
		for group, isStranded := range map[string]bool{"db": c.want != "", "web": false} {
			if got := banConsequences(c.s, control.Operation{Group: group, Node: c.node}); (got != "") != isStranded {
				t.Errorf("the warning for a ban of %s from %s is %q", group, c.node, got)
			}
		}
	}
}

// TestStandbyClaimsNoMove checks that the answer is also true of a node that runs no groups.
func TestStandbyClaimsNoMove(t *testing.T) {
	if _, text := nodeStandby.Command(control.Operation{Node: "node3"}); text != "node3 is on standby" {
		t.Errorf("got %q", text)
	}
}
