package operate

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
)

// replicaCall lets the helper programs of a replica, such as DRBD's handlers, call that replica in the local
// daemon. With a node, it passes the request of a command such as "picket postgresql status" to that node's replica.
var replicaCall = Verb{
	Kind: "replica-call",
	RunHere: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		ask := r.AskCopy
		if op.Node != "" {
			ask = func(ctx context.Context, id ids.Resource, args []string) (string, int, error) {
				out, err := r.AskReplicaOn(ctx, ids.Node(op.Node), id, args)
				return out, 0, err
			}
		}
		out, code, err := ask(ctx, ids.Resource(op.Resource), op.Args)
		if err != nil {
			return control.Answer{}, control.Refused("", err.Error(), "")
		}
		return control.Answer{Text: out, Exit: code}, nil
	},
}
