package filesystem

import (
	"context"

	"github.com/picket-ha/picket/consensus/state"
)

// Again is the former name of [Filesystem.WithOptions].
//
// Deprecated: Use [Filesystem.WithOptions] instead.
func (f *Filesystem) Again(opt Options) (*Filesystem, error) { return f.WithOptions(opt) }

// KeyFor is the former name of [SuggestKey].
//
// Deprecated: Use [SuggestKey] instead.
func KeyFor(value string) string { return SuggestKey(value) }

// Names is the former name of [DeviceClaims].
//
// Deprecated: Use [DeviceClaims] instead.
func Names(ctx context.Context, device string) ([]state.Claim, error) {
	return DeviceClaims(ctx, device)
}

// Remote is the former name of [IsRemote].
//
// Deprecated: Use [IsRemote] instead.
func Remote(fsType string) bool { return IsRemote(fsType) }
