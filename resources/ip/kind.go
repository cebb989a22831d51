package ip

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// Kind describes the "ip" resource kind, a virtual IP.
var Kind = kind.Kind{
	Name:      "ip",
	Keys:      keys.Specs(),
	Read:      parseEntry,
	Running:   isPresent,
	Exclusive: func(state.ResourceConfig) bool { return true },
	New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
		return New(Options{
			ID:           c.ID,
			Prefix:       c.IP.Prefix,
			Interface:    c.IP.Interface,
			Announce:     c.IP.Announce,
			BGPSocket:    c.IP.BGPSocket,
			ProbeWait:    c.IP.ProbeWait,
			Refresh:      c.IP.Refresh,
			DAD:          DAD(c.IP.DAD),
			Source:       c.IP.Source,
			Logger:       on.Log,
			MayRepair:    on.MayRepair,
			RunDir:       on.RunDir,
			OnRestored:   on.OnRestored,
			FormerMACs:   on.FormerMACs,
			IsPeerMAC:    on.IsPeerMAC,
			Lifetime:     c.IP.Lifetime,
			GrantedUntil: on.GrantedUntil,

			MayUseInterface: on.MayUseInterface,
		})
	},
}

// parseEntry parses and validates a virtual IP entry of the cluster configuration.
func parseEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	var ip state.IPResource
	fields := keys.Read(e, &ip)
	if f, ok := fields["ip"]; ok {
		ip.Prefix = parsePrefix(e, f, needsHostPrefix(ip))
	}
	switch {
	case e.Bad():
		return
	case ip.Interface == "" && !e.Unsure:
		example := "eth0"
		if ip.Announce == state.AnnounceBGP {
			example = loopbackName
		}
		e.Fail(e.At, "add the network interface for the address, such as 'interface: "+example+"'", "the virtual IP %s has no interface", ip.Prefix)
		return
	case ip.Prefix.Addr().Is4():
		rejectIPv6Options(e, ip)
	}
	rejectUnusedKeys(e, ip, fields)
	res.ID, res.IP = ids.Resource("ip:"+ip.Prefix.Addr().String()), &ip
}

// parseAnnounce parses the announcement method. It returns "" for the default, arp.
func parseAnnounce(e *clusterfile.Entry, f clusterfile.Field) string {
	s, ok := e.Text(f, "announce", "arp, bgp or none")
	switch {
	case !ok, s == "arp":
	case s == state.AnnounceBGP, s == state.AnnounceNone:
		return s
	case s == "ndp":
		e.Fail(f.Val, "use arp, which also selects neighbor discovery for an IPv6 address", "invalid announcement method 'ndp'")
	default:
		e.Fail(f.Val, "use arp, bgp or none", "invalid announcement method '%s'", clusterfile.Clip(s))
	}
	return ""
}

// maxSocketPath is the length of the longest path of a Unix socket in bytes (unix(7)).
const maxSocketPath = 107

// parseSocketPath parses the path of the routing daemon's control socket.
func parseSocketPath(e *clusterfile.Entry, f clusterfile.Field) string {
	const example = "/run/bird/bird.ctl"
	s, ok := e.Text(f, "bgp_socket", example)
	if ok && (!strings.HasPrefix(s, "/") || len(s) > maxSocketPath) {
		e.Fail(f.Val, "use a path such as "+example, "bgp_socket is '%s', but must be an absolute path of at most %d bytes",
			clusterfile.Clip(s), maxSocketPath)
	}
	return s
}

// needsHostPrefix reports whether the address must be a /32 or /128. With a shorter prefix, the routing daemon would
// advertise the whole network, and on lo the kernel would treat the whole network as local.
func needsHostPrefix(ip state.IPResource) bool {
	return ip.Announce == state.AnnounceBGP || ip.Announce != "" && ip.Interface == loopbackName
}

// rejectUnusedKeys reports an error for each key that has no effect with the address's announcement method.
func rejectUnusedKeys(e *clusterfile.Entry, ip state.IPResource, fields map[string]clusterfile.Field) {
	if f, ok := fields["bgp_socket"]; ok && ip.Announce != state.AnnounceBGP {
		e.Fail(f.Key, "remove the key 'bgp_socket'", "'bgp_socket' has no effect without 'announce: bgp'")
	}
	if ip.Announce == "" {
		return
	}
	for _, key := range []string{"dad", "probe_wait", "refresh"} {
		if f, ok := fields[key]; ok && (key != "dad" || ip.DAD != string(DADOff)) {
			e.Fail(f.Key, "remove the key '"+key+"'", "'%s' has no effect with 'announce: %s', because picket then neither "+
				"detects duplicate addresses nor sends announcements to its neighbors", key, ip.Announce)
		}
	}
}

