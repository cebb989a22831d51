package alerts

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// Follow is the former name of [Notifier.Run].
//
// Deprecated: Use [Notifier.Run] instead.
func (r *Notifier) Follow(ctx context.Context) error { return r.Run(ctx) }

// Scripts is the former name of [Notifier.RunStatusScripts].
//
// Deprecated: Use [Notifier.RunStatusScripts] instead.
func (r *Notifier) Scripts(ctx context.Context) error { return r.RunStatusScripts(ctx) }

// Test is the former name of [Notifier.SendTestAlerts].
//
// Deprecated: Use [Notifier.SendTestAlerts] instead.
func (r *Notifier) Test(ctx context.Context) (control.Answer, error) { return r.SendTestAlerts(ctx) }
