package operate

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

var nodeMaintenance = Verb{
	Kind:      "node-maintenance",
	Object:    "node",
	Operators: true,
	MayExpire: true,
	Line: &Line{
		Parent: "node",
		Use:    "maintenance NODE [--for TIME]",
		Flags:  addExpiryFlag,
		Short:  "Put a node into maintenance mode, leaving its groups running",
		Long: `picket keeps monitoring the groups on NODE but does not start or stop anything there, and does
not fence NODE, until you run "picket node online NODE" or the time given with --for has
passed. The groups do not fail over if NODE becomes unreachable. If NODE reboots, the reboot
proves that they have stopped, and they start elsewhere.

A node still stops its groups if it loses its lease, except those with 'on_quorum_loss: keep'.
It gives them up if its daemon is stopped ("systemctl stop picket").`,
	},
	already:      func(op control.Operation) string { return op.Node + " is already in maintenance" },
	excludesNode: true,
	waits: func(o *prediction, op control.Operation) (out []wait) {
		for _, g := range o.before.Groups {
			if string(g.Owner.Node) == op.Node {
				out = append(out, o.unmanageWaits(g.Name)...)
			}
		}
		return out
	},
	Command: func(op control.Operation) (state.Command, string) {
		return state.NodeMaintenance{Node: ids.Node(op.Node), Operator: operatorNameWithReason(op), For: op.For},
			fmt.Sprintf("%s is in maintenance%s: picket will not fence it, or start or stop anything on it, while its daemon runs", op.Node, durationSuffix(op))
	},
}
