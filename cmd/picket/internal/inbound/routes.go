package inbound

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/netif"
	"github.com/picket-ha/picket/consensus/state"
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
	source, client, family := vip, remoteClient4, netlink.FAMILY_V4
	if vip.Is6() {
		client, family = remoteClient6, netlink.FAMILY_V6
	}
	if !isLocal(vip) { // The kernel looks up routes only from its own addresses.
		source = netip.Addr{}
		rules, _ := netlink.RuleList(family) // This fails if the kernel has no policy routing.
		if slices.ContainsFunc(rules, func(r netlink.Rule) bool { return r.Src != nil && r.Src.Contains(vip.AsSlice()) }) {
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
