package ip

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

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
