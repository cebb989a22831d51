package operate

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

var groupStop = Verb{
	Kind:      "group-stop",
	Object:    "group",
	Operators: true,
	Line: &Line{
		Parent: "group",
		Use:    "stop GROUP",
		Short:  "Stop a group and keep it stopped",
		Long: `Stops GROUP gracefully. The group stays stopped, even if every node restarts, until you run
"picket group start GROUP".`,
	},
	already: func(op control.Operation) string { return "group " + op.Group + " is already set to stop" },
	waits:   groupSettleWaits,
	Command: func(op control.Operation) (state.Command, string) {
		return state.GroupMode{Group: ids.Group(op.Group), Stopped: true, Operator: operatorNameWithReason(op)},
			fmt.Sprintf("group %s is set to stop", op.Group)
	},
}
