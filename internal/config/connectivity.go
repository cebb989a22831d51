package config

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

// Defaults for the "connectivity" section. With these values, a node detects a network failure after 0.4 to 0.6
// s, and the cluster reacts half a second later.
const (
	DefaultPingInterval = 200 * time.Millisecond
	DefaultPingTimeout  = 600 * time.Millisecond
)

const (
	pingExample      = "ping: [192.168.60.1]"
	pingGroupExample = "{name: gw, any: [192.168.60.1, 192.168.60.2]}"
)

type connectivityReader struct {
	*clusterReader
	state.Connectivity
}

var pingAddressesSchema = schema.Words(schema.AddressSyntax, "an IP address, such as 192.168.60.1")

var connectivityKeys = clusterfile.Keys[connectivityReader]{
	{
		Name: "ping", Default: clusterfile.Required,
		Doc: "A list of 1 to 16 hosts. A host is an IP address, or `{name: NAME, any: [ADDRESS, ...]}` with up to 8 addresses, " +
			"of which at least one must reply.",
		Value: custom(schema.Entries(pingKeys.Specs().Schema().OrText(pingAddressesSchema), 1, state.MaxPingTargets).OrText(pingAddressesSchema),
			func(r *connectivityReader, f field) { r.Targets = r.readPingTargets(f) }),
	},
	{
		Name: "interface", Default: "From the routing table",
		Doc:   "The interface from which to send the pings. Use the one that clients connect through.",
		Value: custom(schema.Interface, func(r *connectivityReader, f field) { r.Interface = r.readInterfaceName(f) }),
	},
	{
		Name: "interval",
		Doc:  "The time between pings to one address, {range}.",
		Value: clusterfile.Duration(state.MinPingInterval, state.MaxPingInterval, DefaultPingInterval,
			func(r *connectivityReader, v time.Duration) { r.Interval = v }),
	},
	{
		Name: "timeout",
		Doc: "The time after its last reply at which a host is considered unreachable, {range}. It must be at least twice " +
			"`interval`.",
		Value: clusterfile.Duration(2*state.MinPingInterval, state.MaxPingTimeout, DefaultPingTimeout,
			func(r *connectivityReader, v time.Duration) { r.Timeout = v }),
	},
	{
		Name: "damping",
		Doc: "How long a difference must persist before a group moves, {range}. picket always waits for at least twice " +
			"`interval`. If the difference began when an unreachable host started to reply again, it waits 2s longer.",
		Value: clusterfile.Duration(0, state.MaxDamping, state.DefaultDamping, func(r *connectivityReader, v time.Duration) { r.Damping = v }),
	},
}

type pingReader struct {
	*clusterReader
	state.PingTarget
}

var pingKeys = clusterfile.Keys[pingReader]{
	{
		Name: "name", Default: clusterfile.Required,
		Doc:   "The name under which the status shows these addresses.",
		Value: custom(schema.Name, func(r *pingReader, f field) { r.Name = r.readName(f, "ping target", "a name such as gw") }),
	},
	{
		Name: "any", Default: clusterfile.Required,
		Doc:   "The addresses, of which at least one must reply.",
		Value: custom(schema.List(pingAddressesSchema, 1, state.MaxPingAddrs).OrText(pingAddressesSchema), (*pingReader).readAddresses),
	},
}

// readConnectivity reads the "connectivity" section, which configures the ping targets.
func (r *clusterReader) readConnectivity(f field) {
	errsBefore := len(r.errs) + r.omittedErrs
	reader, at := connectivityReader{clusterReader: r}, map[string]*yaml.Node{"": f.key}
	for name, k := range readMappingKeys(r.document, connectivityKeys, f.val, "connectivity", "{"+pingExample+"}", "connectivity %s", &reader) {
		at[name] = k.valueOrKey()
	}
	c := &reader.Connectivity
	if len(r.errs)+r.omittedErrs > errsBefore {
		return
	}
	if at["ping"] == nil {
		r.fail(f.key, "add the hosts that show whether a node can reach its clients, such as '"+pingExample+"'", "connectivity has no key 'ping'")
		return
	}
	if err := state.CheckConnectivity(c); err != nil {
		r.fail(findNodeForTimingError(err.Error(), at), "", "%s", err)
		return
	}
	r.nodeAt["connectivity"], r.cfg.Connectivity = at["ping"], c
}

