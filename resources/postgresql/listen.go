package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	listenParameter = "listen_addresses"
	// lookupTimeout limits the resolution of a host name in listen_addresses, and lookupRetryDelay is the pause after a failure.
	lookupTimeout, lookupRetryDelay = 500 * time.Millisecond, time.Minute
	// unboundReportDelay gives a standby the time to restart with a new address.
	unboundReportDelay = 15 * time.Second
)

// listener is what a dbServer knows about its addresses.
type listener struct {
	listenPlan // the latest one
	hosts      map[string]hostLookup
	// unboundSince is when the running server was first found not to listen on an address that it needs. After
	// unboundReportDelay, lacks is that address.
	unboundSince time.Time
	lacks        string
}

type hostLookup struct {
	addrs []netip.Addr
	at    time.Time
}

// resolve returns the addresses for which an element of listen_addresses stands. Like the server, it resolves a name only once.
func (l *listener) resolve(host string) []netip.Addr {
	if a, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{a}
	}
	if h := l.hosts[host]; len(h.addrs) > 0 || time.Since(h.at) < lookupRetryDelay {
		return h.addrs
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	addrs, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // The server cannot listen there either.
	if l.hosts == nil {
		l.hosts = map[string]hostLookup{}
	}
	l.hosts[host] = hostLookup{addrs, time.Now()}
	return addrs
}

// chosenAddresses returns the user's listen_addresses. A node that sets none takes the primary's.
func (s *diskState) chosenAddresses() string {
	for _, from := range []settings{s.localSettings, s.rec.Settings} {
		if list, isSet := from[listenParameter]; isSet {
			return list
		}
	}
	return "localhost"
}

// addressesForStandbys returns the listen_addresses for a standby that sets none, or false if the user has not chosen them.
func (s *diskState) addressesForStandbys() (list string, isChosen bool) {
	if list, isChosen = s.files.values()[listenParameter]; !isChosen {
		list, isChosen = s.rec.Settings[listenParameter]
	}
	return list, isChosen && (!s.applied.keepsWildcard() || wildcardAddress.MatchString(list))
}

// planListening decides where the server listens from its next start on.
func (d *dbServer) planListening(v resources.View) listenPlan {
	f := listenFacts{chosen: d.chosenAddresses(), virtualIPs: v.VirtualIPs}
	switch keeps := d.decideOnWildcard(); {
	case slices.Contains(splitList(f.chosen), "*"):
		d.listener.listenPlan = listenPlan{value: f.chosen}
	case keeps:
		d.listener.listenPlan = listenPlan{value: "*", keepsWildcard: true}
	default:
		var chosen []netip.Addr
		for _, host := range splitList(f.chosen) {
			chosen = append(chosen, d.listener.resolve(host)...)
		}
		subnets := d.findSubnets(slices.Concat(chosen, v.Node(v.Self).Addrs))
		f.networks, f.links = subnets[:len(chosen)], subnets[len(chosen):]
		text, _ := readFileIn(d.accessRulesFile(hbaFile)) // writeAccessRules reports an error.
		f.rules = parseNetworkRules(strings.Join(d.declared.HBA, "\n") + "\n" + text)
		d.listener.listenPlan = f.plan()
	}
	return d.listener.listenPlan
}

// decideOnWildcard updates appliedSettings.KeepsWildcard and returns it. It must be called before confFile is first written.
func (d *dbServer) decideOnWildcard() bool {
	keeps := d.applied.keepsWildcard()
	if d.applied.KeepsWildcard == nil {
		text, _ := readFileIn(d.picketDir, confFile) // writeManagedSettings reports an error.
		keeps = settings{}.addFromText(text)[listenParameter] == "*"
	}
	if _, isDeclared := d.applied.Parameters[listenParameter]; isDeclared || wildcardAddress.MatchString(d.localSettings[listenParameter]) {
		keeps = false
	}
	if d.applied.KeepsWildcard == nil || d.applied.keepsWildcard() != keeps {
		_ = d.updateApplied(func(a *appliedSettings) { a.KeepsWildcard = &keeps }) // The next call tries again.
	}
	return keeps
}

// findSubnets returns each address with the length of its subnet. It remembers the lengths, because a network manager removes the
// address of a link that has failed, which must not change the plan.
func (d *dbServer) findSubnets(addrs []netip.Addr) (subnets []netip.Prefix) {
	known := slices.Concat(localPrefixes(), d.applied.Subnets)
	for _, a := range addrs {
		a = a.Unmap().WithZone("")
		p := netip.PrefixFrom(a, a.BitLen())
		if i := slices.IndexFunc(known, func(k netip.Prefix) bool { return k.Addr() == a }); i >= 0 {
			p = known[i]
		}
		subnets = append(subnets, p)
	}
	if !slices.Equal(subnets, d.applied.Subnets) {
		_ = d.updateApplied(func(a *appliedSettings) { a.Subnets = subnets }) // The next call tries again.
	}
	return subnets
}

// localPrefixes returns the addresses that this machine has now, or none if they cannot be read.
func localPrefixes() (list []netip.Prefix) {
	addrs, _ := net.InterfaceAddrs()
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			list = append(list, p)
		}
	}
	return list
}

