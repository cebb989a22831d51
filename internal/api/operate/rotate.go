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

var caRotate = Verb{
	Kind: "ca-rotate",
	Line: &Line{
		Parent: "ca",
		Use:    "rotate",
		Short:  "Replace the cluster's certificate authority without downtime",
		Long: `Creates a new certificate authority (CA), distributes its key to every node, and then
replaces the heartbeat key. No group stops or moves. A node that is down receives both keys
when it returns. Existing join tokens and web UI logins become invalid, and browsers need
the new CA certificate (picket web --ca). A bootstrap secret is no longer valid until you run
picket bootstrap install.

Rotate the CA when a former node can no longer be trusted. Run "picket node remove" first,
because every current node receives the new CA. For the procedure, see docs/security.md.`,
	},
	alwaysActs: true,
	Run: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		hadSecret := r.State().Bootstrap.Secret.Key != ""
		a, err := r.RotateCA(ctx, operatorNameWithReason(op))
		if err == nil && hadSecret {
			a.Warnings = append(a.Warnings, "the bootstrap secret is no longer valid; to let machines join with it or with a new one, run: picket bootstrap install")
		}
		return a, err
	},
}
