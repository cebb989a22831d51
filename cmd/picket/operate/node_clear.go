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
		Long: `A node that was fenced too often within a time ("quarantine: 3 in 1h" in the cluster
file) votes and owns nothing, so that a machine which fails again and again does not
take its groups along each time. Find out why first (picket fence history); clear lets
it own groups again, and counts anew.

A cord that you pull to try a takeover counts, too: picket cannot tell it from a fault.
Clear that node afterwards, also where it is not in quarantine yet.`,
	},
	waits: untilAvailable,
	Command: func(op control.Operation) (state.Command, string) {
		return state.NodeQuarantine{Node: ids.Node(op.Node), Clear: true, Operator: operatorName(op)},
			fmt.Sprintf("%s is not quarantined, and its fence count is reset", op.Node)
	},
}
