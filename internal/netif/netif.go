// Package netif looks up network interfaces, including by their alternative names, and their addresses,
// neighbors and routes. It uses the network namespace of the calling thread.
package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ByName returns the interface with the given name. Unlike net.InterfaceByName, it also accepts alternative
// names (see "property" in ip-link(8)).
func ByName(name string) (*net.Interface, error) {
	i, err := net.InterfaceByName(name)
	if err == nil {
		return i, nil
	}
	l, altErr := netlink.LinkByName(name)
	if altErr != nil {
		return nil, err
	}
	return net.InterfaceByIndex(l.Attrs().Index)
}

// maxNames limits the result of Names, because a machine that runs containers can have hundreds of interfaces.
const maxNames = 8

// Names returns the names of up to eight interfaces other than the loopback interface. It reads /proc, which
// avoids the network configuration lock that a driver may hold for a long time (see dev_seq_start in
// net/core/net-procfs.c).
func Names() []string {
	b, _ := os.ReadFile("/proc/thread-self/net/dev") // on error, the list is empty
	var out []string
	for line := range strings.Lines(string(b)) {
		name, _, ok := strings.Cut(strings.TrimSpace(line), ":") // the two header lines have no colon
		if ok && name != "lo" && len(out) < maxNames {
			out = append(out, name)
		}
	}
	return out
}

// AddrsForMAC returns the IPv4 addresses that the kernel's ARP table maps to the given MAC address. Like Names,
// it avoids the network configuration lock (see neigh_seq_start in net/core/neighbour.c).
func AddrsForMAC(mac string) []string {
	b, _ := os.ReadFile("/proc/thread-self/net/arp") // on error, the list is empty
	var out []string
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 3 && f[3] == mac { // columns: address, type, flags, MAC, mask, device
			out = append(out, f[0])
		}
	}
	return out
}

// FindPrefix returns the address and prefix length with which addr is assigned to interface i, or an invalid
// prefix if it is not assigned. On the loopback interface, it also matches a loopback address by its subnet,
// because the whole subnet is local even though its addresses are not listed.
func FindPrefix(i *net.Interface, addr netip.Addr) (netip.Prefix, error) {
	list, err := i.Addrs()
	if err != nil {
		return netip.Prefix{}, err
	}
	addr = addr.Unmap().WithZone("")
	var loopback netip.Prefix
	for _, a := range list {
		n, ok := a.(*net.IPNet)
		if !ok {
			continue
		}
		ip, _ := netip.AddrFromSlice(n.IP)
		ones, _ := n.Mask.Size()
		p := netip.PrefixFrom(ip.Unmap(), ones)
		if p.Addr() == addr {
			return p, nil
		}
		if i.Flags&net.FlagLoopback != 0 && addr.IsLoopback() && p.Contains(addr) {
			loopback = p
		}
	}
	return loopback, nil
}

// LacksRoute reports whether the main routing table has no route to exactly the given IPv4 subnet. It returns
// false if it cannot tell. Unlike a netlink query, it avoids the network configuration lock (see
// fib_route_seq_start in net/ipv4/fib_trie.c).
func LacksRoute(subnet netip.Prefix) bool {
	b, err := os.ReadFile("/proc/thread-self/net/route")
	if err != nil || !subnet.Addr().Is4() {
		return false
	}
	hex := func(b []byte) string { return fmt.Sprintf("%08X", binary.NativeEndian.Uint32(b)) }
	to, mask := hex(subnet.Addr().AsSlice()), hex(net.CIDRMask(subnet.Bits(), 32))
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 7 && f[1] == to && f[7] == mask {
			return false
		}
	}
	return true
}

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
