package examine

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources/ip"
)

// testInterface is a node's eth0. Nodes with the same segment answer each other's probes.
type testInterface struct {
	segment          int
	addr             string
	noARP, noCarrier bool
	cannotProbe      bool
}

// examineSegments returns the problems that nodes with the given interfaces would cause for c. A probe for an address
// on another segment is answered by proxyMAC.
func examineSegments(c state.Config, nodes map[ids.Node]testInterface, proxyMAC string) []segmentProblem {
	query := func(requests map[ids.Node]examineRequest) examineResults {
		e := examineResults{responses: map[ids.Node]examineResponse{}}
		for name, q := range requests {
			self := nodes[name]
			a := ip.Attachment{MAC: string(name), NoARP: self.noARP, Carrier: !self.noCarrier}
			if self.addr != "" {
				a.Addrs = []netip.Prefix{netip.MustParsePrefix(self.addr)}
			}
			resp := examineResponse{Interfaces: map[string]ip.Attachment{}, Neighbors: map[string]string{}}
			for _, iface := range q.Interfaces {
				resp.Interfaces[iface] = a
			}
			for _, p := range q.Neighbors {
				if self.cannotProbe {
					break
				}
				resp.Neighbors[p.key()] = proxyMAC
				for other, x := range nodes {
					if addr, _ := netip.ParsePrefix(x.addr); x.segment == self.segment && addr.Addr() == p.Addr {
						resp.Neighbors[p.key()] = string(other)
					}
				}
			}
			e.responses[name] = resp
		}
		return e
	}
	requests := map[ids.Node]examineRequest{}
	addInterfaceChecks(requests, c)
	return query(requests).segmentProblems(c, state.State{}, query)
}

func segmentTestConfig(t *testing.T, nodes, resource string) config.Cluster {
	t.Helper()
	c, err := config.ParseCluster("c.yaml", fmt.Appendf(nil,
		"cluster: demo\nnodes: {a: {}, b: {}, c: {}}\ngroups:\n  web:\n    nodes: [%s]\n    resources:\n      - {%s, interface: eth0}\n", nodes, resource))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

type testInterfaces = map[ids.Node]testInterface

var routedInterfaces = testInterfaces{"a": {segment: 1, addr: "10.1.0.1/24"}, "b": {segment: 2, addr: "10.2.0.1/24"}, "c": {segment: 2, addr: "10.2.0.2/24"}}

// TestSegmentProblems checks which networks are refused for a virtual IP, and which nodes are avoided if such a
// configuration is active anyway.
func TestSegmentProblems(t *testing.T) {
	oneSubnet := testInterfaces{"a": {addr: "10.2.0.3/24"}, "b": {addr: "10.2.0.1/24"}, "c": {addr: "10.2.0.2/24"}}
	withA := func(a testInterface) testInterfaces {
		return testInterfaces{"a": a, "b": routedInterfaces["b"], "c": routedInterfaces["c"]}
	}
	const vip = "ip: 10.2.0.200/24"
	for name, c := range map[string]struct {
		nodes, resource, proxyMAC string
		interfaces                testInterfaces
		refused                   bool
		avoided                   []ids.Node
	}{
		"one subnet":                  {resource: vip, interfaces: oneSubnet},
		"a /32 on one subnet":         {resource: "ip: 192.0.2.80/32", interfaces: oneSubnet},
		"two subnets on one segment":  {resource: vip, interfaces: withA(testInterface{segment: 2, addr: "10.1.0.1/24"})},
		"no address":                  {resource: vip, interfaces: withA(testInterface{segment: 1})},
		"only the virtual IP":         {resource: "ip: 192.0.2.80/32", interfaces: withA(testInterface{segment: 1, addr: "192.0.2.80/32"})},
		"no carrier":                  {resource: vip, interfaces: withA(testInterface{segment: 1, addr: "10.1.0.1/24", noCarrier: true})},
		"the probe cannot be sent":    {resource: vip, interfaces: withA(testInterface{segment: 1, addr: "10.1.0.1/24", cannotProbe: true})},
		"the nodes of one subnet":     {nodes: "b, c", resource: vip, interfaces: routedInterfaces},
		"announced with BGP":          {resource: "ip: 192.0.2.80/32, announce: bgp", interfaces: routedInterfaces},
		"not announced":               {resource: vip + ", announce: none", interfaces: routedInterfaces},
		"routed":                      {resource: vip, interfaces: routedInterfaces, refused: true, avoided: []ids.Node{"a"}},
		"routed with proxy ARP":       {resource: vip, interfaces: routedInterfaces, proxyMAC: "router", refused: true, avoided: []ids.Node{"a"}},
		"routed, in no node's subnet": {resource: "ip: 192.0.2.80/32", interfaces: routedInterfaces, refused: true, avoided: []ids.Node{"b", "c"}},
		"no ARP on one node":          {resource: vip, interfaces: withA(testInterface{noARP: true}), refused: true, avoided: []ids.Node{"a"}},
		"no ARP on any node":          {nodes: "a", resource: vip, interfaces: withA(testInterface{noARP: true}), refused: true},
	} {
		if c.nodes == "" {
			c.nodes = "a, b, c"
		}
		conf := segmentTestConfig(t, c.nodes, c.resource)
		problems := examineSegments(conf.Config, c.interfaces, c.proxyMAC)
		var v examineReport
		reportSegmentProblems(problems, conf, state.Config{}, true, &v)
		if len(v.warnings) > 0 || len(v.refusals) > 1 || (len(v.refusals) == 1) != c.refused {
			t.Errorf("%s: refusals %q and warnings %q, want refused = %v", name, v.refusals, v.warnings, c.refused)
		}
		var avoided []ids.Node
		for _, b := range segmentBlockers(problems) {
			if b.AffectsPlacement(conf.Config.Group("web")) {
				avoided = append(avoided, b.Node)
			}
		}
		if !slices.Equal(avoided, c.avoided) {
			t.Errorf("%s: avoided nodes = %v, want %v", name, avoided, c.avoided)
		}
	}
}

// TestSegmentProblemOfActiveConfiguration checks that a virtual IP is refused only if the file introduces the problem.
func TestSegmentProblemOfActiveConfiguration(t *testing.T) {
	const vip = "ip: 10.2.0.200/24"
	conf := segmentTestConfig(t, "a, b, c", vip)
	for name, c := range map[string]struct {
		old                state.Config
		mayRefuse, refused bool
	}{
		"unchanged":       {old: conf.Config, mayRefuse: true},
		"a node is added": {old: segmentTestConfig(t, "b, c", vip).Config, mayRefuse: true, refused: true},
		"forced":          {},
	} {
		var v examineReport
		reportSegmentProblems(examineSegments(conf.Config, routedInterfaces, ""), conf, c.old, c.mayRefuse, &v)
		if len(v.refusals)+len(v.warnings) != 1 || (len(v.refusals) == 1) != c.refused {
			t.Errorf("%s: refusals %q and warnings %q, want one of them and refused = %v", name, v.refusals, v.warnings, c.refused)
		}
	}
}
