package inbound

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// testPorts makes the other nodes connect to this node's cluster port, health endpoint and services.
func (t *Tester) testPorts(ctx context.Context, paths []path) (tests []control.PortTest) {
	s, self := t.Cluster.State(), t.Cluster.Self()
	var probes []probe
	add := func(purpose, subject string, p probe) {
		probes = append(probes, p)
		tests = append(tests, control.PortTest{Purpose: purpose, Subject: subject, Addr: p.To.Addr().String(), Port: int(p.To.Port())})
	}
	addFromAll := func(purpose, subject string, to netip.AddrPort) {
		for _, peer := range cluster.AnnouncedNodesExcept(s, self) {
			add(purpose, subject, probe{sender: peer, To: to})
		}
	}
	for _, p := range paths {
		add(control.PortCluster, p.Interface, p.probeTo(t.Port))
		if t.Health.Addr().IsUnspecified() && (p.addr.Is4() || t.Health.Addr().Is6()) {
			add(control.PortHealth, "", p.probeTo(t.Health.Port()))
		}
	}
	if t.Health.Addr().IsGlobalUnicast() {
		addFromAll(control.PortHealth, "", t.Health)
	}
	var unrouted []control.PortTest
	for _, g := range s.Config.Groups {
		service, vip := serviceAddr(g, self)
		if !service.IsValid() {
			continue
		}
		own := standInFor(vip)
		switch {
		case isLocal(service.Addr()):
			addFromAll(control.PortService, string(g.Name), service)
		case own.IsValid():
			addFromAll(control.PortService, string(g.Name), netip.AddrPortFrom(own, service.Port()))
		default:
			unrouted = append(unrouted, control.PortTest{Purpose: control.PortService, Subject: string(g.Name), Addr: service.Addr().String(),
				Port: int(service.Port()), PacketResult: untested("this node has no address on that network")})
		}
	}
	for i, result := range t.requestProbes(ctx, probes) {
		tests[i].PacketResult = result
	}
	return append(tests, unrouted...)
}

// probeTo returns a probe from the far end of the path to a port at this end.
func (p path) probeTo(port uint16) probe {
	return probe{sender: p.Peer, To: netip.AddrPortFrom(p.addr, port), Interface: p.Far.Interface, Source: p.Far.Addr}
}

// serviceAddr returns the target of a group's client check if that is a virtual IP which can run on the node self, and
// otherwise the zero value. Any other target may be a load balancer, which can forward to a different port on this node.
func serviceAddr(g state.GroupConfig, self ids.Node) (netip.AddrPort, *state.IPResource) {
	c := g.ClientCheck
	if c == nil || !slices.Contains(g.Nodes, self) {
		return netip.AddrPort{}, nil
	}
	at := slices.IndexFunc(g.Resources, func(r state.ResourceConfig) bool { return r.IP != nil && r.IP.Prefix.Addr().String() == c.Host() })
	if at < 0 {
		return netip.AddrPort{}, nil
	}
	host, _, _ := strings.Cut(c.Target, "/")
	addr, err := netip.ParseAddrPort(host)
	if err != nil {
		return netip.AddrPortFrom(g.Resources[at].IP.Prefix.Addr(), defaultHTTPPort(c.Probe)), g.Resources[at].IP
	}
	return addr, g.Resources[at].IP
}

// defaultHTTPPort returns the port of an HTTP check whose URL has none.
func defaultHTTPPort(probe state.Other) uint16 {
	var options struct {
		URL string `json:"http"`
	}
	if json.Unmarshal(probe.Options, &options) == nil && strings.HasPrefix(strings.ToLower(options.URL), "https:") {
		return 443
	}
	return 80
}
