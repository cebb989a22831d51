package logins

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/web"
)

// Register is the former name of [Registry].
//
// Deprecated: Use [Registry] instead.
type Register = Registry

// Follow is the former name of [Registry.Run].
//
// Deprecated: Use [Registry.Run] instead.
func (r *Registry) Follow(ctx context.Context) error { return r.Run(ctx) }

// Admit is the former name of [Registry.AuthorizeGrant].
//
// Deprecated: Use [Registry.AuthorizeGrant] instead.
func (r *Registry) Admit(g web.Grant) (string, bool) { return r.AuthorizeGrant(g) }
