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
)

var groupAcceptLoss = Verb{
	Kind:   "group-accept-loss",
	Object: "group",
	Check: func(op control.Operation) *control.Error {
		if op.Node == "" {
			return control.Usage("operation %s needs a node", op.Kind)
		}
		return nil
	},
	Line: &Line{
		Parent: "group",
		Use:    "accept-loss GROUP --node NODE [--loss NUMBER]",
		Short:  "Go on with the data of a node that may lack acknowledged writes",
		Long: `The data of GROUP is from now on what NODE has. What only other nodes have is lost, and is
overwritten there when they come back. Without --loss nothing is changed: the answer says
what would be lost, and its number. It is refused while a node that has every write is up.

With asynchronous replication (max_loss above 0, or an agent), NODE may also lack writes
from shortly before the time that the answer names.`,
		Example: "  picket group accept-loss db --node node1 --loss 4711",
		Flags: func(f Flags, op *control.Operation) func() error {
			var loss string
			f.StringVar(&op.Node, "node", "", "the `NODE` whose data is to count")
			f.StringVar(&loss, "loss", "0", "the `NUMBER` of the loss, as picket status names it")
			return func() (err error) {
				if op.Loss, err = strconv.ParseUint(loss, 10, 64); err != nil {
					return control.Usage("--loss is '%s': the number that picket status names was expected", control.Cut(loss, 40))
				}
				return nil
			}
		},
	},
	waits: untilGroupSettled,
	Run:   acceptLoss,
}

// acceptLoss gives nothing up that the cluster still has.
func acceptLoss(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	v, err := r.View(ctx)
	if err != nil {
		return control.Answer{}, err
	}
	s, name, node := r.State(), ids.Group(op.Group), ids.Node(op.Node)
	if g := s.Config.Group(name); g != nil && slices.Contains(g.Nodes, node) {
		_, lacks := s.Lacks(g, node)
		for _, n := range v.Plan.Nodes {
			if lacks != nil && n.State == "online" && plan.Usable(&s, g, n.Name) {
				return control.Answer{}, needless(v.Plan, s.Group(name), g, n.Name)
			}
		}
	}
	text := fmt.Sprintf("group %s will use the data on %s; writes that exist only on other nodes will be overwritten", name, node)
	return r.commit(ctx, op, state.ReplicaAccept{Group: name, Node: node, Loss: op.Loss, Operator: operatorName(op)}, text)
}

// needless refuses a loss for a node that is up with every write, and says how the group is served without one.
func needless(p plan.Plan, g *state.Group, conf *state.GroupConfig, n ids.Node) error {
	text := fmt.Sprintf("%s is up and has every write of %s: nothing has to be lost", n, g.Name)
	do := "the others catch up while it runs there: picket why " + string(g.Name)
	if why := exclusion(p, g.Name, n); !slices.Contains(conf.Nodes, n) {
		do = plan.Relist(g.Name, n)
	} else if !why.IsZero() && g.Epoch == 0 {
		do = fmt.Sprintf("end what keeps the group from there (%s): picket why %s", why.Text(), g.Name)
	}
	return control.Refused(string(reason.RefusedOpen), text,
		fmt.Sprintf("%s; to give its writes up all the same, stop picket on %s first", do, n))
}
