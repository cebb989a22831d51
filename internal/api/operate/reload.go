package operate

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// Reload is the kind of operation that replaces the daemon which receives it; other nodes are not affected.
// Package cli sends it and waits for the new daemon.
const Reload = "reload"

var reload = Verb{
	Kind:       Reload,
	alwaysActs: true,
	RunHere: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		r.Log.Info("reload requested", "operator", op.Operator)
		return r.Reload(ctx)
	},
}
