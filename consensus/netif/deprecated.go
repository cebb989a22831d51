package netif

import (
	"net"
	"net/netip"
)

// Neighbours is the former name of [AddrsForMAC].
//
// Deprecated: Use [AddrsForMAC] instead.
func Neighbours(mac string) []string { return AddrsForMAC(mac) }

// Holding is the former name of [FindPrefix].
//
// Deprecated: Use [FindPrefix] instead.
func Holding(i *net.Interface, addr netip.Addr) (netip.Prefix, error) { return FindPrefix(i, addr) }

// Unrouted is the former name of [LacksRoute].
//
// Deprecated: Use [LacksRoute] instead.
func Unrouted(subnet netip.Prefix) bool { return LacksRoute(subnet) }