func (r *clusterReader) readPingTargets(f field) []state.PingTarget {
	const example = "[192.168.60.1], or [{name: gw, any: [192.168.60.1, 192.168.60.2]}] if any one of several hosts is enough"
	items := []*yaml.Node{f.val}
	if _, ok := scalarText(f.val); !ok || isNull(f.val) {
		items = r.readList(f.val, "ping", example)
	}
	if len(items) == 0 && (isNull(f.val) || isList(f.val)) {
		r.fail(f.valueOrKey(), "write "+example, "'ping' is empty")
	}
	var out []state.PingTarget
	add := func(at *yaml.Node, t state.PingTarget) {
		if slices.ContainsFunc(out, func(o state.PingTarget) bool { return o.Name == t.Name }) {
			r.fail(at, "remove one", "ping lists %s twice", t.Name)
			return
		}
		out = append(out, t)
	}
	for _, it := range items {
		if _, text := scalarText(it); text && !isNull(it) {
			for _, w := range r.readNames(it, "ping", example, "an address") {
				if a, ok := r.parsePingAddr(it, w.text); ok {
					add(it, state.PingTarget{Name: a.String(), Addrs: []netip.Addr{a}})
				}
			}
		} else if t, ok := r.readPingGroup(it); ok {
			add(it, t)
		}
	}
	if len(out) > state.MaxPingTargets {
		r.fail(f.key, "", "ping lists %d hosts, but the maximum is %d", len(out), state.MaxPingTargets)
	}
	slices.SortFunc(out, func(a, b state.PingTarget) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// readPingGroup reads a named ping target with several addresses, which is reachable if any of them responds.
func (r *clusterReader) readPingGroup(n *yaml.Node) (state.PingTarget, bool) {
	errsBefore := len(r.errs) + r.omittedErrs
	reader := pingReader{clusterReader: r}
	readMappingKeys(r.document, pingKeys, n, "a ping target", pingGroupExample, "", &reader)
	t := reader.PingTarget
	if len(r.errs)+r.omittedErrs > errsBefore {
		return t, false
	}
	if t.Name == "" || len(t.Addrs) == 0 {
		r.fail(n, "write "+pingGroupExample, "a ping target needs a name and addresses under 'any'")
		return t, false
	}
	return t, true
}

func (r *pingReader) readAddresses(f field) {
	items := r.readNames(f.val, "any", "[192.168.60.1, 192.168.60.2]", "an address")
	if len(items) > state.MaxPingAddrs {
		r.fail(f.key, "", "'any' lists %d addresses, but the maximum is %d", len(items), state.MaxPingAddrs)
		return
	}
	for _, it := range items {
		if a, ok := r.parsePingAddr(it.at, it.text); ok {
			r.Addrs = append(r.Addrs, a)
		}
	}
}

func (r *clusterReader) parsePingAddr(n *yaml.Node, s string) (netip.Addr, bool) {
	a, err := netip.ParseAddr(clusterfile.NormalizeAddr(s))
	if err != nil || a.Zone() != "" {
		const advice = "write an address such as 192.168.60.1 or \"fd00:60::1\"; host names are not supported, because DNS may be unavailable during a network failure"
		r.fail(n, clusterfile.SuggestAddrFix(s, advice), "'%s' is not an IP address", clip(s))
		return a, false
	}
	return a, true
}

// checkPingTargetsAreNotVIPs rejects a ping target that is a virtual IP, because the group's active node could
// always reach it.
func (r *clusterReader) checkPingTargetsAreNotVIPs() {
	c := r.cfg.Connectivity
	if c == nil {
		return
	}
	for _, g := range r.cfg.Groups {
		for _, res := range g.Resources {
			for _, t := range c.Targets {
				if res.IP != nil && slices.Contains(t.Addrs, res.IP.Prefix.Addr()) {
					r.fail(r.nodeAt["connectivity"],
						"ping a machine outside this cluster, such as the clients' gateway",
						"ping target %s is a virtual IP of group %s, so the group's node can always reach it", t.Name,
						g.Name)
				}
			}
		}
	}
}
