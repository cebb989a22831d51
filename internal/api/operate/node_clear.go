package operate

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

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
