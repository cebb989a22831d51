package core

import (
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// A NIC may have a carrier and carry nothing: its switch port does not forward yet, or is in the wrong VLAN. Where it has
// a link, heartbeats show that. Each of them says how its sender hears the others, so every node knows of every link what
// both ends say, over whatever link it hears them.

// nicHealth is on which NICs of a node heartbeats pass in both directions, and on which none gets in, or none out; and since
// when that is so. Of a NIC in neither list nothing is known.
type nicHealth struct {
	working, failing []string
	since            time.Duration
}

// updateNICHealth follows on which NICs the heartbeats of each node pass. Every node does, so that a new leader knows what the last
// one knew: when that was the only one to hear somebody, nobody could say it any more.
func (v *connectivityTracker) updateNICHealth() {
	if !v.peers.takeLinksChanged() {
		return
	}
	updated := make(map[ids.Node]nicHealth, len(v.st.Nodes))
	for i := range v.st.Nodes {
		n := &v.st.Nodes[i]
		prev, next := v.nics[n.Name], nicHealth{}
		for _, a := range n.Links {
			switch pass, known := v.judgeNIC(n, a, slices.Contains(prev.failing, a.Interface)); {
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
		updated[n.Name] = next
	}
	v.nics = updated
}

// judgeNIC reports whether heartbeats pass on a NIC of a node, as far as others that are heard just now can tell. Whoever
// was unheard before says nothing against one that was not.
func (v *connectivityTracker) judgeNIC(n *state.Node, a state.LinkAddr, wasFailing bool) (pass, known bool) {
	var in, out linkTally
	own := v.peers.linksOf(n.Name)
	for i := range v.st.Nodes {
		o := &v.st.Nodes[i]
		l, linked := findLink(own, o.Name, a.Interface)
		if !linked {
			continue
		}
		remoteNIC := nearestNIC(o.Links, a.Addr)
		back, reported := findLink(v.peers.linksOf(o.Name), n.Name, remoteNIC)
		if !reported && l.State == heartbeat.LinkUp && v.peers.view(o.Name).Silent {
			back, reported = l, true // it hears one that this node does not: a witness may have that link alone
		}
		// A NIC that was already known to be faulty explains the silence in either direction.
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

// isKnownFailing reports whether that was known of a NIC before: two that lose their only witness do not notice at one
// moment, and neither is to be the better one for it.
func (v *connectivityTracker) isKnownFailing(n ids.Node, nic string) bool {
	p := v.nics[n]
	return slices.Contains(p.failing, nic) && v.now-p.since > v.timing.Dead
}

// linkTally counts links by how heartbeats fare on them in one direction.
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

// isReceiving reports whether heartbeats have come over a link, and not too long ago.
func isReceiving(l heartbeat.LinkView) bool { return l.State != heartbeat.LinkDead && l.Age >= 0 }

// takeLinksChanged reports whether anything has changed on any link since it was last asked.
func (p *peers) takeLinksChanged() bool {
	changed := p.linksDirty
	p.linksDirty = false
	return changed
}

// linksOf is how a node hears the others, by its own word; nil where it is not heard just now.
func (p *peers) linksOf(n ids.Node) []heartbeat.LinkView {
	if n == p.opt.Self {
		return p.links()
	}
	if x := p.view(n); x.Up > 0 {
		return x.Beat.Links
	}
	return nil
}

// sameLink reports whether nothing has changed on a link but the age of its newest heartbeat.
func sameLink(a, b heartbeat.LinkView) bool {
	return a.Peer == b.Peer && a.Interface == b.Interface && a.State == b.State && a.Age < 0 == (b.Age < 0)
}

func findLink(list []heartbeat.LinkView, peer ids.Node, nic string) (heartbeat.LinkView, bool) {
	i := slices.IndexFunc(list, func(l heartbeat.LinkView) bool { return l.Peer == peer && l.Interface == nic })
	if i < 0 {
		return heartbeat.LinkView{}, false
	}
	return list[i], true
}

// nearestNIC is the NIC whose address has the longest beginning in common with another node's: of the same subnet, if any
// is. Addresses of other subnets differ from it before that one's prefix ends.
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

// commonPrefixLen counts the bits that two addresses of one family begin with alike.
func commonPrefixLen(a, b netip.Addr) int {
	x, y := a.As16(), b.As16()
	for i := range x {
		if d := x[i] ^ y[i]; d != 0 {
			return 8*i + bits.LeadingZeros8(d)
		}
	}
	return 8 * len(x)
}
