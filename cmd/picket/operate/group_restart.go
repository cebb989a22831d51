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
		Short:  "Stop and start a group where it runs",
		Long: `Stops GROUP in order and starts it again on the node that has it, without giving it
up. With --resource, only that one and what comes after it, which may stand on it;
"picket status" shows the names. Clones go on running.`,
		Example: "  picket group restart web --resource systemd:nginx.service",
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Resource, "resource", "", "restart this `RESOURCE` and what stands on it (default: all)")
			return nil
		},
	},
	waits: untilGroupSettled,
	// The request belongs to the current ownership of the group, and is dropped when that ends.
	futile: func(o *outlook, op control.Operation) error {
		g := o.before.Group(ids.Group(op.Group))
		if o.runsOn(g.Name) != "" && o.then.State.Group(g.Name).Epoch == g.Epoch {
			return nil
		}
		what := fmt.Sprintf("group %s cannot be restarted on %s", g.Name, g.Owner.Node)
		return wait{group: g.Name, what: what, why: o.departure(g.Name)}.refusal()
	},
	Command: func(op control.Operation) (state.Command, string) {
		what := "group " + op.Group
		if op.Resource != "" {
			what = fmt.Sprintf("%s of group %s and the resources that depend on it", op.Resource, op.Group)
		}
		return state.GroupRestart{Group: ids.Group(op.Group), Resource: ids.Resource(op.Resource), Operator: operatorName(op)},
			what + " will be restarted in place"
	},
}
