package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

var fence = Verb{
	Kind:   "fence",
	Object: "node",
	Line: &Line{
		Use:   "fence NODE [--reason R]",
		Short: "Cut a node's power now, and see past fences",
		Long: `Cuts NODE's power through its fence device, reads back that it is off, lets other
nodes take over what it ran, and powers it on again. What runs on NODE dies at once.

At a terminal it says first what that costs, and asks for the node's name.

For planned work use "picket node standby NODE" instead: it moves things in order. Whether
a fence device works, "picket fence test NODE" tells, which switches nothing.`,
		Example: `  picket fence node2 --reason 'hangs, console is dead'
  picket fence confirm node2    # only if you have cut its power yourself`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Reason, "reason", "", "why, in your own `WORDS`: it is kept in the history")
			f.StringVar(&op.Confirm, "confirm", "", "the `NODE`'s name once more, instead of typing it when asked")
			return nil
		},
		Consequences: ofNode(fenceConsequences),
	},
	waits: untilFenced,
	Run:   condemn,
}

// fenceConsequences says which services go down when a node loses its power, and which ones move.
func fenceConsequences(s control.Status, node string) string {
	text := node + " will lose its power at once."
	switch {
	case len(s.Nodes) == 0:
		return text + " What runs there is cut off, and this node cannot say what that is."
	case !slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == node }):
		return "" // the cluster will answer that it does not know the node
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
		text += fmt.Sprintf("\nDOWN until it is back: %s%s.", strings.Join(down, ", "), why)
	}
	if len(moves) > 0 {
		text += fmt.Sprintf("\nCut off there, and started on another node: %s.", strings.Join(moves, ", "))
	}
	copies := copiesLost(s, node)
	if len(down)+len(moves) == 0 && copies == "" {
		return text + " It runs no service."
	}
	if text += copies; len(down)+len(moves) == 0 {
		return text
	}
	return text + "\nTo have them moved in order instead: picket node standby " + node
}

// condemn opens a fence of a node's newest boot on an operator's order. Its death still has to be proven.
func condemn(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	x := s.Node(ids.Node(op.Node))
	switch {
	case x == nil:
		return control.Answer{}, cluster.Refusal(reason.New(reason.RefusedUnknown, "what", "node", "name", op.Node))
	case x.Up.IsZero():
		return control.Answer{}, control.Refused(string(reason.RefusedUnknown),
			op.Node+" has never been up: there is nothing to fence", "")
	case x.Name == r.Self():
		return control.Answer{}, r.handOver(ctx)
	}
	if text := status.FencedAlready(s, x); text != "" {
		return withWaits(control.Answer{Text: text}, r.verbs[op.Kind], op, r.predictor(ctx, nil)()), nil
	}
	why := op.Reason
	if why == "" {
		why = "by " + op.Operator
	}
	return r.commit(ctx, op, state.FenceIntent{
		Target:   x.Up,
		Operator: operatorName(op),
		Reason:   reason.New(reason.OperatorFence, "why", why),
	}, op.Node+" is marked for fencing; its groups fail over once it is confirmed down (see picket fence history)")
}
