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
		Flags:  forFlag,
		Short:  "Take picket's hands off a node",
		Long: `Nothing on NODE is started or stopped, and NODE is not fenced, until "picket node
online NODE", or for a time; its groups are still watched. What it owns stays its own,
also if it falls silent: nobody takes over then. A machine that reboots meanwhile is
proof of its own death, and its groups start elsewhere.
A node that loses its lease stops what it runs all the same, and one whose daemon is
stopped ("systemctl stop picket") gives up what it owns.`,
	},
	waits: func(o *outlook, op control.Operation) (out []wait) {
		for _, g := range o.before.Groups {
			if string(g.Owner.Node) == op.Node {
				out = append(out, o.untilLeftAlone(g.Name)...)
			}
		}
		return out
	},
	Command: func(op control.Operation) (state.Command, string) {
		return state.NodeMaintenance{Node: ids.Node(op.Node), Operator: operatorName(op), For: op.For},
			fmt.Sprintf("%s is in maintenance%s: picket will not fence it, or start or stop anything on it, while its daemon runs", op.Node, forHowLong(op))
	},
}
