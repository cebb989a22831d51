package heartbeat

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// pingNode is a Heartbeat ping node, or a ping group of which at least one host must answer.
type pingNode struct {
	convert.Ping
	line int
}

// String returns the address of a ping node, or the name of a group with its addresses.
func (p pingNode) String() string {
	if p.IsSingleHost() {
		return p.Name
	}
	return fmt.Sprintf("%s %v", p.Name, p.Addrs)
}

// addPingNode adds a ping node, or a ping group if group is not empty.
func (im *importer) addPingNode(line int, group string, hosts ...string) {
	p := pingNode{Ping: convert.Ping{Name: convert.SanitizeName(group)}, line: line}
	for _, h := range hosts {
		if host, _, ok := strings.Cut(h, "/"); ok {
			im.NoteMapped("ha.cf", line, "", "the ping node %s is read as %s", printable(h), printable(host))
			h = host
		}
		if a, ok := im.ParsePingAddr("ha.cf", line, "ping node", h); ok {
			p.Addrs = append(p.Addrs, a)
		}
	}
	switch {
	case len(p.Addrs) == 0:
		return
	case group == "":
		p.Name = p.Addrs[0].String()
	case p.Name == "":
		p.Name = fmt.Sprintf("group-%d", line)
	}
	im.cf.pings = append(im.cf.pings, p)
}

// selectPingNodes keeps the ping nodes that can be used for 'connectivity'. Each address is pinged at most
// once, and virtual IPs are excluded.
func (im *importer) selectPingNodes() {
	all := im.cf.pings
	im.cf.pings = nil
	switch {
	case im.cf.ipfailLine == 0:
		for _, p := range all {
			im.NoteDropped("ha.cf", p.line,
				"add 'connectivity: {ping: [...]}' to the cluster configuration if picket should use it",
				"ping node %s had no effect, because ipfail was not configured", p)
		}
		return
	case len(all) == 0:
		im.NoteDropped("ha.cf", im.cf.ipfailLine, "", "ipfail had no effect, because there are no ping nodes")
		return
	}
	// Handle ping groups first, because a host in a group need not also be pinged separately.
	slices.SortStableFunc(all, func(a, b pingNode) int {
		switch {
		case a.IsSingleHost() == b.IsSingleHost():
			return 0
		case b.IsSingleHost():
			return -1
		}
		return 1
	})
	pinged := map[netip.Addr]string{}
	for _, p := range all {
		if p = im.filterPingAddrs(p, pinged); len(p.Addrs) > 0 {
			im.cf.pings = append(im.cf.pings, p)
		}
	}
	slices.SortStableFunc(im.cf.pings, func(a, b pingNode) int { return a.line - b.line })
	if len(im.cf.pings) > 0 {
		im.NoteMapped("ha.cf", im.cf.ipfailLine, "",
			"ipfail becomes 'connectivity': a group moves only if another node can reach more of the ping nodes")
	}
}

// filterPingAddrs returns p without the addresses that cannot be pinged or are already in pinged. It adds the
// remaining addresses to pinged.
func (im *importer) filterPingAddrs(p pingNode, pinged map[netip.Addr]string) pingNode {
	var addrs []netip.Addr
	for _, a := range p.Addrs {
		switch g := im.groupWithVIP(a); {
		case !convert.IsValidPingTarget(a):
			im.NoteDropped("ha.cf", p.line, "", "ping node %s was not imported, because it cannot be the address of another host", a)
		case g != nil:
			im.NoteUnsafe("ha.cf", p.line, "ping a host outside the cluster, such as the clients' gateway",
				"ping node %s was not imported, because it is also a virtual IP (haresources line %d) and is always "+
					"reachable from the node that holds it",
				a, g.line)
		case pinged[a] != "":
			im.NoteMapped("ha.cf", p.line, "", "%s is pinged only once, as part of ping node %s", a, pinged[a])
		case len(im.cf.pings) >= state.MaxPingTargets || len(addrs) >= state.MaxPingAddrs:
			im.NoteTodo("ha.cf", p.line, "choose the hosts that matter most to clients",
				"ping node %s was not imported, because picket supports at most %d ping nodes with %d addresses each",
				a, state.MaxPingTargets, state.MaxPingAddrs)
		default:
			pinged[a] = p.Name
			addrs = append(addrs, a)
		}
	}
	p.Addrs = addrs
	for _, o := range im.cf.pings {
		if strings.EqualFold(o.Name, p.Name) && len(addrs) > 0 {
			p.Name += "-" + convert.SanitizeName(addrs[0].String())
		}
	}
	return p
}

// groupWithVIP returns the group that has the virtual IP a, or nil.
func (im *importer) groupWithVIP(a netip.Addr) *group {
	for _, g := range im.groups {
		for _, r := range g.resources {
			if r.Conf.IP != nil && r.Conf.IP.Prefix.Addr() == a {
				return g
			}
		}
	}
	return nil
}
