package operate

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

var groupAcceptLoss = Verb{
	Kind:   "group-accept-loss",
	Object: "group",
	Check: func(op control.Operation) *control.Error {
		if op.Node == "" {
			return control.Usage("operation %s requires a node (--node)", op.Kind)
		}
		return nil
	},
	Line: &Line{
		Parent: "group",
		Use:    "accept-loss GROUP --node NODE [--loss NUMBER]",
		Short:  "Accept data loss and continue with an outdated replica",
		Long: `Makes the replica on NODE the authoritative data of GROUP. Writes that exist only on other
nodes are lost, and are overwritten when those nodes return. Without --loss, the command
changes nothing; it describes what would be lost and prints the number to pass to --loss.
The command is refused while a node that has every write is online.

With asynchronous replication (max_loss above 0, or an OCF agent), NODE may also lack writes
from shortly before the reported time.`,
		Example: "  picket group accept-loss db --node node1 --loss 4711",
		Flags: func(f Flags, op *control.Operation) func() error {
			var loss string
			f.StringVar(&op.Node, "node", "", "the `NODE` whose data to keep")
			f.StringVar(&loss, "loss", "0", "the `NUMBER` that picket status shows for this loss")
			return func() (err error) {
				if op.Loss, err = strconv.ParseUint(loss, 10, 64); err != nil {
					return control.Usage("invalid --loss '%s': use the number that picket status shows", display.Truncate(loss, 40))
				}
				return nil
			}
		},
	},
	waits: groupSettleWaits,
	pending: func(op control.Operation) string {
		return fmt.Sprintf("group %s is set to use the data on %s and to overwrite writes that exist only on other nodes", op.Group, op.Node)
	},
	Run: runAcceptLoss,
}

// runAcceptLoss makes an outdated replica authoritative. It refuses to do so while an online node has usable
// replicas with every write. With op.Force, the operator has deliberately replaced the data of op.Resource with a backup.
func runAcceptLoss(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	v, err := r.leaderView(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	s, name, node := r.State(), ids.Group(op.Group), ids.Node(op.Node)
	// A group can still list a node that has joined again as a witness. Choosing it would mark every real replica as outdated.
	if n := s.Node(node); n != nil && n.Role == state.Witness {
		return control.Answer{}, control.Refused(string(reason.RefusedNotAllowed),
			fmt.Sprintf("%s is a witness, so it has no replica of group %s", node, name), "choose a node that has a replica; see: picket why "+op.Group)
	}
	accept := state.ReplicaAccept{Group: name, Node: node, Loss: op.Loss, Operator: operatorNameWithReason(op)}
	if op.Force {
		accept.Restored = ids.Resource(op.Resource)
		if err := checkRestoredLoss(&s, accept); err != nil {
			return control.Answer{}, err
		}
		accept.Loss, _ = s.DataLoss(accept.Restored, node)
	} else if g := s.Config.Group(name); g != nil && slices.Contains(g.Nodes, node) {
		_, behind := s.OutOfSyncResource(g, node)
		if behind == nil && s.ResourceBehindStop(g, node) == "" && isLossAccepted(&s, g, op.Loss) {
			return r.answerUnchanged(ctx, op, fmt.Sprintf("the data loss of group %s has already been accepted, and %s is in sync", name, node)), nil
		}
		for _, n := range v.Plan.Nodes {
			if behind != nil && n.Is(state.NodeOnline) && plan.HasUsableReplicas(&s, g, n.Name) {
				return control.Answer{}, unnecessaryLossError(v.Plan, s.Group(name), g, n.Name)
			}
		}
		if err := refuseUnconfirmedWorseChoice(&s, v.Plan, accept); err != nil {
			return control.Answer{}, err
		}
	}
	text := fmt.Sprintf("group %s will use the data on %s; writes that exist only on other nodes will be overwritten", name, node)
	return r.commit(ctx, op, accept, text)
}

// refuseUnconfirmedWorseChoice replaces the state machine's description of a loss if the status recommends another node, because that
// description ends with a command for the node that the operator has named.
func refuseUnconfirmedWorseChoice(s *state.State, p plan.Plan, accept state.ReplicaAccept) error {
	held := findGroupView(p.Groups, accept.Group).Reason
	best := held.Get("node")
	_, res := state.Apply(*s, s.Index+1, state.Entry{Cmd: accept})
	if res.Refused.Code != reason.RefusedLoss || held.Get("cost") == "" || best == string(accept.Node) {
		return nil
	}
	return control.Refused(string(reason.RefusedLoss), res.Refused.Text()+"; the best replica that picket knows of is on "+best,
		fmt.Sprintf("see: picket why %s; to choose %s anyway, repeat the command with --loss %s", accept.Group, accept.Node, res.Refused.Get("loss")))
}

// checkRestoredLoss refuses to choose restored data unless the group is stopped and no other resource would lose writes.
func checkRestoredLoss(s *state.State, accept state.ReplicaAccept) error {
	g, why := s.Config.Group(accept.Group), "see: picket why "+string(accept.Group)
	if g == nil || g.Resource(accept.Restored) == nil || s.Replica(accept.Restored) == nil {
		return control.Usage("the group has no such replicated resource")
	}
	if !s.Group(g.Name).Stopped {
		return control.Refused("", fmt.Sprintf("group %s must be stopped before restored data is chosen", g.Name), why)
	}
	for _, res := range g.Resources {
		if res.Copies == state.Promoted && res.ID != accept.Restored && !slices.Contains(s.Replica(res.ID).Complete, accept.Node) {
			return control.Refused("", fmt.Sprintf("%s would also lose writes of %s, which has not been restored", accept.Node, res.ID), why)
		}
	}
	return nil
}

// isLossAccepted reports whether an operator has accepted a data loss of g since the log entry that the number
// loss refers to.
func isLossAccepted(s *state.State, g *state.GroupConfig, loss uint64) bool {
	return loss != 0 && slices.ContainsFunc(g.Resources, func(res state.ResourceConfig) bool {
		replica := s.Replica(res.ID)
		return replica != nil && replica.Accepted > loss
	})
}

// unnecessaryLossError returns the refusal for the case that node n is online and has every write. It explains
// how to run the group without losing data.
func unnecessaryLossError(p plan.Plan, g *state.Group, conf *state.GroupConfig, n ids.Node) error {
	text := fmt.Sprintf("%s is online and has every write of %s, so no data needs to be lost", n, g.Name)
	action := "the other replicas catch up while the group runs there; see: picket why " + string(g.Name)
	if why := exclusionReason(p, g.Name, n); !slices.Contains(conf.Nodes, n) {
		action = plan.KeepNodeListedAdvice(g.Name, n)
	} else if !why.IsZero() && g.Epoch == 0 {
		action = fmt.Sprintf("allow the group to run there (%s); see: picket why %s", why.Text(), g.Name)
	}
	return control.Refused(string(reason.RefusedOpen), text,
		fmt.Sprintf("%s; to discard its writes anyway, stop picket on %s first", action, n))
}
