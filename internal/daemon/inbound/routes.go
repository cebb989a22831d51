package inbound

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/netif"
)

// These addresses are in reserved ranges, so that only a default route matches. They are looked up, and nothing is sent to them.
var remoteClient4, remoteClient6 = netip.MustParseAddr("192.88.99.254"), netip.MustParseAddr("3fff:fff::1")

func isLocal(addr netip.Addr) bool {
	routes, err := netlink.RouteGet(addr.AsSlice())
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

// routeIndex returns the index of the interface that the kernel chooses, or 0 if there is no route. from may be the zero value.
func routeIndex(from, to netip.Addr) int {
	routes, err := netlink.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{SrcAddr: from.AsSlice()})
	if err != nil || len(routes) == 0 {
		return 0
	}
	return routes[0].LinkIndex
}

// replyInterface returns the interface through which a virtual IP replies to a client behind a router. It returns nic, the
// address's own interface, if that is one of several next hops, because the reverse path filter accepts any of them.
func replyInterface(vip netip.Addr, nic *net.Interface) (*net.Interface, error) {
	source, client := vip, remoteClient4
	if vip.Is6() {
		client = remoteClient6
	}
	if !isLocal(vip) { // The kernel looks up routes only from its own addresses.
		source = netip.Addr{}
		if hasRoutingRule(vip) {
			return nil, errors.New("a routing rule applies to the address, which this node does not have now")
		}
	}
	routes, _ := netlink.RouteGetWithOptions(client.AsSlice(), &netlink.RouteGetOptions{SrcAddr: source.AsSlice(), FIBMatch: true})
	if len(routes) > 0 && slices.ContainsFunc(routes[0].MultiPath, func(hop *netlink.NexthopInfo) bool { return hop.LinkIndex == nic.Index }) {
		return nic, nil
	}
	index := routeIndex(source, client)
	if index == 0 {
		return nil, errors.New("this node has no default route")
	}
	return net.InterfaceByIndex(index)
}

// competingInterface returns the interface through which a virtual IP replies to its own subnet, or "" if that is nic. A macvlan's
// parent is such an interface, because the route that the virtual IP adds ranks behind an existing one to the same subnet.
func competingInterface(vip netip.Prefix, nic *net.Interface) string {
	source, hasAddress := vip.Addr(), isLocal(vip.Addr())
	if !hasAddress {
		source = netip.Addr{}
		if hasRoutingRule(vip.Addr()) {
			return ""
		}
	}
	for _, neighbor := range []netip.Addr{vip.Addr().Prev(), vip.Addr().Next()} {
		routes, err := netlink.RouteGetWithOptions(neighbor.AsSlice(), &netlink.RouteGetOptions{SrcAddr: source.AsSlice(), FIBMatch: true})
		if err != nil || len(routes) == 0 || routes[0].Type != unix.RTN_UNICAST { // It is a local or a broadcast address.
			continue
		}
		route := routes[0]
		if route.Dst == nil || route.Gw != nil || route.LinkIndex == nic.Index {
			return ""
		}
		if bits, _ := route.Dst.Mask.Size(); bits == 0 || !hasAddress && !vip.IsSingleIP() && bits < vip.Bits() {
			return "" // The route that the virtual IP adds is more specific.
		}
		if other, err := net.InterfaceByIndex(route.LinkIndex); err == nil {
			return other.Name
		}
	}
	return ""
}

// hasRoutingRule reports whether a policy routing rule selects packets from addr.
func hasRoutingRule(addr netip.Addr) bool {
	family := netlink.FAMILY_V4
	if addr.Is6() {
		family = netlink.FAMILY_V6
	}
	rules, _ := netlink.RuleList(family) // This fails if the kernel has no policy routing.
	return slices.ContainsFunc(rules, func(r netlink.Rule) bool { return r.Src != nil && r.Src.Contains(addr.AsSlice()) })
}

// standInFor returns this node's own address on the network of a virtual IP that is elsewhere, or the zero value.
func standInFor(vip *state.IPResource) netip.Addr {
	nic, err := netif.ByName(vip.Interface)
	if err != nil {
		return netip.Addr{}
	}
	through, own, isRouted := netif.SourceFor(vip.Prefix.Addr())
	if !isRouted || nic.Flags&net.FlagLoopback == 0 && vip.Announce != state.AnnounceBGP && through != nic.Name {
		return netip.Addr{}
	}
	return own
}
