package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

var groupMove = Verb{
	Kind:      "group-move",
	Object:    "group",
	Operators: true,
	MayExpire: true,
	Line: &Line{
		Parent: "group",
		Use:    "move GROUP [--to NODE] [--for TIME] [--force]",
		Short:  "Move a group to another node",
		Long: `Stops GROUP where it runs, in order, and starts it on another node. Without --to,
picket picks the next best node. The group then stays there as long as that node
may own it; with "failback: true" in the cluster file, until "picket group cleanup".
With --for, NODE comes first for that time; after it the cluster file decides again,
and nothing is left of the move.

A move to a node that lacks a script, an agent or a unit of the group is refused.
One to a node whose replica is catching up waits five seconds for that, and is refused then.`,
		Example: "  picket group move web --to node2",
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.To, "to", "", "the `NODE` to move to (default: the next best)")
			f.BoolVar(&op.Force, "force", false, "try it also where the node seems to lack what the group needs")
			return forFlag(f, op)
		},
	},
	Run: move,
}

func move(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	g, to := s.Group(ids.Group(op.Group)), ids.Node(op.To)
	if g == nil {
		return control.Answer{}, cluster.Refusal(reason.New(reason.RefusedUnknown, "what", "group", "name", op.Group))
	}
	if res := s.MayRun(g.Name); !res.OK() {
		return control.Answer{}, cluster.Refusal(res.Refused)
	}
	v, err := r.View(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	if to == "" {
		if to = nextBest(v.Plan, g); to == "" {
			return control.Answer{}, control.Refused(string(reason.NoCandidate),
				fmt.Sprintf("no other node may own group %s now", g.Name), "see: picket why "+op.Group)
		}
	}
	leaves := g.Phase == state.PhaseRevoked || g.MoveTo != "" && g.MoveTo != to
	if g.Owner.Node == to && g.Epoch != 0 && op.For == 0 && !leaves {
		return control.Answer{Text: fmt.Sprintf("nothing to do: group %s is on %s already", g.Name, to)}, nil
	}
	no := exclusion(v.Plan, g.Name, to)
	if no.Code == reason.CannotStartThere {
		if err := r.stillLacks(ctx, op, no); err != nil {
			return control.Answer{}, err
		}
		no = reason.Reason{}
	}
	if no.Code == reason.CopyBehind || no.Code == reason.CopyBusy {
		if err := r.awaitCopy(ctx, g.Name, to); err != nil {
			return control.Answer{}, err
		}
		no = reason.Reason{}
	}
	i, err := r.ProposeOnce(ctx, op.ID, state.Move{Group: g.Name, To: to, Operator: operatorName(op), For: op.For})
	text := fmt.Sprintf("group %s moves to %s", g.Name, to)
	if op.For != 0 {
		text += fmt.Sprintf(", which comes first for %v; after that the cluster file decides again", op.For)
	}
	if !no.IsZero() {
		text += "; it waits until that may own it: " + no.Text()
	} else if others := inTheWay(&s, g.Name, to); len(others) > 0 {
		text += fmt.Sprintf("; what never runs beside it is stopped there first, and goes where else it may: %s", strings.Join(others, ", "))
	}
	return control.Answer{Text: text, Index: i}, err
}

// stillLacks refuses to stop a service for a node that cannot start it. The nodes are asked again first: the operator
// may have just mended it.
func (r *Operations) stillLacks(ctx context.Context, op control.Operation, was reason.Reason) error {
	if op.Force {
		return nil
	}
	node := was.Get("node")
	for _, c := range r.Lacks(ctx) {
		if string(c.Group) == op.Group && string(c.Node) == node {
			return control.Refused(string(reason.CannotStartThere),
				fmt.Sprintf("group %s is not moved, since it would not start on %s: %s", op.Group, node, c.Why),
				fmt.Sprintf("mend that on %s and repeat the command; to try it all the same, add --force", node))
		}
	}
	return nil
}

// catchUpTime is how long a move waits for the copy of a node: one that was restarted a moment ago needs a second or two.
const catchUpTime = 5 * time.Second

// awaitCopy waits until the log would take a move to a node whose copy is not ready, and says why not where it still would not.
func (r *Operations) awaitCopy(ctx context.Context, g ids.Group, to ids.Node) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	for {
		s := r.State()
		_, res := state.Apply(s, s.Index+1, state.Entry{Cmd: state.Move{Group: g, To: to, Operator: "picket"}})
		if res.OK() {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return control.Refused(string(res.Refused.Code), res.Refused.Text(),
				fmt.Sprintf("repeat the command when the copy on %s has caught up; picket why %s shows how far it is, or what keeps it", to, g))
		}
	}
}

// inTheWay lists the groups of a node that are kept apart from a group.
func inTheWay(s *state.State, g ids.Group, n ids.Node) (out []string) {
	apart := func(a, b ids.Group) bool { c := s.Config.Group(a); return c != nil && slices.Contains(c.Apart, b) }
	for _, o := range s.Groups {
		if o.Epoch != 0 && o.Owner.Node == n && (apart(g, o.Name) || apart(o.Name, g)) {
			out = append(out, string(o.Name))
		}
	}
	return out
}

// nextBest returns the first node, apart from the owner, that may have a group now; else one that only seems to lack
// something; or "".
func nextBest(p plan.Plan, g *state.Group) ids.Node {
	var lacking ids.Node
	for _, gv := range p.Groups {
		for _, x := range gv.Nodes {
			switch {
			case gv.Name != g.Name || x.Node == g.Owner.Node:
			case x.Is != "excluded":
				return x.Node
			case x.Reason.Code == reason.CannotStartThere && lacking == "":
				lacking = x.Node
			}
		}
	}
	return lacking
}

// exclusion says why a node may not own a group now, or nothing.
func exclusion(p plan.Plan, g ids.Group, n ids.Node) reason.Reason {
	for _, gv := range p.Groups {
		for _, x := range gv.Nodes {
			if gv.Name == g && x.Node == n && x.Is == "excluded" {
				return x.Reason
			}
		}
	}
	return reason.Reason{}
}
