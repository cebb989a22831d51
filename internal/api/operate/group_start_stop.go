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

var groupRestart = Verb{
	Kind:      "group-restart",
	Object:    "group",
	Operators: true,
	Line: &Line{
		Parent: "group",
		Use:    "restart GROUP [--resource ID]",
		Short:  "Restart a group on its current node",
		Long: `Stops GROUP gracefully and starts it again on the same node. With --resource, only that
resource and the resources after it, which may depend on it, are restarted. "picket status"
shows the resource IDs. Clones keep running.`,
		Example: "  picket group restart web --resource systemd:nginx.service",
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Resource, "resource", "", "restart only this `RESOURCE` and those that depend on it (default: all)")
			return nil
		},
	},
	pending: func(op control.Operation) string { return "a restart is requested for group " + op.Group },
	waits:   groupSettleWaits,
	// A restart request is tied to the group's current epoch, and is dropped when that epoch ends.
	checkEffective: func(o *prediction, op control.Operation) error {
		g := o.before.Group(ids.Group(op.Group))
		if o.runsOn(g.Name) != "" && o.forecast.State.Group(g.Name).Epoch == g.Epoch {
			return checkLastServerRestart(&o.before, g, ids.Resource(op.Resource))
		}
		what := fmt.Sprintf("group %s cannot be restarted on %s", g.Name, g.Owner.Node)
		return o.newGroupWait(g.Name, what, o.departureReason(g.Name)).refusal()
	},
	Command: func(op control.Operation) (state.Command, string) {
		what := "group " + op.Group
		if op.Resource != "" {
			what = fmt.Sprintf("%s of group %s and the resources that depend on it", op.Resource, op.Group)
		}
		return state.GroupRestart{Group: ids.Group(op.Group), Resource: ids.Resource(op.Resource), Operator: operatorNameWithReason(op)},
			what + " will be restarted in place"
	},
}
