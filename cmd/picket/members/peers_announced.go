package members

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Others lists the other nodes, with the addresses at which they are expected now. The addresses that a node has
// announced take precedence until the Raft log has the same ones. From then on the log counts again, so that a later
// reload can change them through the log.
func (b *Peers) Others() []Peer {
	_, replayed := b.newest()
	list := b.recorded()
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, p := range list {
		switch links, ok := b.announced[p.Name]; {
		case !ok:
		case replayed && slices.Equal(links, p.Links):
			delete(b.announced, p.Name)
		default:
			list[i].Links = links
		}
	}
	return list
}

// announce records the addresses that a peer has announced for itself, or forgets them if links is nil. It reports
// whether that changes the result of Others.
func (b *Peers) announce(name ids.Node, links []state.LinkAddr) bool {
	before := b.Others()
	b.mu.Lock()
	if links == nil {
		delete(b.announced, name)
	} else {
		b.announced[name] = links
	}
	b.mu.Unlock()
	return !slices.EqualFunc(before, b.Others(), func(p, q Peer) bool { return slices.Equal(p.Links, q.Links) })
}

// announcements returns a copy of the announced addresses that are still in use.
func (b *Peers) announcements() map[ids.Node][]state.LinkAddr {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.announced)
}

// formerLinks returns this node's own addresses according to the Raft log on disk. The first call reads the whole log.
func (b *Peers) formerLinks() []state.LinkAddr {
	l := b.log.Load()
	if l == nil {
		return nil
	}
	l.readOwn.Do(func() {
		for _, p := range readAddresses(l, b.state()) {
			if p.Name == b.self {
				l.own = p.Links
			}
		}
	})
	return l.own
}
