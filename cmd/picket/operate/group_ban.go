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
replicas keep running on NODE.`,
		Example: "  picket group ban web --node node2 --for 2h",
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Node, "node", "", "the `NODE` to ban the group from")
			return addExpiryFlag(f, op)
		},
		Consequences: banConsequences,
	},
	already: func(op control.Operation) string {
		return fmt.Sprintf("group %s is already banned from %s", op.Group, op.Node)
	},
	excludesNode: true,
	waits: func(o *prediction, op control.Operation) []wait {
		return o.moveOffWaits(ids.Group(op.Group), ids.Node(op.Node))
	},
	Command: func(op control.Operation) (state.Command, string) {
		return state.GroupBan{Group: ids.Group(op.Group), Node: ids.Node(op.Node), Operator: operatorNameWithReason(op), For: op.For},
			fmt.Sprintf("group %s is banned from %s%s", op.Group, op.Node, durationSuffix(op))
	},
}

// banConsequences returns a warning if the ban takes the group down because its replicas prevent it from
// running on any other node, and "" otherwise.
func banConsequences(s control.Status, op control.Operation) string {
	for _, g := range s.Groups {
		if why := pinnedByReplicasReason(g, op.Node); g.Name == op.Group && why != "" {
			return fmt.Sprintf("Group %s will be DOWN until the ban ends: %s.", g.Name, why)
		}
	}
	return ""
}
