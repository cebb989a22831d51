package core

import (
	"cmp"
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// A NIC can have a carrier and still pass no traffic, for example because its switch port is not forwarding yet
// or is in the wrong VLAN. If a heartbeat link uses the NIC, the heartbeats reveal that. Each heartbeat lists
// the state of all of its sender's links, so every node knows what both ends report about each link, as long as
// it receives their heartbeats over any link.

// nicHealth classifies the NICs of one node. Heartbeats pass in both directions on the working NICs, and none
// arrive or none get out on the failing ones. The state of a NIC in neither list is unknown. since is when the
// lists last changed. A NIC keeps its class while the reports are inconclusive, and is then listed in unconfirmed.
type nicHealth struct {
	working, failing []string
	unconfirmed      []string
	since            time.Duration
}

// updateNICHealth reclassifies the NICs of all nodes after a link has changed. Every node does this, so that a
// new leader knows what its predecessor knew. If the old leader was the only node with a link to some NIC, no
// other node could supply that information afterward.
func (v *connectivityTracker) updateNICHealth() {
	if !v.peers.takeLinksChanged() {
		return
	}
	updated := make(map[ids.Node]nicHealth, len(v.st.Nodes))
	for i := range v.st.Nodes {
		n := &v.st.Nodes[i]
		prev, next := v.nics[n.Name], nicHealth{}
		for _, a := range n.Links {
			pass, known := v.judgeNIC(n, a, slices.Contains(prev.failing, a.Interface))
			if !known {
				next.unconfirmed = append(next.unconfirmed, a.Interface)
			}
			switch {
			case !known && slices.Contains(prev.working, a.Interface), known && pass:
				next.working = append(next.working, a.Interface)
			case !known && slices.Contains(prev.failing, a.Interface), known:
				next.failing = append(next.failing, a.Interface)
			}
		}
		if next.since = prev.since; !slices.Equal(next.working, prev.working) || !slices.Equal(next.failing, prev.failing) {
			next.since = v.now
			v.requestReplan()
		}
		if !slices.Equal(next.unconfirmed, prev.unconfirmed) {
			v.requestReplan()
		}
		updated[n.Name] = next
	}
	v.nics = updated
}

// judgeNIC reports whether heartbeats pass on one NIC of node n, according to the nodes that are currently
// reachable. known is false if their reports are inconclusive. A remote NIC that was already failing is no
// evidence against a NIC that was not.
func (v *connectivityTracker) judgeNIC(n *state.Node, a state.LinkAddr, wasFailing bool) (pass, known bool) {
	var in, out linkTally
	own := v.peers.linksOf(n.Name)
	for i := range v.st.Nodes {
		o := &v.st.Nodes[i]
		l, linked := findLink(own, o.Name, a.Interface)
		if !linked || o.Role == state.ReplicaOnly { // A fault between two sites does not show that the NIC has failed.
			continue
		}
		remoteNIC := cmp.Or(l.RoutedTo, nearestNIC(o.Links, a.Addr))
		back, reported := findLink(v.peers.linksOf(o.Name), n.Name, remoteNIC)
		if back.IsRoutedElsewhere(a.Interface) {
			back = l // The remote NIC now has a path to another NIC of n, so its report says nothing about this one.
		}
		if !reported && l.State == heartbeat.LinkUp && v.peers.view(o.Name).Silent {
			// n receives heartbeats from a node that this node cannot reach, such as a witness that has only
			// this link.
			back, reported = l, true
		}
		// A NIC that was already known to be failing explains the silence in either direction.
		excused := !wasFailing && v.isKnownFailing(o.Name, remoteNIC)
		if !reported || excused && !isReceiving(l) {
			continue
		}
		in.add(l)
		if !excused || isReceiving(back) {
			out.add(back)
		}
	}
	switch {
	case in.pass > 0 && out.pass > 0:
		return true, true
	case in.allDead() || out.allDead():
		return false, true
	}
	return false, false
}

// isKnownFailing reports whether a NIC has been classified as failing for longer than Timing.Dead. The delay is
// needed because two nodes that lose their only link partner do not notice it at the same moment, and neither
// should appear better connected as a result.
func (v *connectivityTracker) isKnownFailing(n ids.Node, nic string) bool {
	p := v.nics[n]
	return slices.Contains(p.failing, nic) && v.now-p.since > v.timing.Dead
}

// linkTally counts the links of a NIC by their state in one direction.
type linkTally struct{ links, pass, dead int }

func (t *linkTally) add(l heartbeat.LinkView) {
	t.links++
	switch {
	case l.State == heartbeat.LinkDead:
		t.dead++
	case isReceiving(l):
		t.pass++
	}
}

// allDead reports whether there are links and all of them are dead.
func (t *linkTally) allDead() bool { return t.links > 0 && t.dead == t.links }

// isReceiving reports whether a heartbeat has arrived on the link and the link has not timed out since.
func isReceiving(l heartbeat.LinkView) bool { return l.State != heartbeat.LinkDead && l.Age >= 0 }

// takeLinksChanged reports whether any link has changed since the previous call.
func (p *peers) takeLinksChanged() bool {
	changed := p.linksDirty
	p.linksDirty = false
	return changed
}

// linksOf returns the state of node n's links as n itself reports it, or nil if none of this node's links to n
// is up.
func (p *peers) linksOf(n ids.Node) []heartbeat.LinkView {
	if n == p.opt.Self {
		return p.links()
	}
	if x := p.view(n); x.Up > 0 {
		return x.Beat.Links
	}
	return nil
}

// sameLink reports whether two views of a link differ at most in the age of the newest heartbeat.
func sameLink(a, b heartbeat.LinkView) bool {
	return a.Peer == b.Peer && a.Interface == b.Interface && a.RoutedTo == b.RoutedTo && a.State == b.State && a.Age < 0 == (b.Age < 0)
}

func findLink(list []heartbeat.LinkView, peer ids.Node, nic string) (heartbeat.LinkView, bool) {
	i := slices.IndexFunc(list, func(l heartbeat.LinkView) bool { return l.Peer == peer && l.Interface == nic })
	if i < 0 {
		return heartbeat.LinkView{}, false
	}
	return list[i], true
}

// nearestNIC returns the NIC whose address shares the longest prefix with addr, or "" if there is none. If a
// NIC is in the same subnet as addr, that NIC is chosen, because the addresses of other subnets differ from
// addr within the subnet prefix.
func nearestNIC(links []state.LinkAddr, addr string) string {
	to, err := netip.ParseAddr(addr)
	if err != nil {
		return ""
	}
	best, nic := -1, ""
	for _, l := range links {
		if a, err := netip.ParseAddr(l.Addr); err == nil && a.BitLen() == to.BitLen() {
			if n := commonPrefixLen(a, to); n > best {
				best, nic = n, l.Interface
			}
		}
	}
	return nic
}

// commonPrefixLen returns the number of leading bits that two addresses of the same family share in their
// 16-byte form.
func commonPrefixLen(a, b netip.Addr) int {
	x, y := a.As16(), b.As16()
	for i := range x {
		if d := x[i] ^ y[i]; d != 0 {
			return 8*i + bits.LeadingZeros8(d)
		}
	}
	return 8 * len(x)
}
