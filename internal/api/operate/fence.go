package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/status"
)

var fence = Verb{
	Kind:   "fence",
	Object: "node",
	Line: &Line{
		Parent: "node",
		Use:    "fence NODE [--reason R]",
		Short:  "Power off a node now, and fail its groups over",
		Long: `Powers NODE off through its fence device, verifies that it is off, fails its groups over to
other nodes, and powers it on again. Everything that runs on NODE is killed immediately.

In a terminal, the command first shows the consequences and asks you to type the node's name.

For planned work, use "picket node drain NODE", which moves the groups gracefully. To check
a fence device without switching the power, use "picket fence test NODE". If you have already
powered the node off yourself, use "picket fence confirm NODE".`,
		Example: `  picket node fence node2 --reason 'hung, console does not respond'`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Reason, "reason", "", "`TEXT` that explains why; it is recorded in the fence history")
			f.StringVar(&op.Confirm, "confirm", "", "confirm without a prompt by repeating the name of the `NODE`")
			return nil
		},
		Consequences: adaptNodeConsequences(fenceConsequences),
	},
	waits: fenceWaits,
	Run:   runFence,
}

// fenceConsequences describes which groups go down and which ones fail over if node is powered off.
func fenceConsequences(s control.Status, node string) string {
	text := node + " will be powered off immediately."
	switch {
	case len(s.Nodes) == 0:
		return text + " All of its groups will be killed; this node cannot determine which groups those are."
	case !slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == node }):
		return "" // the leader will refuse the unknown node
	}
	var down, moves []string
	why := ""
	if s.Survives != nil {
		for _, n := range s.Survives.Nodes {
			if n.Node == node && !n.OK {
				down = n.Down
				if n.Reason != nil {
					why = ": " + n.Reason.Text
				}
			}
		}
	}
	for _, g := range s.Groups {
		if g.Owner == node && !slices.Contains(down, g.Name) {
			moves = append(moves, g.Name)
		}
	}
	if len(down) > 0 {
		text += fmt.Sprintf("\nThese groups will be DOWN until it returns: %s%s.", strings.Join(down, ", "), why)
	}
	if len(moves) > 0 {
		text += fmt.Sprintf("\nThese groups will be killed and restarted on another node: %s.", strings.Join(moves, ", "))
	}
	copies := describeReplicaLoss(s, node)
	if len(down)+len(moves) == 0 && copies == "" {
		return text + " It runs no groups."
	}
	if text += copies; len(down)+len(moves) == 0 {
		return text
	}
	return text + "\nTo move them gracefully instead, run: picket node standby " + node
}

// runFence marks a node's latest boot for fencing at an operator's request. As with any fence, its groups fail
// over only after the node is confirmed down.
func runFence(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	x := s.Node(ids.Node(op.Node))
	switch {
	case x == nil:
		return control.Answer{}, cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "node", "name", op.Node))
	case x.Up.IsZero():
		return control.Answer{}, control.Refused(string(reason.RefusedUnknown),
			op.Node+" has never been started, so there is nothing to fence", "")
	case x.Name == r.Self():
		return control.Answer{}, r.handOverLeadership(ctx)
	}
	if text := status.DescribeExistingFence(s, x); text != "" {
		return withWaits(control.Answer{Text: text}, r.verbs[op.Kind], op, r.predictCurrent(ctx)), nil
	}
	why := op.Reason
	if why == "" {
		why = "by " + op.Operator
	}
	return r.commit(ctx, op, state.FenceIntent{
		Target:   x.Up,
		Operator: operatorNameWithReason(op),
		Reason:   reason.New(reason.OperatorFence, "why", why),
	}, op.Node+" is marked for fencing; its groups fail over once it is confirmed down (see picket fence history)")
}
