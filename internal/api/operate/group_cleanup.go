package operate

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

var groupCleanup = Verb{
	Kind:      "group-cleanup",
	Object:    "group",
	Operators: true,
	Line: &Line{
		Parent: "group",
		Use:    "cleanup GROUP",
		Short:  "Clear a group's failures, moves and bans",
		Long: `Clears the recorded failures of GROUP and removes its manual moves and bans, so that picket
can try every node again. Fix the cause of the failures first; "picket why GROUP" shows it.`,
	},
	already: func(op control.Operation) string { return "group " + op.Group + " has no failures, moves or bans" },
	waits:   groupSettleWaits,
	Command: func(op control.Operation) (state.Command, string) {
		return state.Cleanup{Group: ids.Group(op.Group), Operator: operatorNameWithReason(op)},
			fmt.Sprintf("cleared the failures, moves and bans of group %s", op.Group)
	},
}
