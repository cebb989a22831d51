package operate

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

var groupStart = Verb{
	Kind:      "group-start",
	Object:    "group",
	Operators: true,
	Line: &Line{
		Parent: "group",
		Use:    "start GROUP",
		Short:  "Start a stopped or failed group",
		Long: `Allows GROUP to run again and clears its recorded failures. If the cluster configuration has
"start: false" for the group, remove that line and run "picket apply FILE" instead.`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.BoolVar(&op.Force, "force", false, "start a PostgreSQL database without the backup that was restored on one of its nodes")
			AddAcceptLossFlag(f, &op.AcceptLoss)
			return nil
		},
	},
	movesGroups: true,
	already:     func(op control.Operation) string { return "group " + op.Group + " is already set to run" },
	waits: func(o *prediction, op control.Operation) []wait {
		g := ids.Group(op.Group)
		if findGroupView(o.forecast.Groups, g).Reason.Code == reason.FailedIgnored {
			return o.groupWait(g, "is already started, so its failed resource is not started again")
		}
		return o.settleWaits(g)
	},
	Command: func(op control.Operation) (state.Command, string) {
		return state.GroupMode{Group: ids.Group(op.Group), Operator: operatorNameWithReason(op)},
			fmt.Sprintf("group %s is set to run, and its recorded failures are cleared", op.Group)
	},
}
