package ip

import (
	"cmp"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
)

// What a node sends by itself leaves from the first address of the subnet on its way, or of the interface
// (fib_add_ifaddr in net/ipv4/fib_frontend.c, inet_select_addr in net/ipv4/devinet.c). That must be the node's own: a
// connection from a service address breaks when the group moves. A service address is added later, and so comes after
// it, until the node's own is taken off and set again.

// isSecondary reports whether the kernel has another address for the subnet, from which connections leave.
func (f ifAddr) isSecondary() bool { return f.flags&unix.IFA_F_SECONDARY != 0 }

func (f ifAddr) prefix() netip.Prefix { return netip.PrefixFrom(f.addr, f.bits) }

// ipv4AddrsByLink sorts the IPv4 addresses of the node by interface, in the kernel's order.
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

// vipsUsedAsSource lists the service addresses of one interface from which the node's own traffic would leave: those before
// the first of its own addresses, or the first of a subnet that has one of them.
func (s *namespace) vipsUsedAsSource(list []ifAddr) []ifAddr {
	var out []ifAddr
	ownPrimaryFollows, ownSecondaryFollows := false, map[netip.Prefix]bool{} // of the node's own addresses that come later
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

// configFor is how the address is to be set on an interface. If the node has an address of its own in a larger subnet
// there, as 10.1.0.5/16 beside a service address 10.1.0.200/24, the service address gets no route: that of the smaller
// subnet would win. If another interface has an address in the same subnet, its route comes first as long as it is up.
//
// Where a network manager keeps the route of an IPv6 subnet itself, the service address gets none either: the kernel would
// leave it behind (check_cleanup_prefix_route in net/ipv6/addrconf.c).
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

// readd sets an IPv4 address again, and so behind all others. It stays on the interface as a /32 meanwhile: no packet
// to it is lost, and no route that names it. For some microseconds the kernel has no route to the subnet.
func (s *namespace) readd(l link, p netip.Prefix, config addrConfig) error {
	placeholder := netip.PrefixFrom(p.Addr(), 32)
	if p == placeholder {
		placeholder = netip.PrefixFrom(p.Addr(), 31)
	}
	if err := s.add(l, placeholder, addrConfig{label: config.label, noRoute: true, lifetime: config.lifetime, notAfter: config.notAfter}); err != nil {
		return err
	}
	if err := s.remove(l.index, p); err != nil {
		return err
	}
	if err := s.add(l, p, config); err != nil {
		return err
	}
	return s.remove(l.index, placeholder)
}

// enablePromoteSecondaries makes the kernel keep the other addresses of a subnet when the first one is removed
// (promote_secondaries in Documentation/networking/ip-sysctl.rst): otherwise the removal of one
// service address takes others down with it. systemd sets it everywhere; a bare system does not.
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

// register notes a service address of this process. All other addresses count as the node's own.
func (s *namespace) register(a *Address) {
	s.vipsMu.Lock()
	defer s.vipsMu.Unlock()
	s.vips = append(s.vips, a)
	if s.vipCounts == nil {
		s.vipCounts = map[netip.Addr]int{}
	}
	s.vipCounts[a.opt.Prefix.Addr()]++
}

func (s *namespace) unregister(a *Address) {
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

// isVIP reports whether an address is one that some group has, here or elsewhere.
func (s *namespace) isVIP(a netip.Addr) bool {
	s.vipsMu.Lock()
	defer s.vipsMu.Unlock()
	return s.vipCounts[a] > 0
}
