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
		Short:  "Forget a group's failures, moves and bans, so that every node may try again",
		Long: `Forgets where GROUP failed to start or to run, where it was moved to and what it was
kept from. Mend the cause first: picket why GROUP.`,
	},
	waits: untilGroupSettled,
	Command: func(op control.Operation) (state.Command, string) {
		return state.Cleanup{Group: ids.Group(op.Group), Operator: operatorName(op)},
			fmt.Sprintf("cleared the failures, moves and bans of group %s", op.Group)
	},
}
