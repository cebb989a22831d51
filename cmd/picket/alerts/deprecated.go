package alerts

import (
	"context"
)

// Follow is the former name of [Notifier.Run].
//
// Deprecated: Use [Notifier.Run] instead.
func (r *Notifier) Follow(ctx context.Context) error { return r.Run(ctx) }

// Scripts is the former name of [Notifier.RunStatusScripts].
//
// Deprecated: Use [Notifier.RunStatusScripts] instead.
func (r *Notifier) Scripts(ctx context.Context) error { return r.RunStatusScripts(ctx) }
