package netif

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// SourceFor returns the interface and the source address with which the kernel would send a packet to dst. It returns
// false if there is no route.
func SourceFor(dst netip.Addr) (iface string, src netip.Addr, ok bool) {
	routes, err := netlink.RouteGet(dst.AsSlice())
	if err != nil || len(routes) == 0 {
		return "", netip.Addr{}, false
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return "", netip.Addr{}, false
	}
	src, ok = netip.AddrFromSlice(routes[0].Src)
	return link.Attrs().Name, src.Unmap(), ok
}

// LacksRouteThrough reports whether no route leads from the local address src through the given interface to dst. It takes
// policy routing into account, and returns false if it cannot tell.
func LacksRouteThrough(iface string, src, dst netip.Addr) bool {
	i, err := ByName(iface)
	if err != nil {
		return false
	}
	// Without FIBMatch, IPv4 would assume that a destination without a route is on the link.
	options := &netlink.RouteGetOptions{OifIndex: i.Index, SrcAddr: src.AsSlice(), FIBMatch: true}
	routes, err := netlink.RouteGetWithOptions(dst.AsSlice(), options)
	if err == nil && dst.Is6() && len(routes) > 0 && routes[0].LinkIndex != i.Index {
		// IPv6 insists on the interface only if the query has no source (ip6_route_output_flags in net/ipv6/route.c).
		options.SrcAddr = nil
		_, err = netlink.RouteGetWithOptions(dst.AsSlice(), options)
	}
	// The last two errors are those of a blackhole route and a prohibit route.
	return errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EACCES)
}