// parseDAD parses the duplicate address detection policy. It returns "" for the default, probe.
func parseDAD(e *clusterfile.Entry, f clusterfile.Field) string {
	s, ok := e.Text(f, "dad", "probe, kernel or off")
	switch {
	case !ok, s == "probe":
	case s == "kernel", s == "off":
		return s
	case s == "optimistic":
		e.Fail(f.Val, "use probe, which also makes the address usable immediately", "'dad: optimistic' is not supported, "+
			"because the kernel announces such an address without the override flag (RFC 4429) and neighbors keep sending to the "+
			"previous node")
	default:
		e.Fail(f.Val, "use probe, kernel or off", "invalid dad policy '%s'", clusterfile.Clip(s))
	}
	return ""
}

// rejectIPv6Options reports an error for each IPv6-only option that is set on an IPv4 address.
func rejectIPv6Options(e *clusterfile.Entry, ip state.IPResource) {
	if ip.DAD == "kernel" {
		e.Fail(e.At, "write 'dad: probe'", "the kernel does not perform duplicate address detection for IPv4 addresses such as %s", ip.Prefix)
	}
	if ip.Source {
		e.Fail(e.At, "remove the key 'source'", "'source' applies only to IPv6 addresses, not to %s; for IPv4, "+
			"the kernel uses the first address of the subnet", ip.Prefix)
	}
}

// parsePrefix parses ADDRESS/LENGTH and rejects anything that is not a host address on a network. If
// single is set, the prefix must contain only that address.
func parsePrefix(e *clusterfile.Entry, f clusterfile.Field, single bool) netip.Prefix {
	s, ok := e.Text(f, "ip", "ADDRESS/LENGTH, such as 192.168.60.200/24")
	if !ok {
		return netip.Prefix{}
	}
	s = clusterfile.NormalizePrefix(s)
	bad := func(fix, format string, args ...any) netip.Prefix {
		e.Fail(f.Val, fix, format, args...)
		return netip.Prefix{}
	}
	if a, err := netip.ParseAddr(s); err == nil {
		if single {
			return bad("write it as "+netip.PrefixFrom(a, a.BitLen()).String(), "the address %s has no prefix length", a)
		}
		length := "/24"
		if a.Is6() {
			length = "/64"
		}
		return bad("add the prefix length of the network, such as "+s+length, "the address %s has no prefix length", a)
	}
	p, err := netip.ParsePrefix(s)
	if err != nil {
		return bad(clusterfile.SuggestPrefixFix(s), "'%s' is not an IP address with a prefix length", clusterfile.Clip(s))
	}
	a := p.Addr()
	if host := netip.PrefixFrom(a, a.BitLen()); single && p != host {
		return bad("write it as "+host.String(), "%s would claim the whole network %s for one node, so the prefix length must be %d",
			p, p.Masked(), a.BitLen())
	}
	why, fix := nonHostReason(p)
	if p.Bits() == 0 && why == "" {
		return bad("use the prefix length of the network, such as "+a.String()+map[bool]string{true: "/24", false: "/64"}[a.Is4()],
			"the prefix length of %s is 0, but must be from 1 to %d", p, a.BitLen())
	}
	if why != "" {
		return bad(fix, "%s", why)
	}
	return p
}

// nonHostReason returns the reason why the address of p cannot be a host address on its network, and possibly a
// suggested fix. Both are empty for a valid host address.
func nonHostReason(p netip.Prefix) (why, fix string) {
	a := p.Addr()
	b := a.AsSlice()
	switch {
	case a.IsLoopback():
		return fmt.Sprintf("%s is a loopback address, which other machines cannot reach", a), ""
	case a.Is4() && b[0] == 0:
		return fmt.Sprintf("%s is not a host address (0.0.0.0/8 is reserved)", a), ""
	case a.IsUnspecified():
		return fmt.Sprintf("%s is not a host address", a), ""
	case a.IsMulticast() || a.Is4() && b[0] >= 240:
		return fmt.Sprintf("%s is not a unicast address", a), ""
	case a.Is4In6():
		fix = fmt.Sprintf("write it as %s/%d", a.Unmap(), max(p.Bits()-96, 1))
		return fmt.Sprintf("%s is an IPv4 address in IPv6 form", a), fix
	case a.Is6() && a.IsLinkLocalUnicast():
		fix = `use a global or unique local address, such as "fd00:60::200/64"`
		return fmt.Sprintf("%s is a link-local address, whose network exists on every interface", a), fix
	}
	// In /31, /32, /127 and /128 networks, every address is a host address (RFC 3021, RFC 6164).
	if p.Bits() >= a.BitLen()-1 {
		return "", ""
	}
	first, last := true, true
	for bit := p.Bits(); bit < a.BitLen(); bit++ {
		one := b[bit/8]>>(7-bit%8)&1 == 1
		first, last = first && !one, last && one
	}
	const inside = "use a host address in that network"
	switch {
	case first && a.Is6():
		return fmt.Sprintf("%s is the subnet-router anycast address of %s (RFC 4291 2.6.1)", a, p.Masked()), inside
	case first:
		return fmt.Sprintf("%s is the network address of %s", a, p.Masked()), inside
	case last && a.Is4():
		return fmt.Sprintf("%s is the broadcast address of %s", a, p.Masked()), inside
	}
	return "", ""
}

