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

var groupUnmanage = Verb{
	Kind:      "group-unmanage",
	Object:    "group",
	Operators: true,
	MayExpire: true,
	Line: &Line{
		Parent: "group",
		Use:    "unmanage GROUP [--for TIME]",
		Flags:  addExpiryFlag,
		Short:  "Stop managing a group, but leave it running",
		Long: `picket keeps monitoring GROUP but does not start or stop its resources, even if they fail,
until you run "picket group manage GROUP" or the time given with --for has passed. The group
does not fail over if its node fails. A stop or fencing that has already begun is completed.

A node still stops the group if it loses its lease, unless the group has 'on_quorum_loss: keep'.
It gives the group up if its daemon is stopped ("systemctl stop picket").`,
	},
	already: func(op control.Operation) string { return "group " + op.Group + " is already unmanaged" },
	waits:   func(o *prediction, op control.Operation) []wait { return o.unmanageWaits(ids.Group(op.Group)) },
	Command: func(op control.Operation) (state.Command, string) {
		return state.GroupManage{Group: ids.Group(op.Group), Unmanaged: true, Operator: operatorNameWithReason(op), For: op.For},
			fmt.Sprintf("group %s is unmanaged%s: picket will not start or stop it while the daemon runs on its node", op.Group, durationSuffix(op))
	},
}
