package netlab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"
)

// A routed lab (Options.Routed) divides the public and the heartbeat network into subnets, which are numbered from
// 0. Subnet 0 has the addresses of a lab without a router, and node i has subnet i+1 to itself. The subnets of a
// network share one bridge, but the switch forwards no frames between them, as if they were VLANs. The router and the
// observer are attached to all of them.

// maxDelay is the largest value of Options.Delay.
const maxDelay = time.Second

// validateRouting checks the options of a routed lab.
func (o Options) validateRouting() error {
	if !o.Routed && (o.Delay != 0 || o.HostPrefix || len(o.SharedSubnet) > 0) {
		return errors.New("--delay, --host-prefix and --shared-subnet apply only to a lab with a router; add --routed")
	}
	if o.Delay < 0 || o.Delay > maxDelay {
		return fmt.Errorf("invalid delay %s: it must be 0 to %s", o.Delay, maxDelay)
	}
	for _, n := range o.SharedSubnet {
		if !slices.Contains(o.Nodes, n) {
			return fmt.Errorf("%q cannot be in the shared subnet, because it is not one of the nodes", n)
		}
	}
	return nil
}

// subnetOf returns the number of the subnet of node i on a link. The management network is never routed.
func (o Options) subnetOf(i int, link string) int {
	isRouted := o.Routed && (link == LinkPublic || link == LinkHeartbeat)
	if !isRouted || (i < len(o.Nodes) && slices.Contains(o.SharedSubnet, o.Nodes[i])) {
		return 0
	}
	return i + 1
}

// hostInSubnet returns the IPv4 and the IPv6 address of a host in a subnet of the public or the heartbeat network.
func hostInSubnet(link string, subnet, host int) (v4, v6 netip.Addr) {
	network, first := "192.168", 60
	if link == LinkHeartbeat {
		network, first = "10.10", 10
	}
	return netip.MustParseAddr(fmt.Sprintf("%s.%d.%d", network, first+subnet, host)),
		netip.MustParseAddr(fmt.Sprintf("fd00:%d::%d", first+subnet, host))
}

// Addr returns the IPv4 address of node i on a link in a lab with these options. In a routed lab, node1 has
// 192.168.61.11 and 10.10.11.11, node2 has 192.168.62.12 and 10.10.12.12, and so on.
func (o Options) Addr(i int, link string) netip.Addr {
	if subnet := o.subnetOf(i, link); subnet != 0 {
		v4, _ := hostInSubnet(link, subnet, 11+i)
		return v4
	}
	return Addr(i, link)
}

// Addr6 is like Addr but returns the IPv6 address, such as fd00:61::11 and fd00:11::11 for node1 in a routed lab.
func (o Options) Addr6(i int, link string) netip.Addr {
	if subnet := o.subnetOf(i, link); subnet != 0 {
		_, v6 := hostInSubnet(link, subnet, 11+i)
		return v6
	}
	return Addr6(i, link)
}

// Gateway returns the router's IPv4 and IPv6 addresses in the subnet of node i on LinkPublic or LinkHeartbeat, such as
// 192.168.61.1 and fd00:61::1. The client's gateway is 192.168.60.1 and fd00:60::1.
func (o Options) Gateway(i int, link string) (v4, v6 netip.Addr) {
	return hostInSubnet(link, o.subnetOf(i, link), 1)
}

// addressesOf returns all addresses of node i.
func (o Options) addressesOf(i int) []netip.Addr {
	var addrs []netip.Addr
	for _, link := range o.LinksOf(o.Nodes[i]) {
		addrs = append(addrs, o.Addr(i, link))
		if a := o.Addr6(i, link); a.IsValid() {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// routedCable confines a host's cable to a subnet, and adds its routes. The default route uses the public network,
// and a more specific route leads to the other subnets of the heartbeat network.
func routedCable(c cable, subnet int) cable {
	c.portGroup = subnet + 1
	gateway4, gateway6 := hostInSubnet(c.link, subnet, 1)
	to4, to6 := "0.0.0.0/0", "::/0"
	if c.link == LinkHeartbeat {
		to4, to6 = "10.10.0.0/16", "fd00:10::/28"
	}
	c.setup = append(c.setup,
		fmt.Sprintf("route add %s via %s dev %s onlink", to4, gateway4, c.name),
		fmt.Sprintf("route add %s via %s dev %s onlink", to6, gateway6, c.name))
	return c
}

// routerCables returns the router's connections. It has one for each network, with an address in every subnet.
func (o Options) routerCables() []cable {
	var cables []cable
	macs := map[string]string{LinkPublic: "02:00:00:00:60:01", LinkHeartbeat: "02:00:00:00:10:01"}
	for _, link := range []string{LinkPublic, LinkHeartbeat} {
		v4, v6 := hostInSubnet(link, 0, 1)
		c := cable{link: link, name: link, mac: macs[link], addr: v4, addr6: v6, delay: o.Delay}
		for i := range o.Nodes {
			if o.subnetOf(i, link) != 0 {
				v4, v6 = o.Gateway(i, link)
				c.setup = append(c.setup, fmt.Sprintf("addr add %s/24 dev %s", v4, link), fmt.Sprintf("addr add %s/64 dev %s nodad", v6, link))
			}
		}
		cables = append(cables, c)
	}
	return cables
}

// enableForwarding makes the calling thread's network namespace a router. Call it before the interfaces are created,
// so that they inherit the settings.
func enableForwarding() error {
	for _, s := range []struct{ name, value string }{
		{"ipv4/ip_forward", "1"},
		{"ipv6/conf/all/forwarding", "1"},
		// Most packets leave through the interface on which they arrived, but their sender cannot take a shortcut.
		{"ipv4/conf/all/send_redirects", "0"},
		{"ipv4/conf/default/send_redirects", "0"},
		// Neighbour solicitations for forwarded packets need the link-local address, so it must be usable at once.
		{"ipv6/conf/default/accept_dad", "0"},
	} {
		if err := os.WriteFile("/proc/sys/net/"+s.name, []byte(s.value), 0o644); err != nil {
			return fmt.Errorf("set up the router: %w", err)
		}
	}
	return nil
}

// separateSubnets makes the switch drop the frames between two ports of different subnets. A port's subnet is
// identified by its interface group, and ports in group 0 belong to every subnet.
func (s *netswitch) separateSubnets() error {
	var script strings.Builder
	for group := 1; group <= MaxNodes+1; group++ {
		fmt.Fprintf(&script, "add rule bridge picketlab forward iifgroup %d oifgroup != { 0, %d } drop\n", group, group)
	}
	// IPv6 has no setting that disables redirects.
	script.WriteString("add rule bridge picketlab forward icmpv6 type nd-redirect drop\n")
	return s.sh.nft(script.String())
}

// peerMatches returns nft match expressions for the packets that the fault c limits to its peer, in direction d.
// Behind a router, the peer's packets arrive from the router's port, so only their addresses identify them.
func (o Options) peerMatches(c Cut, d Direction) []string {
	if c.Peer == "" {
		return []string{""}
	}
	port, address := "iifname", "saddr"
	if d == Out {
		port, address = "oifname", "daddr"
	}
	matches := []string{fmt.Sprintf("%s %q", port, portName(c.Peer, c.Link))}
	if o.Routed {
		for _, a := range o.addressesOf(slices.Index(o.Nodes, c.Peer)) {
			family := "ip"
			if a.Is6() {
				family = "ip6"
			}
			matches = append(matches, fmt.Sprintf("%s %s %s", family, address, a))
		}
	}
	return matches
}
