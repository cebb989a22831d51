package operate

import (
	"cmp"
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
			return control.Usage("operation %s requires a node (--node)", op.Kind)
		}
		return nil
	},
	Line: &Line{
		Parent: "group",
		Use:    "ban GROUP --node NODE [--for TIME]",
		Short:  "Prevent a group from running on a node",
		Long: `Prevents GROUP from running on NODE until you run "picket group unban GROUP" or the time given
with --for has passed. If the group runs on NODE now, it moves to another node. Its clones and
replicas keep running on NODE.

If no other node can run the group, it stops. In a terminal, the command first asks you to
confirm by typing the node's name.`,
		Example: "  picket group ban web --node node2 --for 2h",
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Node, "node", "", "the `NODE` to ban the group from")
			return addMoveFlags(f, op)
		},
		Consequences: banConsequences,
	},
	already: func(op control.Operation) string {
		return fmt.Sprintf("group %s is already banned from %s", op.Group, op.Node)
	},
	excludesNode: true,
	movesGroups:  true,
	waits: func(o *prediction, op control.Operation) []wait {
		return o.moveOffWaits(ids.Group(op.Group), ids.Node(op.Node))
	},
	Command: func(op control.Operation) (state.Command, string) {
		return state.GroupBan{Group: ids.Group(op.Group), Node: ids.Node(op.Node), Operator: operatorNameWithReason(op), For: op.For},
			fmt.Sprintf("group %s is banned from %s%s", op.Group, op.Node, durationSuffix(op))
	},
}

// banConsequences returns a warning if the ban takes the group down because no other node can run it, and "" otherwise.
func banConsequences(s control.Status, op control.Operation) string {
	if why, isStranded := strandedGroups(s, op.Node)[op.Group]; isStranded {
		return fmt.Sprintf("Group %s will be DOWN until the ban ends: %s.", op.Group, why)
	}
	return ""
}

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
