package operate

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// nodeOnline ends standby and maintenance.
var nodeOnline = Verb{
	Kind:      "node-online",
	Object:    "node",
	Operators: true,
	Line: &Line{
		Parent: "node",
		Use:    "online NODE [--force]",
		Short:  "Use a node again",
		Long: `Ends standby and maintenance. Groups come back to NODE only where the cluster file says
"failback: true", or when you move them.

It is refused while a replica that was promoted by hand on NODE is a primary, because
picket would demote it and discard the writes that only it has.`,
		Flags: forceDemotionFlag,
	},
	waits: untilAvailable,
	Run: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		cmd := state.NodeMode{Node: ids.Node(op.Node), Operator: operatorName(op)}
		return r.resumeManagement(ctx, op, cmd, fmt.Sprintf("%s is no longer on standby or in maintenance", op.Node))
	},
}
