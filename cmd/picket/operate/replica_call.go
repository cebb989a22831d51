package operate

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
)

// replicaCall lets the helper programs of a replica, such as DRBD's handlers, call that replica in the local
// daemon.
var replicaCall = Verb{
	Kind: "replica-call",
	RunHere: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		out, code, err := r.AskCopy(ctx, ids.Resource(op.Resource), op.Args)
		if err != nil {
			return control.Answer{}, control.Refused("", err.Error(), "")
		}
		return control.Answer{Text: out, Exit: code}, nil
	},
}
