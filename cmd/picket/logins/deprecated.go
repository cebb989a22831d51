package logins

import (
	"context"
)

// Register is the former name of [Registry].
//
// Deprecated: Use [Registry] instead.
type Register = Registry

// Follow is the former name of [Registry.Run].
//
// Deprecated: Use [Registry.Run] instead.
func (r *Registry) Follow(ctx context.Context) error { return r.Run(ctx) }
