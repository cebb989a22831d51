package members

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/config"
)

// linkCandidate is a local address that could be used for a heartbeat link.
type linkCandidate struct {
	config.Link
	subnet  netip.Prefix
	dynamic bool // the address has a limited lifetime, as with DHCP
}

// routeLookup has the signature of netif.SourceFor.
type routeLookup func(dst netip.Addr) (iface string, src netip.Addr, ok bool)

// autoSelectLinks selects the links when the operator gave no --link, and returns them with notes for the operator.
// It succeeds only if the choice is unambiguous. For a join, cluster holds the addresses to join through, and
// this machine must have exactly one address in the subnet of each, or else a route to it, whose interface and source
// address route returns. For the first node, cluster is empty and
// the machine must have exactly one address. IPv6 addresses on a NIC that also has an IPv4 address are ignored
// in that case, because most machines have some that nobody configured.
func autoSelectLinks(cluster []netip.AddrPort, nics []nic, route routeLookup) ([]config.Link, []string, error) {
	var all, chosen []linkCandidate
	for _, n := range nics {
		all = append(all, n.candidates...)
	}
	if len(cluster) == 0 {
		chosen = slices.DeleteFunc(slices.Clone(all), func(o linkCandidate) bool {
			return o.Addr.Is6() && slices.ContainsFunc(all, func(x linkCandidate) bool { return x.Interface == o.Interface && x.Addr.Is4() })
		})
		if len(chosen) != 1 {
			return nil, nil, linksRequiredError(fmt.Sprintf("this machine has %d addresses", len(chosen)), chosen)
		}
	}
	var routed []netip.Addr
	for _, peer := range cluster {
		inSubnet := slices.DeleteFunc(slices.Clone(all), func(o linkCandidate) bool { return !o.subnet.Contains(peer.Addr()) })
		if len(inSubnet) == 0 {
			routed = append(routed, peer.Addr())
			continue
		}
		if len(inSubnet) > 1 {
			return nil, nil, linksRequiredError(fmt.Sprintf("this machine has %d addresses in the subnet of %s", len(inSubnet), peer.Addr()), all)
		}
		if !slices.Contains(chosen, inSubnet[0]) {
			chosen = append(chosen, inSubnet[0])
		}
	}
	for _, peer := range routed {
		o, err := candidateForRoute(peer, all, route)
		if err != nil {
			return nil, nil, linksRequiredError(err.Error(), all)
		}
		// A default route also leads to the addresses of networks that this machine is not connected to.
		if !slices.ContainsFunc(chosen, func(x linkCandidate) bool { return x.Interface == o.Interface }) {
			chosen = append(chosen, o)
		}
	}
	var links []config.Link
	var notes []string
	for _, o := range chosen {
		links = append(links, o.Link)
		note := "heartbeats use " + o.Link.String()
		if o.dynamic {
			note += "; this address was assigned by DHCP and must not change, so reserve it on the DHCP server"
		}
		notes = append(notes, note)
	}
	if err := config.CheckLinks(links); err != nil {
		return nil, nil, linksRequiredError(err.Error(), all)
	}
	return links, notes, nil
}

// candidateForRoute returns the local address from which the kernel's routes lead to peer.
func candidateForRoute(peer netip.Addr, all []linkCandidate, route routeLookup) (linkCandidate, error) {
	iface, src, ok := route(peer)
	if !ok {
		return linkCandidate{}, fmt.Errorf("this machine has no route to %s", peer)
	}
	onNIC := slices.DeleteFunc(slices.Clone(all), func(o linkCandidate) bool { return o.Interface != iface || o.Addr.Is4() != peer.Is4() })
	// Among several addresses, the kernel prefers a temporary IPv6 address, which soon expires.
	i := slices.IndexFunc(onNIC, func(o linkCandidate) bool { return o.Addr == src && !(o.dynamic && src.Is6()) })
	switch {
	case i >= 0:
		return onNIC[i], nil
	case len(onNIC) == 1:
		return onNIC[0], nil
	}
	return linkCandidate{}, fmt.Errorf("%s, which leads to %s, has %d addresses of that family", iface, peer, len(onNIC))
}

// linksRequiredError returns an error that asks the operator to pass --link, and lists the candidates as flags.
func linksRequiredError(cause string, candidates []linkCandidate) error {
	flags := []string{"--link eth0=192.168.60.11"}
	intro := "for example"
	if len(candidates) > 0 {
		flags, intro = nil, "choosing from:"
	}
	for _, o := range candidates {
		flags = append(flags, "--link "+o.Link.String())
	}
	return &config.LinksError{Text: fmt.Sprintf("no --link was given and %s: specify each heartbeat interface, %s %s",
		cause, intro, strings.Join(flags, " "))}
}

// localSubnets returns the subnet of each link on this machine. It returns nil if the subnet of any link is
// unknown.
func localSubnets(links []config.Link) []netip.Prefix {
	nics, _ := readNICs()
	var out []netip.Prefix
	for _, n := range nics {
		for _, o := range n.candidates {
			if slices.Contains(links, o.Link) {
				out = append(out, o.subnet.Masked())
			}
		}
	}
	if len(out) != len(links) {
		return nil
	}
	return out
}
