package operate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

var nodeStandby = Verb{
	Kind:      "node-standby",
	Object:    "node",
	Operators: true,
	MayExpire: true,
	Line: &Line{
		Parent: "node",
		Use:    "standby NODE [--for TIME]",
		Flags:  addMoveFlags,
		Short:  "Move all groups off a node and keep them off",
		Long: `Moves every group off NODE gracefully, and places no group on it until you run
"picket node online NODE" or the time given with --for has passed. The node still votes. Use
standby before you work on a machine.

If that leaves a group with no node to run on, the command names the group, and still exits with
code 0. In a terminal, it first asks you to confirm by typing the node's name.`,
		Consequences: adaptNodeConsequences(standbyConsequences),
	},
	already:      func(op control.Operation) string { return op.Node + " is already on standby" },
	excludesNode: true,
	movesGroups:  true,
	waits:        evacuationWaits,
	Command: func(op control.Operation) (state.Command, string) {
		return state.NodeMode{Node: ids.Node(op.Node), Standby: true, Operator: operatorNameWithReason(op), For: op.For},
			fmt.Sprintf("%s is on standby%s", op.Node, durationSuffix(op))
	},
}

// standbyConsequences names the services that no other node may have, and why; "" if all of them move.
func standbyConsequences(s control.Status, node string) string {
	stranded := strandedGroups(s, node)
	if len(stranded) == 0 {
		return ""
	}
	down := slices.Sorted(maps.Keys(stranded))
	return fmt.Sprintf("These groups will be DOWN until %s is online again: %s: %s.", node, strings.Join(down, ", "), stranded[down[0]])
}

// strandedGroups returns the groups that no other node can run if they must leave node, each with the reason.
func strandedGroups(s control.Status, node string) map[string]string {
	stranded := map[string]string{}
	for _, n := range cmp.Or(s.Survives, &control.Promise{}).Nodes {
		if n.Node == node && n.Reason != nil && reason.Code(n.Reason.Code) == reason.NoCandidate {
			for _, g := range n.Down {
				stranded[g] = n.Reason.Text
			}
		}
	}
	for _, g := range s.Groups {
		if why := pinnedByReplicasReason(g, node); why != "" {
			stranded[g.Name] = why
		}
	}
	return stranded
}
