package cli

import (
	"context"
)

// Interruptible is the former name of [WithSignalCancel].
//
// Deprecated: Use [WithSignalCancel] instead.
func Interruptible(parent context.Context) context.Context { return WithSignalCancel(parent) }
