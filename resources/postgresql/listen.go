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
	switch chosen, keeps := d.chosenAddresses(), d.decideOnWildcard(); {
	case slices.Contains(splitList(chosen), "*"):
		d.listener.listenPlan = listenPlan{value: chosen}
	case keeps:
		d.listener.listenPlan = listenPlan{value: "*", keepsWildcard: true}
	default:
		f := d.gatherListenFacts(chosen, v.Node(v.Self).Addrs, v.VirtualIPs, d.applied.HBA)
		if subnets := slices.Concat(f.networks, f.links); !slices.Equal(subnets, d.applied.Subnets) {
			_ = d.updateApplied(func(a *appliedSettings) { a.Subnets = subnets }) // The next call tries again.
		}
		d.listener.listenPlan = f.plan()
	}
	return d.listener.listenPlan
}

// gatherListenFacts changes nothing. applied holds the rules of an earlier cluster configuration that may still be in effect.
func (d *dbServer) gatherListenFacts(chosen string, links []netip.Addr, virtualIPs []netip.Prefix, applied []string) listenFacts {
	f := listenFacts{chosen: chosen, virtualIPs: virtualIPs, local: localPrefixes()}
	// A network manager removes the address of a link that has failed, which must not change the plan.
	known := slices.Concat(f.local, d.applied.Subnets)
	for _, host := range splitList(chosen) {
		f.networks = append(f.networks, findSubnets(d.listener.resolve(host), known)...)
	}
	f.links = findSubnets(links, known)
	text, _ := readFileIn(d.accessRulesFile(hbaFile)) // writeAccessRules reports an error.
	f.undeclaredRules = parseNetworkRules(withoutMarkedLines(text, ownRuleMarker))
	f.rules = append(parseNetworkRules(strings.Join(slices.Concat(d.declared.HBA, applied), "\n")), f.undeclaredRules...)
	return f
}

// decideOnWildcard updates appliedSettings.KeepsWildcard and returns it. It must be called before confFile is first written.
func (d *dbServer) decideOnWildcard() bool {
	keeps := d.keepsWildcard(d.applied.Parameters)
	if d.applied.KeepsWildcard == nil || d.applied.keepsWildcard() != keeps {
		_ = d.updateApplied(func(a *appliedSettings) { a.KeepsWildcard = &keeps }) // The next call tries again.
	}
	return keeps
}

// keepsWildcard returns the value that appliedSettings.KeepsWildcard has with the given parameters of the cluster configuration.
func (s *diskState) keepsWildcard(parameters settings) bool {
	if _, isDeclared := parameters[listenParameter]; isDeclared || wildcardAddress.MatchString(s.localSettings[listenParameter]) {
		return false
	}
	if s.applied.KeepsWildcard == nil {
		text, _ := readFileIn(s.picketDir, confFile) // writeManagedSettings reports an error.
		return settings{}.addFromText(text)[listenParameter] == "*"
	}
	return s.applied.keepsWildcard()
}

// findSubnets returns each address with the length that its subnet has in known.
func findSubnets(addrs []netip.Addr, known []netip.Prefix) (subnets []netip.Prefix) {
	for _, a := range addrs {
		a = a.Unmap().WithZone("")
		p := netip.PrefixFrom(a, a.BitLen())
		if i := slices.IndexFunc(known, func(k netip.Prefix) bool { return k.Addr() == a }); i >= 0 {
			p = known[i]
		}
		subnets = append(subnets, p)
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
		if !slices.Contains(present, a) {
			_ = os.WriteFile(nonlocalBindFile(a), []byte("1\n"), 0o644) // listenConditions reports the consequence.
		}
	}
}

func nonlocalBindFile(a netip.Addr) string {
	if a.Is4() {
		return "/proc/sys/net/ipv4/ip_nonlocal_bind"
	}
	return "/proc/sys/net/ipv6/ip_nonlocal_bind"
}

// lockedSysctl returns the file of a sysctl that the plan needs and that picket cannot set, as in many containers, or "".
func (p listenPlan) lockedSysctl() string {
	for _, a := range p.added {
		file := nonlocalBindFile(a)
		if value, _ := os.ReadFile(file); string(value) == "0\n" && unix.Access(file, unix.W_OK) != nil {
			return file
		}
	}
	return ""
}

// unboundAddresses returns the addresses of the plan on which the running server does not listen.
func (d *dbServer) unboundAddresses() []netip.Addr { return d.unboundAmong(d.listener.added) }

func (d *dbServer) unboundAmong(addrs []netip.Addr) []netip.Addr {
	if len(addrs) == 0 {
		return nil
	}
	_, port, err := d.socketDirAndPort()
	return slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool { return err != nil || !isPortFree(a, int(parseInt(port))) })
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

// AddressesAwaitingRestart returns the addresses of this machine on which the server will listen once it is restarted. It omits
// those that the server has already failed to bind, and those that are not in its files, so that no restart is repeated in vain.
func (d *Database) AddressesAwaitingRestart(ctx context.Context) []netip.Addr {
	unbound := presentAddresses(d.unboundAddresses())
	if len(unbound) == 0 {
		return nil
	}
	rows, err := d.query(ctx, "select setting from pg_settings where pending_restart and name = '"+listenParameter+"'")
	if err != nil || len(rows) == 0 {
		return nil
	}
	return slices.DeleteFunc(unbound, func(a netip.Addr) bool { return slices.Contains(splitList(rows[0][0]), a.String()) })
}

// ListenForecast says how a cluster configuration would affect the addresses of one server.
type ListenForecast struct {
	// Closed lists the virtual IPs on which the server would not listen, because RulesFile would admit clients without a password.
	Closed    []netip.Addr `json:"closed,omitempty"`
	RulesFile string       `json:"rules_file,omitempty"`
	// Unbound lists the other virtual IPs on which the server does not listen yet.
	Unbound []netip.Addr `json:"unbound,omitempty"`
	// LockedSysctl is the file of a sysctl without which the server cannot listen on a virtual IP, if picket cannot set it.
	LockedSysctl string `json:"locked_sysctl,omitempty"`
}

// ForecastListening examines the virtual IPs of a new cluster configuration. It changes nothing.
func (d *Database) ForecastListening(ctx context.Context, virtualIPs []netip.Prefix) ListenForecast {
	err := d.load(ctx) // Examine reports it.
	if err != nil || d.keepsWildcard(d.declared.Parameters) || slices.Contains(splitList(d.declaredAddresses()), "*") {
		return ListenForecast{}
	}
	p := d.gatherListenFacts(d.declaredAddresses(), nil, virtualIPs, nil).plan()
	return ListenForecast{p.closed, d.configuredRulesFile(hbaFile), d.unboundAmong(p.added), p.lockedSysctl()}
}

// declaredAddresses returns what chosenAddresses will return once the cluster configuration has been applied.
func (s *diskState) declaredAddresses() string {
	if chosen, isDeclared := s.declared.Parameters[listenParameter]; isDeclared {
		return chosen
	}
	return s.chosenAddresses()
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
	if closed := d.unboundAmong(presentAddresses(l.closed)); len(closed) > 0 && len(out) == 0 && st.isResponsive() {
		out = append(out, d.newReason(v, reason.DatabaseNotListening, "address", closed[0].String()))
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
	for _, host := range splitList(d.declaredAddresses()) {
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
