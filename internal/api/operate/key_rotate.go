package operate

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
)

var keyRotate = Verb{
	Kind: "key-rotate",
	Line: &Line{
		Parent: "key",
		Use:    "rotate",
		Short:  "Replace the key that encrypts heartbeats",
		Long: `Creates a new heartbeat key and activates it on every node without losing a heartbeat.
All nodes first receive the key, then use it, and finally discard the old one. The rotation
continues automatically, even if the leader changes, and waits for every node that runs a
group. A node that is down for more than a minute gets the key from the Raft log when it
returns. Removing a node also rotates the key, because the removed machine knows the old one.`,
	},
	alwaysActs: true,
	Run: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		return r.RotateKey(ctx, operatorNameWithReason(op))
	},
}