// prefixSyntax matches an address with a prefix length or a netmask.
const prefixSyntax = `^\s*(` + schema.IPv4Syntax + `/(3[0-2]|[12]?[0-9])|` + schema.IPv6Syntax + `/[0-9]{1,3}|` +
	schema.AddressSyntax + `\s*[/ ]\s*` + schema.IPv4Syntax + `)\s*$`

var keys = clusterfile.Keys[state.IPResource]{
	{
		Name: "ip", Default: clusterfile.Required,
		Doc: "An IPv4 or IPv6 address with its prefix length. Quote IPv6 addresses, as in `\"fd00:60::200/64\"`. It cannot be a " +
			"node's own address or a link-local IPv6 address.",
		Value: clusterfile.Deferred[state.IPResource](schema.Pattern(prefixSyntax, "an IP address with its prefix length, such as 192.168.60.200/24")),
	},
	{
		Name: "interface", Default: clusterfile.Required,
		Doc: "The name of the network interface, of 1 to 15 bytes, which must be the same on every node. An `altname` is " +
			"accepted. The interface can be a VLAN, bridge, bond or macvlan, but not a port of a bridge or bond.",
		Value: clusterfile.Custom(schema.Interface, func(e *clusterfile.Entry, f clusterfile.Field, r *state.IPResource) { r.Interface = e.Interface(f) }),
	},
	{
		Name: "announce",
		Doc: "How the network learns which node has the address. `arp` sends gratuitous ARP, or neighbor advertisements for " +
			"IPv6, and requires all nodes of the group to share an Ethernet segment. `bgp` has the node's routing daemon [advertise a " +
			"host route](../how-to/bgp.md). `none` only adds the address, because something else, such as a provider's API, directs " +
			"the traffic.",
		Value: clusterfile.Custom(schema.Enum("arp", state.AnnounceBGP, state.AnnounceNone).WithDefault("arp"),
			func(e *clusterfile.Entry, f clusterfile.Field, r *state.IPResource) { r.Announce = parseAnnounce(e, f) }),
	},
	{
		Name: "bgp_socket", Default: "The first of `/run/bird/bird.ctl`, `/run/bird.ctl` and `/run/frr/bgpd.vty` on which a daemon listens",
		Doc: "With `announce: bgp`, the control socket of the routing daemon. A path that ends in `.vty` is that of FRR's " +
			"`bgpd`, and any other is that of BIRD.",
		Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *state.IPResource) {
			r.BGPSocket = parseSocketPath(e, f)
		}),
	},
	{
		Name: "dad",
		Doc: "The method of duplicate address detection. With `probe`, picket checks that no other machine responds at the " +
			"address before adding it. `kernel` is valid only for IPv6, and uses the kernel's detection, which adds 1 to 2 s to each " +
			"failover. `off` disables detection.",
		Value: clusterfile.Custom(schema.Enum("probe", "kernel", "off").WithDefault("probe"),
			func(e *clusterfile.Entry, f clusterfile.Field, r *state.IPResource) { r.DAD = parseDAD(e, f) }),
	},
	{
		Name:  "probe_wait",
		Doc:   "How long to wait for a reply to the probe, {range}. Increase it on slow networks.",
		Value: clusterfile.Duration(time.Millisecond, 5*time.Second, DefaultProbeWait, func(r *state.IPResource, v time.Duration) { r.ProbeWait = v }),
	},
	{
		Name: "refresh",
		Doc: "The interval at which the address is announced again, {range}. If an interface has 100 or more addresses of one " +
			"family, their announcements are spread over the interval. A change of the interface's MAC address is announced at once. " +
			"The address is also announced while a former active node that has returned may still have it.",
		Value: clusterfile.Duration(time.Second, time.Hour, DefaultRefresh, func(r *state.IPResource, v time.Duration) { r.Refresh = v }),
	},
	{
		Name:  "source",
		Doc:   "For IPv6, `true` lets the node use the address as the source of its own outgoing connections.",
		Value: clusterfile.Bool(false, func(r *state.IPResource, v bool) { r.Source = v }),
	},
}
