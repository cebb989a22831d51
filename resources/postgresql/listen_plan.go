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
	// undeclaredRules lacks the rules of the cluster configuration.
	undeclaredRules []networkRule
	// local has the addresses of this machine.
	local []netip.Prefix
}

// listenPlan says where a server listens, and how the networks that picket adds are kept from the user's access rules.
type listenPlan struct {
	// value is the value of listen_addresses, and added lists the addresses in it that the user has not chosen.
	value string
	added []netip.Addr
	// networks is as in listenFacts.
	networks []netip.Prefix
	shields  []shield
	// closed lists the virtual IPs that the access rules keep the server off.
	closed []netip.Addr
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
	hasChosenNetwork, open := f.hasChosenNetwork(), slices.DeleteFunc(slices.Clone(f.virtualIPs), f.wouldExpose)
	// Without another network, the clients must be using the links. A routed virtual IP does not show where they are.
	hasClientNetwork := hasChosenNetwork || slices.ContainsFunc(f.virtualIPs, func(ip netip.Prefix) bool {
		return !ip.IsSingleIP() || slices.ContainsFunc(f.links, ip.Overlaps)
	})
	p.lacksLinks = len(f.links) > 0
	for _, link := range f.links {
		if !f.isChosen(link) && !slices.ContainsFunc(open, func(ip netip.Prefix) bool { return link.Contains(ip.Addr()) }) {
			p.shields = append(p.shields, shield{link.Masked(), hasClientNetwork})
			if trustsBeyond(f.rules, link) {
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
		hasShield := slices.ContainsFunc(p.shields, func(s shield) bool { return s.subnet == subnet.Masked() })
		if s := (shield{subnet: subnet.Masked()}); hasChosenNetwork && !f.isChosen(subnet) && !hasShield {
			p.shields = append(p.shields, s)
		}
		if slices.Contains(open, ip) {
			add(ip.Addr())
		} else {
			p.closed = append(p.closed, ip.Addr())
		}
	}
	return p
}

// trustsBeyond reports whether a rule that needs no password exceeds a subnet. The server must not listen there, because a shield
// does not stop a host that arrives through a router.
func trustsBeyond(rules []networkRule, subnet netip.Prefix) bool {
	return slices.ContainsFunc(rules, func(r networkRule) bool { return r.needsNoPassword && r.exceeds(subnet) })
}

// wouldExpose reports whether listening on a virtual IP would extend a rule that needs no password to a network that the user has
// not chosen. If the user has chosen none, a declared rule can only be meant for the virtual IPs.
func (f listenFacts) wouldExpose(ip netip.Prefix) bool {
	for _, subnet := range slices.Concat(f.links, f.local) {
		if ip.IsSingleIP() && subnet.Contains(ip.Addr()) {
			ip = subnet
		}
	}
	if !f.hasChosenNetwork() {
		return trustsBeyond(f.undeclaredRules, ip)
	}
	return !f.isChosen(ip) && trustsBeyond(f.rules, ip)
}

func (f listenFacts) hasChosenNetwork() bool {
	return wildcardAddress.MatchString(f.chosen) || slices.ContainsFunc(f.networks, isExternal)
}

// isChosen reports whether the user has chosen an address in a subnet. It may be another node's, because files are often copied.
func (f listenFacts) isChosen(subnet netip.Prefix) bool {
	return hasWildcardFor(f.chosen, subnet.Addr()) || slices.ContainsFunc(f.networks, subnet.Overlaps)
}

func isExternal(p netip.Prefix) bool { return !p.Addr().IsLoopback() }
