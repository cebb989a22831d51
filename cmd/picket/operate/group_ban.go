package operate

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

var groupBan = Verb{
	Kind:      "group-ban",
	Object:    "group",
	Operators: true,
	MayExpire: true,
	Check: func(op control.Operation) *control.Error {
		if op.Node == "" {
			return control.Usage("operation %s needs a node", op.Kind)
		}
		return nil
	},
	Line: &Line{
		Parent:  "group",
		Use:     "ban GROUP --node NODE [--for TIME]",
		Short:   "Keep a group from a node",
		Long:    "GROUP does not run on NODE until \"picket group unban GROUP\", or for a time. Where it runs\nthere now, it moves away.",
		Example: "  picket group ban web --node node2 --for 2h",
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Node, "node", "", "the `NODE` to keep it from")
			return forFlag(f, op)
		},
		Consequences: banConsequences,
	},
	waits: func(o *outlook, op control.Operation) []wait {
		return o.untilMovedOff(ids.Group(op.Group), ids.Node(op.Node))
	},
	Command: func(op control.Operation) (state.Command, string) {
		return state.GroupBan{Group: ids.Group(op.Group), Node: ids.Node(op.Node), Operator: operatorName(op), For: op.For},
			fmt.Sprintf("group %s is banned from %s%s", op.Group, op.Node, forHowLong(op))
	},
}

// banConsequences says that a group stays down whose copies keep it from all other nodes; "" if they do not.
func banConsequences(s control.Status, op control.Operation) string {
	for _, g := range s.Groups {
		if why := bound(g, op.Node); g.Name == op.Group && why != "" {
			return fmt.Sprintf("DOWN until the ban ends: %s: %s.", g.Name, why)
		}
	}
	return ""
}
