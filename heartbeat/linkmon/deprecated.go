package linkmon

import (
	"context"
	"net/netip"
)

// Unusable is the former name of [CheckAddrUsable].
//
// Deprecated: Use [CheckAddrUsable] instead.
func Unusable(iface string, addr netip.Addr) error { return CheckAddrUsable(iface, addr) }

// Unusable is the former name of [Event.CheckAddrUsable].
//
// Deprecated: Use [Event.CheckAddrUsable] instead.
func (e Event) Unusable(addr netip.Addr) error { return e.CheckAddrUsable(addr) }

// Suspect is the former name of [Manager.DescribeLikelyCulprit].
//
// Deprecated: Use [Manager.DescribeLikelyCulprit] instead.
func (m Manager) Suspect() string { return m.DescribeLikelyCulprit() }

// WatchClashes is the former name of [WatchAddrConflicts].
//
// Deprecated: Use [WatchAddrConflicts] instead.
func WatchClashes(ctx context.Context, o ClashOptions) error { return WatchAddrConflicts(ctx, o) }