// presentAddresses returns those of the addresses that this machine has now.
func presentAddresses(addrs []netip.Addr) []netip.Addr {
	if len(addrs) == 0 {
		return nil
	}
	local := localPrefixes()
	return slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool {
		return !slices.ContainsFunc(local, func(p netip.Prefix) bool { return p.Addr() == a })
	})
}

// allowAbsentAddresses lets the server bind the addresses of the plan that this machine does not have, such as a virtual IP.
func (p listenPlan) allowAbsentAddresses() {
	present := presentAddresses(p.added)
	for _, a := range p.added {
		file := "/proc/sys/net/ipv6/ip_nonlocal_bind"
		if a.Is4() {
			file = "/proc/sys/net/ipv4/ip_nonlocal_bind"
		}
		if !slices.Contains(present, a) {
			_ = os.WriteFile(file, []byte("1\n"), 0o644) // listenConditions reports the consequence.
		}
	}
}

// unboundAddresses returns the addresses of the plan on which the running server does not listen.
func (d *dbServer) unboundAddresses() []netip.Addr {
	if len(d.listener.added) == 0 {
		return nil
	}
	_, port, err := d.socketDirAndPort()
	return slices.DeleteFunc(slices.Clone(d.listener.added), func(a netip.Addr) bool { return err != nil || !isPortFree(a, int(parseInt(port))) })
}

// isPortFree reports whether certainly no socket listens on an address. With SO_REUSEADDR, only such a socket prevents a bind, and the
// bind does not hinder a server that is starting.
func isPortFree(a netip.Addr, port int) bool {
	family, at := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: port, Addr: a.As16()})
	if a.Is4() {
		family, at = unix.AF_INET, &unix.SockaddrInet4{Port: port, Addr: a.As4()}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) == nil &&
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1) == nil && unix.Bind(fd, at) == nil
}

// checkVirtualIPs fails if the primary serves none of the virtual IPs that have come to this machine, and a restart would change that.
func (d *dbServer) checkVirtualIPs(ctx context.Context) error {
	unbound := d.unboundAddresses()
	if len(unbound) == 0 {
		return nil
	}
	var ips []netip.Addr
	for _, ip := range d.cluster.View().VirtualIPs {
		ips = append(ips, ip.Addr())
	}
	if ips = presentAddresses(ips); len(ips) == 0 || slices.ContainsFunc(ips, func(a netip.Addr) bool { return !slices.Contains(unbound, a) }) {
		return nil
	}
	if rows, err := d.query(ctx, "show "+listenParameter); err != nil || slices.Contains(splitList(rows[0][0]), ips[0].String()) {
		return nil
	}
	return fmt.Errorf("the server must be restarted to listen on the new virtual IP %s", ips[0])
}

// listenConditions reports a server that listens on too many addresses, and a primary that listens on too few.
func (d *dbServer) listenConditions(v resources.View, st serverStatus, now time.Time) (out []reason.Reason) {
	l := &d.listener
	unbound := d.unboundAddresses()
	if st.primary { // It needs the virtual IP of a read group only if that falls back to it.
		unbound = presentAddresses(unbound)
	}
	if l.lacks = ""; len(unbound) == 0 || !st.isResponsive() {
		l.unboundSince = time.Time{}
	} else if l.unboundSince = cmp.Or(l.unboundSince, now); now.Sub(l.unboundSince) > unboundReportDelay {
		l.lacks = unbound[0].String()
	}
	if l.lacks != "" && st.primary {
		out = append(out, d.newReason(v, reason.DatabaseNotListening, "address", l.lacks, "age", now.Sub(l.unboundSince).Round(time.Second).String()))
	}
	switch {
	case l.keepsWildcard && v.Has(state.RulePrivateReplication):
		out = append(out, d.newReason(v, reason.DatabaseListensEverywhere))
	case l.lacksLinks && len(v.Nodes) > 1:
		out = append(out, d.newReason(v, reason.DatabaseLinksClosed))
	}
	return out
}

// exposureObstacle refuses a server that is private only because it listens on no network.
func (d *dbServer) exposureObstacle() *resources.Obstacle {
	chosen, isDeclared := d.declared.Parameters[listenParameter]
	if !isDeclared {
		chosen = d.chosenAddresses()
	}
	for _, host := range splitList(chosen) {
		if a, _ := netip.ParseAddr(host); host != "localhost" && !a.IsLoopback() {
			return nil
		}
	}
	local := localPrefixes()
	for _, r := range d.usersNetworkRules() {
		if r.needsNoPassword && slices.ContainsFunc(local, func(p netip.Prefix) bool { return isExternal(p) && !p.IsSingleIP() && r.exceeds(p) }) {
			return &resources.Obstacle{Unsafe: true, Works: true, Text: fmt.Sprintf("%s admits whole networks without a password, and picket "+
				"must open the server to the network: use scram-sha-256 in the rule '%s', or limit it to the clients' subnet", d.configuredRulesFile(hbaFile), r.selector)}
		}
	}
	return nil
}
