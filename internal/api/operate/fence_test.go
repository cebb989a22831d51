package operate

import (
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

func TestFenceConsequences(t *testing.T) {
	s := control.Status{
		Nodes:  []control.NodeStatus{{Name: "node1"}, {Name: "node2"}, {Name: "node3"}},
		Groups: []control.GroupStatus{{Name: "db", Owner: "node1"}, {Name: "mail", Owner: "node2"}, {Name: "web", Owner: "node1"}},
		Survives: &control.Promise{
			Nodes: []control.PromiseNode{
				{Node: "node1", Down: []string{"db"}, Reason: &control.ReasonText{Text: "no node may own it now"}},
				{Node: "node2", OK: true},
				{Node: "node3", OK: true},
			},
		},
	}
	const order = "\nTo move them gracefully instead, run: picket node standby "
	for node, want := range map[string]string{
		"node1": "node1 will be powered off immediately.\nThese groups will be DOWN until it returns: db: no node may own it now.\nThese groups will be killed and restarted on another node: web." + order + "node1",
		"node2": "node2 will be powered off immediately.\nThese groups will be killed and restarted on another node: mail." + order + "node2",
		"node3": "node3 will be powered off immediately. It runs no groups.",
		"node9": "",
	} {
		if got := fenceConsequences(s, node); got != want {
			t.Errorf("%s: %q", node, got)
		}
	}
	if got := fenceConsequences(control.Status{}, "node1"); got == "" {
		t.Error("fenceConsequences returned no warning although the status is unknown")
	}
}
