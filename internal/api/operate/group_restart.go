package operate

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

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
