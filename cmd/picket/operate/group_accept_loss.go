package operate

import (
	"fmt"
	"strconv"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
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
what would be lost, and its number.`,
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
	Command: func(op control.Operation) (state.Command, string) {
		return state.ReplicaAccept{Group: ids.Group(op.Group), Node: ids.Node(op.Node), Loss: op.Loss, Operator: operatorName(op)},
			fmt.Sprintf("group %s goes on with the data of %s", op.Group, op.Node)
	},
}
