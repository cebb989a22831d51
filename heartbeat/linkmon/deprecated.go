package linkmon

import (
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
