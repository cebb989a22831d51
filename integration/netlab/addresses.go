package netlab

import (
	"fmt"
	"net/netip"
)

// Address prefixes of the lab's networks.
const (
	publicNet    = "192.168.60."
	heartbeatNet = "10.10.10."
	mgmtNet      = "10.20.30."

	publicNet6    = "fd00:60::"
	heartbeatNet6 = "fd00:10::"
)

// Addr returns the IPv4 address of node i (counting from 0) on a link. For LinkBMC it returns the address of
// the node's BMC.
func Addr(i int, link string) netip.Addr {
	switch link {
	case LinkPublic:
		return netip.MustParseAddr(fmt.Sprintf("%s%d", publicNet, 11+i))
	case LinkHeartbeat:
		return netip.MustParseAddr(fmt.Sprintf("%s%d", heartbeatNet, 11+i))
	case LinkMgmt:
		return netip.MustParseAddr(fmt.Sprintf("%s%d", mgmtNet, 11+i))
	case LinkBMC:
		return netip.MustParseAddr(fmt.Sprintf("%s%d", mgmtNet, 101+i))
	}
	return netip.Addr{}
}

// Addr6 returns the IPv6 address of node i on a link: fd00:60::11 corresponds to 192.168.60.11, and fd00:10::11
// to 10.10.10.11. It returns the zero Addr for the management network, which has no IPv6.
func Addr6(i int, link string) netip.Addr {
	switch link {
	case LinkPublic:
		return netip.MustParseAddr(fmt.Sprintf("%s%d", publicNet6, 11+i))
	case LinkHeartbeat:
		return netip.MustParseAddr(fmt.Sprintf("%s%d", heartbeatNet6, 11+i))
	}
	return netip.Addr{}
}

// clientAddr and observerAddr return the IPv4 addresses of the two hosts on the public network that are not
// nodes.
func clientAddr() netip.Addr   { return netip.MustParseAddr(publicNet + "250") }
func observerAddr() netip.Addr { return netip.MustParseAddr(publicNet + "251") }

// clientAddr6 and observerAddr6 return the IPv6 addresses of the same hosts.
func clientAddr6() netip.Addr   { return netip.MustParseAddr(publicNet6 + "250") }
func observerAddr6() netip.Addr { return netip.MustParseAddr(publicNet6 + "251") }

// MAC returns the hardware address of node i on a link. Like that of a real interface, it stays the same across
// boots. It encodes the node and the link, which makes packet captures easier to read.
func MAC(i int, link string) string {
	n := map[string]int{LinkPublic: 0x60, LinkHeartbeat: 0x10, LinkMgmt: 0x30, LinkBMC: 0x31}[link]
	return fmt.Sprintf("02:00:00:00:%02x:%02x", n, 0x11+i)
}

// UUID returns the machine UUID of node i. It stands for the product_uuid that firmware would report (SMBIOS
// type 1), and the node's BMC reports it as its GUID. Programs on the node find it in PICKET_MACHINE_UUID and
// in the file that PICKET_MACHINE_UUID_FILE names.
func UUID(i int) string {
	return fmt.Sprintf("6c616200-7069-4b65-8174-0000000000%02x", 0x11+i)
}
