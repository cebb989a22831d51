// Package netif looks up the machine's network interfaces as people name them, in the network namespace of the calling
// thread.
package netif

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
)

// ByName finds an interface by its name or by an alternative one (ip-link(8), property), which net.InterfaceByName does
// not know.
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

// maxNames is how many interfaces Names lists: a machine with containers has hundreds.
const maxNames = 8

// Names lists the machine's interfaces, without the loopback one. It takes no lock of the network configuration, which a
// driver may hold for long (dev_seq_start in net/core/net-procfs.c).
func Names() []string {
	b, _ := os.ReadFile("/proc/thread-self/net/dev") // without it there is none to name
	var out []string
	for line := range strings.Lines(string(b)) {
		name, _, ok := strings.Cut(strings.TrimSpace(line), ":") // two lines of headings have none
		if ok && name != "lo" && len(out) < maxNames {
			out = append(out, name)
		}
	}
	return out
}

// AddrsForMAC lists the IPv4 addresses that answered with a MAC lately, by the kernel's ARP table. It takes no lock of the
// network configuration either (neigh_seq_start in net/core/neighbour.c).
func AddrsForMAC(mac string) []string {
	b, _ := os.ReadFile("/proc/thread-self/net/arp") // without it the MAC is all that is known
	var out []string
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 3 && f[3] == mac { // address, type, flags, MAC, mask, device
			out = append(out, f[0])
		}
	}
	return out
}

// FindPrefix returns the address on an interface that covers addr, with its prefix length: addr itself, or on the loopback one
// whose subnet has it, for all of that subnet is this machine's without being listed. It is invalid where there is none.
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

// LacksRoute reports whether the main table lacks a route to an IPv4 subnet. In doubt it does not. It takes no lock of the
// network configuration (fib_route_seq_start in net/ipv4/fib_trie.c), as a question by netlink would.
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
