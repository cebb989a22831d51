package operate

import (
	"cmp"
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// groupUnban removes a group's ban from one node, or all of its bans.
var groupUnban = Verb{
	Kind:      "group-unban",
	Object:    "group",
	Operators: true,
	Line: &Line{
		Parent: "group",
		Use:    "unban GROUP [--node NODE]",
		Short:  "Remove a group's bans",
		Long:   `Removes the ban of GROUP from NODE. Without --node, removes all bans of the group.`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Node, "node", "", "the `NODE` whose ban to remove (default: all nodes)")
			return nil
		},
	},
	already: func(op control.Operation) string {
		return fmt.Sprintf("group %s is not banned from %s", op.Group, cmp.Or(op.Node, "any node"))
	},
	waits: groupSettleWaits,
	Command: func(op control.Operation) (state.Command, string) {
		text := fmt.Sprintf("removed all bans of group %s", op.Group)
		if op.Node != "" {
			text = fmt.Sprintf("group %s is no longer banned from %s", op.Group, op.Node)
		}
		return state.GroupBan{Group: ids.Group(op.Group), Node: ids.Node(op.Node), Lift: true, Operator: operatorNameWithReason(op)}, text
	},
}
