package examine

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources/ip"
)

// An address that is announced with ARP can move only within one Ethernet segment. Nodes that share a subnet are taken
// to share a segment. The others probe for each other's addresses, because one segment can carry several subnets. A
// node about which nothing is certain, for example because its interface has no address, is not held against a
// configuration.

// routedAlternatives is the remedy for a virtual IP that ARP cannot announce.
const routedAlternatives = "use a /32 or /128 address with 'interface: lo' and 'announce: bgp' (docs/how-to/bgp.md), " +
	"write 'announce: none' if something else directs the traffic, " +
	"or replace the virtual IP with a load balancer (docs/how-to/load-balancer.md)"

// neighborProbe asks a node which machine has an address on the segment of one of its interfaces.
type neighborProbe struct {
	Interface string     `json:"interface"`
	Addr      netip.Addr `json:"addr"`
}

func (p neighborProbe) key() string { return p.Interface + "/" + p.Addr.String() }

// addInterfaceChecks makes the nodes describe the interfaces on which they may have to announce an address with ARP.
func addInterfaceChecks(requests map[ids.Node]examineRequest, c state.Config) {
	for _, g := range c.Groups {
		for _, r := range firstARPAddresses(g) {
			for _, n := range g.Nodes {
				if q := requests[n]; !slices.Contains(q.Interfaces, r.IP.Interface) {
					q.Interfaces = append(q.Interfaces, r.IP.Interface)
					requests[n] = q
				}
			}
		}
	}
}

// firstARPAddresses returns, for each interface, the group's first virtual IP that is announced there with ARP. The
// others on that interface would have the same problems.
func firstARPAddresses(g state.GroupConfig) (out []state.ResourceConfig) {
	for _, r := range g.Resources {
		if r.AnnouncedWithARP() && !slices.ContainsFunc(out, func(o state.ResourceConfig) bool { return o.IP.Interface == r.IP.Interface }) {
			out = append(out, r)
		}
	}
	return out
}

