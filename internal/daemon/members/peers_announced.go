package members

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Others returns the other nodes with the addresses at which they are currently expected. The addresses that a
// node has announced take precedence until the Raft log records the same ones. From then on the log is
// authoritative again, so that a later reload can change the addresses through the log.
func (ps *Peers) Others() []Peer {
	_, replayed := ps.currentState()
	list := ps.recordedPeers()
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for i, p := range list {
		switch links, ok := ps.announced[p.Name]; {
		case !ok:
		case replayed && slices.Equal(links, p.Links):
			delete(ps.announced, p.Name)
		default:
			list[i].Links = links
		}
	}
	return list
}

// setAnnounced records the addresses that a peer has announced for itself, or forgets them if links is nil. It reports
// whether that changes the result of Others.
func (ps *Peers) setAnnounced(name ids.Node, links []state.LinkAddr) bool {
	before := ps.Others()
	ps.mu.Lock()
	if links == nil {
		delete(ps.announced, name)
	} else {
		ps.announced[name] = links
	}
	ps.mu.Unlock()
	return !slices.EqualFunc(before, ps.Others(), func(p, q Peer) bool { return slices.Equal(p.Links, q.Links) })
}

// announcements returns a copy of the announced addresses that are still in use.
func (ps *Peers) announcements() map[ids.Node][]state.LinkAddr {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return maps.Clone(ps.announced)
}

// ownLinksFromDiskLog returns this node's own addresses according to the Raft log on disk. The first call reads the whole log.
func (ps *Peers) ownLinksFromDiskLog() []state.LinkAddr {
	l := ps.log.Load()
	if l == nil {
		return nil
	}
	l.ownLinksOnce.Do(func() {
		for _, p := range l.onDisk().Nodes {
			if p.Name == ps.self {
				l.ownLinks = p.Links
			}
		}
	})
	return l.ownLinks
}
