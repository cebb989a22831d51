package ip

import (
	"cmp"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
)

// The kernel takes the source of a node's outgoing IPv4 traffic from the first address of the route's subnet,
// or of the interface (fib_add_ifaddr in net/ipv4/fib_frontend.c, inet_select_addr in net/ipv4/devinet.c). That
// must be the node's own address, because a connection from a virtual IP breaks when the group moves. A virtual
// IP is added later and so normally comes second, but the order is reversed when the node's own address is
// removed and added again.

// isSecondary reports whether another address in the same subnet precedes f, and is therefore used as the
// source of outgoing connections.
func (f ifAddr) isSecondary() bool { return f.flags&unix.IFA_F_SECONDARY != 0 }

func (f ifAddr) prefix() netip.Prefix { return netip.PrefixFrom(f.addr, f.bits) }

// ipv4AddrsByLink groups the node's IPv4 addresses by interface index, in the kernel's order.
func ipv4AddrsByLink(all map[netip.Addr][]ifAddr) map[int][]ifAddr {
	out := map[int][]ifAddr{}
	for _, same := range all {
		for _, f := range same {
			if f.addr.Is4() {
				out[f.index] = append(out[f.index], f)
			}
		}
	}
	for _, list := range out {
		slices.SortFunc(list, func(a, b ifAddr) int { return cmp.Compare(a.position, b.position) })
	}
	return out
}

// vipsUsedAsSource returns the virtual IPs in list, the addresses of one interface, that the node's outgoing
// traffic would use as its source. These are the primary addresses that precede a primary address of the node's
// own, or whose subnet has one of the node's own addresses as a secondary.
func (s *namespace) vipsUsedAsSource(list []ifAddr) []ifAddr {
	var out []ifAddr
	// Both describe the node's own addresses later in the list.
	ownPrimaryFollows, ownSecondaryFollows := false, map[netip.Prefix]bool{}
	for _, f := range slices.Backward(list) {
		switch own := !s.isVIP(f.addr); {
		case own && f.isSecondary():
			ownSecondaryFollows[f.prefix().Masked()] = true
		case own:
			ownPrimaryFollows = true
		case !f.isSecondary() && (ownPrimaryFollows || ownSecondaryFollows[f.prefix().Masked()]):
			out = append(out, f)
		}
	}
	return out
}

// configFor returns the configuration for the address on l, given all addresses of the node.
//
// If the node has its own address in a larger subnet on l, such as 10.1.0.5/16 alongside the virtual IP
// 10.1.0.200/24, the virtual IP gets no route, because the more specific route would win. If another interface
// has an address in the same subnet, the virtual IP's route gets a low priority, so that the other interface is
// preferred as long as it is up.
//
// If a network manager maintains the route of an IPv6 subnet itself, the virtual IP also gets no route, because
// the kernel would leave that route behind when the address is removed (check_cleanup_prefix_route in
// net/ipv6/addrconf.c).
func (a *Address) configFor(l link, all map[netip.Addr][]ifAddr) addrConfig {
	p := a.opt.Prefix
	config := addrConfig{label: a.label(l), kernelDAD: a.opt.DAD == DADKernel, deprecated: !a.opt.Source}
	if p.IsSingleIP() {
		return config
	}
	for _, same := range all {
		for _, f := range same {
			if p.Addr().Is6() {
				managed := f.index == l.index && f.prefix().Masked() == p.Masked() && f.flags&unix.IFA_F_NOPREFIXROUTE != 0
				config.noRoute = config.noRoute || managed && !a.ns.isVIP(f.addr)
				continue
			}
			larger := f.index == l.index && f.bits < p.Bits() && f.prefix().Contains(p.Addr())
			onOtherLink := f.index != l.index && f.prefix().Masked() == p.Masked()
			if (larger || onOtherLink) && !a.ns.isVIP(f.addr) {
				config.noRoute, config.lowPriorityRoute = config.noRoute || larger, config.lowPriorityRoute || onOtherLink
			}
		}
	}
	return config
}

// moveAddressToEnd removes an IPv4 address and adds it again, which places it after all others. In between, the address
// stays on the interface as a /32 (or a /31, if p is a /32), so that neither packets to it nor routes that
// refer to it are lost. For a few microseconds, the kernel has no route to the subnet.
func (s *namespace) moveAddressToEnd(l link, p netip.Prefix, config addrConfig) error {
	placeholder := netip.PrefixFrom(p.Addr(), 32)
	if p == placeholder {
		placeholder = netip.PrefixFrom(p.Addr(), 31)
	}
	if err := s.addAddress(l, placeholder, addrConfig{label: config.label, noRoute: true, lifetime: config.lifetime, notAfter: config.notAfter}); err != nil {
		return err
	}
	if err := s.removeAddress(l.index, p); err != nil {
		return err
	}
	if err := s.addAddress(l, p, config); err != nil {
		return err
	}
	return s.removeAddress(l.index, placeholder)
}

// enablePromoteSecondaries makes the kernel keep the other addresses of a subnet when its first address is
// removed (promote_secondaries in Documentation/networking/ip-sysctl.rst), and reports whether the setting is
// in effect. Without it, removing one virtual IP can remove other addresses. systemd enables it on all
// interfaces, but it is off by default on other systems.
func (a *Address) enablePromoteSecondaries(name string) bool {
	changed, err := a.ns.enablePromoteSecondaries(name)
	switch {
	case err != nil:
		a.log.Warn("failed to set promote_secondaries; removing this address may remove other addresses in its subnet",
			"code", reason.VIPUpdateFailed,
			"error", err)
	case changed:
		a.log.Info("enabled promote_secondaries so that removing the virtual IP does not remove other addresses in its subnet")
	}
	return err == nil
}

// registerVIP records a as a virtual IP of this process. All unregistered addresses count as the node's own.
func (s *namespace) registerVIP(a *Address) {
	s.vipsMu.Lock()
	defer s.vipsMu.Unlock()
	s.vips = append(s.vips, a)
	if s.vipCounts == nil {
		s.vipCounts = map[netip.Addr]int{}
	}
	s.vipCounts[a.opt.Prefix.Addr()]++
}

func (s *namespace) unregisterVIP(a *Address) {
	s.vipsMu.Lock()
	defer s.vipsMu.Unlock()
	s.vips = slices.DeleteFunc(s.vips, func(o *Address) bool { return o == a })
	addr := a.opt.Prefix.Addr()
	if s.vipCounts[addr]--; s.vipCounts[addr] == 0 {
		delete(s.vipCounts, addr)
	}
}

func (s *namespace) registeredVIPs() []*Address {
	s.vipsMu.Lock()
	defer s.vipsMu.Unlock()
	return slices.Clone(s.vips)
}

// isVIP reports whether a is a registered virtual IP, regardless of the node on which its group runs.
func (s *namespace) isVIP(a netip.Addr) bool {
	s.vipsMu.Lock()
	defer s.vipsMu.Unlock()
	return s.vipCounts[a] > 0
}
