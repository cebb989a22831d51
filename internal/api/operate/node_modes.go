package operate

import (
	"context"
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

// nodeOnline ends standby, maintenance mode and a drain.
var nodeOnline = Verb{
	Kind:      "node-online",
	Object:    "node",
	Operators: true,
	Line: &Line{
		Parent: "node",
		Use:    "online NODE [--accept-data-loss]",
		Short:  "End standby or maintenance mode on a node",
		Long: `Ends standby and maintenance mode, and undrains NODE. Groups return to NODE only if you move them,
or if "failback", "prefer_apart" or "replica_of" in the cluster configuration calls for it.

The command is refused while a manually promoted replica on NODE is a primary, because picket
would demote it and discard the writes that only it has.`,
		Flags: addResumeFlags,
	},
	movesGroups: true,
	already:     func(op control.Operation) string { return op.Node + " is not on standby or in maintenance" },
	waits:       availabilityWaits,
	Run: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		cmd := state.NodeMode{Node: ids.Node(op.Node), Operator: operatorNameWithReason(op)}
		return r.resumeManagement(ctx, op, cmd, fmt.Sprintf("%s is no longer on standby or in maintenance", op.Node))
	},
}

var nodeClear = Verb{
	Kind:      "node-clear",
	Object:    "node",
	Operators: true,
	Line: &Line{
		Parent: "node",
		Use:    "clear NODE",
		Short:  "End the quarantine of a node",
		Long: `A node that is fenced too often ("quarantine: 3 in 1h" in the cluster configuration) is
quarantined, so that an unstable machine does not take its groups down repeatedly. The
node still votes, but gets no group that another node can run. Find the cause first with
"picket fence history". This command ends the quarantine and resets the node's fence count.

Unplugging a power cable to test failover also counts, because picket cannot tell a test from
a fault. Clear the node after such a test, even if it is not quarantined yet.`,
	},
	already: func(op control.Operation) string { return op.Node + " is not quarantined, and its fence count is 0" },
	waits:   availabilityWaits,
	Command: func(op control.Operation) (state.Command, string) {
		return state.NodeQuarantine{Node: ids.Node(op.Node), Clear: true, Operator: operatorNameWithReason(op)},
			fmt.Sprintf("%s is not quarantined, and its fence count is reset", op.Node)
	},
}
