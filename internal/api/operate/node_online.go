package operate

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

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
