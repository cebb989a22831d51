package ping

import (
	"context"
	"net/netip"
)

// FramesLost is the former name of [FindMTUBlackHoles].
//
// Deprecated: Use [FindMTUBlackHoles] instead.
func FramesLost(ctx context.Context, nic string, to []netip.Addr) ([]netip.Addr, error) {
	return FindMTUBlackHoles(ctx, nic, to)
}