// examineLocalInterfaces answers the parts of q that concern this machine's interfaces. It omits what it cannot
// determine.
func (r *Examiner) examineLocalInterfaces(ctx context.Context, q examineRequest) (map[string]ip.Attachment, map[string]string) {
	if r.Attachment == nil || r.FindNeighbor == nil {
		return nil, nil
	}
	interfaces, neighbors := map[string]ip.Attachment{}, map[string]string{}
	for _, name := range q.Interfaces {
		if a, err := r.Attachment(name); err == nil {
			interfaces[name] = a
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, p := range q.Neighbors {
		wg.Go(func() {
			if mac, err := r.FindNeighbor(ctx, p.Interface, p.Addr); err == nil {
				mu.Lock()
				defer mu.Unlock()
				neighbors[p.key()] = mac
			}
		})
	}
	wg.Wait()
	return interfaces, neighbors
}

// attachedNode is one node's interface, with the node's own addresses only.
type attachedNode struct {
	ip.Attachment
	name ids.Node
}

// hasSubnetOf reports whether addr is in one of the subnets of the interface.
func (n attachedNode) hasSubnetOf(addr netip.Addr) bool {
	return slices.ContainsFunc(n.Addrs, func(p netip.Prefix) bool { return p.Contains(addr) })
}

func (n attachedNode) sharesSubnetWith(other attachedNode) bool {
	return slices.ContainsFunc(other.Addrs, func(p netip.Prefix) bool { return n.hasSubnetOf(p.Addr()) })
}

// segmentProblem is a virtual IP that ARP cannot announce on all nodes of its group.
type segmentProblem struct {
	group    ids.Group
	resource state.ResourceConfig
	cause    string
	// involved lists the nodes that have the problem. unable lists those from which the group should be kept away, and
	// is empty if no node is better than another.
	involved, unable []ids.Node
}

// findSegmentProblems evaluates the responses to addInterfaceChecks for the enabled groups of c. It queries the nodes
// a second time if they are not all in one subnet.
func (r *Examiner) findSegmentProblems(ctx context.Context, c state.Config, s state.State, e examineResults) []segmentProblem {
	return e.segmentProblems(c, s, func(probes map[ids.Node]examineRequest) examineResults { return r.queryNodes(ctx, s, probes) })
}

// segmentProblems is findSegmentProblems with the second query as an argument.
func (e examineResults) segmentProblems(c state.Config, s state.State, query func(map[ids.Node]examineRequest) examineResults) (out []segmentProblem) {
	vips := virtualIPs(c, s.Config)
	var candidates []segmentProblem
	var nodesOf [][]attachedNode
	probes := map[ids.Node]examineRequest{}
	for _, g := range c.Groups {
		if c.StartDisabledBy(g.Name) != "" {
			continue
		}
		for _, x := range firstARPAddresses(g) {
			p := segmentProblem{group: g.Name, resource: x}
			nodes, noARP := e.attachedNodes(g, x.IP.Interface, vips)
			if len(noARP) > 0 {
				p.cause = fmt.Sprintf("%s has no ARP %s", x.IP.Interface, formatOnNodes(noARP))
				if p.involved = noARP; len(nodes) > 0 {
					p.unable = noARP
				}
				out = append(out, p)
				continue
			}
			addNeighborProbes(probes, x.IP.Interface, nodes)
			candidates, nodesOf = append(candidates, p), append(nodesOf, nodes)
		}
	}
	if len(probes) == 0 {
		return out
	}
	probed := query(probes)
	for i, p := range candidates {
		if segments := probed.segments(p.resource.IP.Interface, nodesOf[i]); len(segments) > 1 {
			p.describeSegments(segments, s.Group(p.group))
			out = append(out, p)
		}
	}
	return out
}

// virtualIPs returns the virtual IPs of two configurations.
func virtualIPs(c, old state.Config) map[netip.Addr]bool {
	vips := map[netip.Addr]bool{}
	for _, g := range slices.Concat(c.Groups, old.Groups) {
		for _, x := range g.Resources {
			if x.IP != nil {
				vips[x.IP.Prefix.Addr()] = true
			}
		}
	}
	return vips
}

// attachedNodes returns the nodes of g whose interface has a carrier and an address other than those in vips, and
// separately the nodes whose interface has no ARP.
func (e examineResults) attachedNodes(g state.GroupConfig, iface string, vips map[netip.Addr]bool) (nodes []attachedNode, noARP []ids.Node) {
	for _, name := range g.Nodes {
		a := e.responses[name].Interfaces[iface]
		a.Addrs = slices.DeleteFunc(slices.Clone(a.Addrs), func(p netip.Prefix) bool { return !p.IsValid() || vips[p.Addr()] })
		switch {
		case a.NoARP:
			noARP = append(noARP, name)
		case a.Carrier && len(a.Addrs) > 0:
			nodes = append(nodes, attachedNode{a, name})
		}
	}
	return nodes, noARP
}

// addNeighborProbes makes each node probe for the nodes that are not in one of its subnets.
func addNeighborProbes(requests map[ids.Node]examineRequest, iface string, nodes []attachedNode) {
	for _, from := range nodes {
		for _, to := range nodes {
			p := neighborProbe{iface, to.Addrs[0].Addr()}
			if q := requests[from.name]; !from.sharesSubnetWith(to) && !slices.Contains(q.Neighbors, p) {
				q.Neighbors = append(q.Neighbors, p)
				requests[from.name] = q
			}
		}
	}
}

// segments divides nodes into Ethernet segments, given the responses to addNeighborProbes. Two nodes are apart only if
// both have probed, and neither got a reply from the other. A router with proxy ARP replies with its own MAC address.
func (e examineResults) segments(iface string, nodes []attachedNode) (out [][]attachedNode) {
	misses := func(from, to attachedNode) bool {
		mac, probed := e.responses[from.name].Neighbors[neighborProbe{iface, to.Addrs[0].Addr()}.key()]
		return probed && mac != to.MAC && !from.sharesSubnetWith(to)
	}
	for rest := slices.Clone(nodes); len(rest) > 0; {
		segment := []attachedNode{rest[0]}
		rest = rest[1:]
		for i := 0; i < len(segment); i++ {
			rest = slices.DeleteFunc(rest, func(n attachedNode) bool {
				apart := misses(segment[i], n) && misses(n, segment[i])
				if !apart {
					segment = append(segment, n)
				}
				return !apart
			})
		}
		out = append(out, segment)
	}
	return out
}

// describeSegments completes p for nodes that are on several segments. The clients are taken to be on the segment that
// has the subnet of the virtual IP, or else on that of the active node, or else on that of the most preferred node. g
// is nil for a new group.
func (p *segmentProblem) describeSegments(segments [][]attachedNode, g *state.Group) {
	find := func(match func(attachedNode) bool) int {
		return slices.IndexFunc(segments, func(nodes []attachedNode) bool { return slices.ContainsFunc(nodes, match) })
	}
	serving := find(func(n attachedNode) bool { return n.hasSubnetOf(p.resource.IP.Prefix.Addr()) })
	if serving < 0 && g != nil && g.Epoch != 0 {
		serving = find(func(n attachedNode) bool { return n.name == g.Owner.Node })
	}
	var places []string
	for i, nodes := range segments {
		var names []ids.Node
		for _, n := range nodes {
			names = append(names, n.name)
		}
		if p.involved = append(p.involved, names...); i != max(serving, 0) {
			p.unable = append(p.unable, names...)
		}
		places = append(places, fmt.Sprintf("%s %s", nodes[0].Addrs[0].Masked(), formatOnNodes(names)))
	}
	p.cause = fmt.Sprintf("%s is in different subnets on separate network segments (%s)", p.resource.IP.Interface, strings.Join(places, "; "))
}

// text states the problem without its remedy.
func (p segmentProblem) text() string {
	protocol := "ARP"
	if p.resource.IP.Prefix.Addr().Is6() {
		protocol = "neighbor discovery"
	}
	return fmt.Sprintf("%s cannot be announced with %s, because %s", p.resource.IP.Prefix.Addr(), protocol, p.cause)
}

// reportSegmentProblems adds each problem to v. A problem is a reason for refusal if mayRefuse is set and c adds or
// changes an affected virtual IP on one of the nodes involved. Otherwise it is a warning.
func reportSegmentProblems(problems []segmentProblem, c config.Cluster, old state.Config, mayRefuse bool, v *examineReport) {
	for _, p := range problems {
		at := c.DiagAtResource(p.resource.ID)
		at.Text, at.Fix = p.text(), routedAlternatives
		isNew := slices.ContainsFunc(c.Config.Group(p.group).Resources, func(r state.ResourceConfig) bool {
			return r.AnnouncedWithARP() && r.IP.Interface == p.resource.IP.Interface &&
				slices.ContainsFunc(p.involved, func(n ids.Node) bool { return !hadResource(enabledGroup(old, p.group), n, r) })
		})
		if isNew && mayRefuse {
			v.refusals = append(v.refusals, at.OneLine())
		} else {
			v.warnings = append(v.warnings, at.OneLine())
		}
	}
}

// segmentBlockers returns a start blocker for each node on which clients would not reach a virtual IP.
func segmentBlockers(problems []segmentProblem) (out []plan.StartBlocker) {
	for _, p := range problems {
		for _, n := range p.unable {
			out = append(out, plan.StartBlocker{
				Group: p.group, Resource: p.resource.ID, Node: n, Unreachable: true,
				Why: p.text() + ": remove the node from the group, " + routedAlternatives,
			})
		}
	}
	return out
}

// noteUnprobedAddresses adds a note to v for each group to which c adds a virtual IP that is not probed for, so that a
// successful start is not taken for proof that the address was free.
func noteUnprobedAddresses(c config.Cluster, old state.Config, v *examineReport) {
	for _, g := range c.Config.Groups {
		for _, r := range g.Resources {
			if r.IP != nil && !r.AnnouncedWithARP() && !hadResource(old.Group(g.Name), g.Nodes[0], r) {
				at := c.DiagAtResource(r.ID)
				at.Text = fmt.Sprintf("duplicate address detection is unavailable with 'announce: %s'", r.IP.Announce)
				at.Fix = fmt.Sprintf("make sure that no other machine has a virtual IP of group %s", g.Name)
				v.notes = append(v.notes, at.OneLine())
				break
			}
		}
	}
}
