package systemd

import (
	"context"
)

// Order is the former name of [StartResourcesTarget].
//
// Deprecated: Use [StartResourcesTarget] instead.
func Order(ctx context.Context) error { return StartResourcesTarget(ctx) }
