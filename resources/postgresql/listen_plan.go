package postgresql

import (
	"net/netip"
	"slices"
	"strings"
)

// listenFacts holds what determines the addresses on which a server listens.
type listenFacts struct {
	// chosen is the user's listen_addresses. networks has the addresses for which it stands, each with the length of its subnet.
	chosen   string
	networks []netip.Prefix
	// links and virtualIPs also have the lengths of their subnets.
	links, virtualIPs []netip.Prefix
	rules             []networkRule
}

// listenPlan says where a server listens, and how the networks that picket adds are kept from the user's access rules.
type listenPlan struct {
	// value is the value of listen_addresses, and added lists the addresses in it that the user has not chosen.
	value string
	added []netip.Addr
	// networks is as in listenFacts.
	networks []netip.Prefix
	shields  []shield
	// lacksLinks is set if the access rules keep the server off all of its links.
	lacksLinks bool
	// keepsWildcard is as in appliedSettings.
	keepsWildcard bool
}

// hasWildcardFor reports whether a value of listen_addresses covers every address of a's family.
func hasWildcardFor(list string, a netip.Addr) bool {
	return slices.ContainsFunc(splitList(list), func(s string) bool { return s == "*" || s == "0.0.0.0" && a.Is4() || s == "::" && a.Is6() })
}

// plan adds the links and the virtual IPs to the user's addresses.
func (f listenFacts) plan() listenPlan {
	p := listenPlan{value: f.chosen, networks: f.networks}
	add := func(a netip.Addr) {
		isChosen := slices.ContainsFunc(f.networks, func(n netip.Prefix) bool { return n.Addr() == a })
		if !isChosen && !hasWildcardFor(f.chosen, a) && !slices.Contains(p.added, a) {
			p.added = append(p.added, a)
			p.value = strings.TrimPrefix(p.value+","+a.String(), ",")
		}
	}
	hasChosenNetwork := wildcardAddress.MatchString(f.chosen) || slices.ContainsFunc(f.networks, isExternal)
	// Without another network, the clients must be using the links. A routed virtual IP does not show where they are.
	hasClientNetwork := hasChosenNetwork || slices.ContainsFunc(f.virtualIPs, func(ip netip.Prefix) bool {
		return !ip.IsSingleIP() || slices.ContainsFunc(f.links, ip.Overlaps)
	})
	p.lacksLinks = len(f.links) > 0
	for _, link := range f.links {
		if !f.isChosen(link) && !slices.ContainsFunc(f.virtualIPs, func(ip netip.Prefix) bool { return link.Contains(ip.Addr()) }) {
			p.shields = append(p.shields, shield{link.Masked(), hasClientNetwork})
			// A shield does not stop a host that reaches the link through a router.
			if slices.ContainsFunc(f.rules, func(r networkRule) bool { return r.needsNoPassword && r.exceeds(link) }) {
				continue
			}
		}
		p.lacksLinks = false
		add(link.Addr())
	}
	for _, ip := range f.virtualIPs {
		subnet := ip
		if i := slices.IndexFunc(f.links, ip.Overlaps); i >= 0 && ip.IsSingleIP() {
			subnet = f.links[i]
		}
		if s := (shield{subnet: subnet.Masked()}); hasChosenNetwork && !f.isChosen(subnet) && !slices.Contains(p.shields, s) {
			p.shields = append(p.shields, s)
		}
		add(ip.Addr())
	}
	return p
}

// isChosen reports whether the user has chosen an address in a subnet. It may be another node's, because files are often copied.
func (f listenFacts) isChosen(subnet netip.Prefix) bool {
	return hasWildcardFor(f.chosen, subnet.Addr()) || slices.ContainsFunc(f.networks, subnet.Overlaps)
}

func isExternal(p netip.Prefix) bool { return !p.Addr().IsLoopback() }
