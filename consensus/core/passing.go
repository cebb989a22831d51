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

// passing is on which NICs of a node heartbeats pass in both directions, and on which none gets in, or none out; and since
// when that is so. Of a NIC in neither list nothing is known.
type passing struct {
	heard, unheard []string
	since          time.Duration
}

// listen follows on which NICs the heartbeats of each node pass. Every node does, so that a new leader knows what the last
// one knew: when that was the only one to hear somebody, nobody could say it any more.
func (v *reach) listen() {
	if !v.peers.linksChanged() {
		return
	}
	now := make(map[ids.Node]passing, len(v.st.Nodes))
	for i := range v.st.Nodes {
		n := &v.st.Nodes[i]
		was, is := v.passing[n.Name], passing{}
		for _, a := range n.Links {
			switch pass, known := v.passes(n, a, slices.Contains(was.unheard, a.Interface)); {
			case !known && slices.Contains(was.heard, a.Interface), known && pass:
				is.heard = append(is.heard, a.Interface)
			case !known && slices.Contains(was.unheard, a.Interface), known:
				is.unheard = append(is.unheard, a.Interface)
			}
		}
		if is.since = was.since; !slices.Equal(is.heard, was.heard) || !slices.Equal(is.unheard, was.unheard) {
			is.since = v.now
			v.changed()
		}
		now[n.Name] = is
	}
	v.passing = now
}

// passes reports whether heartbeats pass on a NIC of a node, as far as others that are heard just now can tell. Whoever
// was unheard before says nothing against one that was not.
func (v *reach) passes(n *state.Node, a state.LinkAddr, unheard bool) (pass, known bool) {
	var in, out tally
	own := v.peers.linksOf(n.Name)
	for i := range v.st.Nodes {
		o := &v.st.Nodes[i]
		l, linked := linkTo(own, o.Name, a.Interface)
		if !linked {
			continue
		}
		far := nearest(o.Links, a.Addr)
		back, told := linkTo(v.peers.linksOf(o.Name), n.Name, far)
		if !told && l.State == heartbeat.LinkUp && v.peers.of(o.Name).Silent {
			back, told = l, true // it hears one that this node does not: a witness may have that link alone
		}
		// A NIC that was already known to be faulty explains the silence in either direction.
		excused := !unheard && v.longUnheard(o.Name, far)
		if !told || excused && !comes(l) {
			continue
		}
		in.add(l)
		if !excused || comes(back) {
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

// longUnheard reports whether that was known of a NIC before: two that lose their only witness do not notice at one
// moment, and neither is to be the better one for it.
func (v *reach) longUnheard(n ids.Node, nic string) bool {
	p := v.passing[n]
	return slices.Contains(p.unheard, nic) && v.now-p.since > v.timing.Dead
}

// tally counts links by how heartbeats fare on them in one direction.
type tally struct{ links, pass, dead int }

func (t *tally) add(l heartbeat.LinkView) {
	t.links++
	switch {
	case l.State == heartbeat.LinkDead:
		t.dead++
	case comes(l):
		t.pass++
	}
}

// allDead reports whether there are links and all of them are dead.
func (t *tally) allDead() bool { return t.links > 0 && t.dead == t.links }

// comes reports whether heartbeats have come over a link, and not too long ago.
func comes(l heartbeat.LinkView) bool { return l.State != heartbeat.LinkDead && l.Age >= 0 }

// linksChanged reports whether anything has changed on any link since it was last asked.
func (p *peers) linksChanged() bool {
	is := p.relinked
	p.relinked = false
	return is
}

// linksOf is how a node hears the others, by its own word; nil where it is not heard just now.
func (p *peers) linksOf(n ids.Node) []heartbeat.LinkView {
	if n == p.opt.Self {
		return p.links()
	}
	if x := p.of(n); x.Up > 0 {
		return x.Beat.Links
	}
	return nil
}

// sameLink reports whether nothing has changed on a link but the age of its newest heartbeat.
func sameLink(a, b heartbeat.LinkView) bool {
	return a.Peer == b.Peer && a.Interface == b.Interface && a.State == b.State && a.Age < 0 == (b.Age < 0)
}

func linkTo(list []heartbeat.LinkView, peer ids.Node, nic string) (heartbeat.LinkView, bool) {
	i := slices.IndexFunc(list, func(l heartbeat.LinkView) bool { return l.Peer == peer && l.Interface == nic })
	if i < 0 {
		return heartbeat.LinkView{}, false
	}
	return list[i], true
}

// nearest is the NIC whose address has the longest beginning in common with another node's: of the same subnet, if any
// is. Addresses of other subnets differ from it before that one's prefix ends.
func nearest(links []state.LinkAddr, addr string) string {
	to, err := netip.ParseAddr(addr)
	if err != nil {
		return ""
	}
	best, nic := -1, ""
	for _, l := range links {
		if a, err := netip.ParseAddr(l.Addr); err == nil && a.BitLen() == to.BitLen() {
			if n := common(a, to); n > best {
				best, nic = n, l.Interface
			}
		}
	}
	return nic
}

// common counts the bits that two addresses of one family begin with alike.
func common(a, b netip.Addr) int {
	x, y := a.As16(), b.As16()
	for i := range x {
		if d := x[i] ^ y[i]; d != 0 {
			return 8*i + bits.LeadingZeros8(d)
		}
	}
	return 8 * len(x)
}
