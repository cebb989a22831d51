package udp

import (
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// LocalSubnet is a local link's interface together with its subnet.
type LocalSubnet struct {
	Interface string
	Subnet    netip.Prefix // connected subnet of the link's address
}

// never is the value of a timestamp whose event has not occurred.
const never time.Duration = -1 << 62

// linkPair is a local link together with a link of a peer. The fields that change are guarded by Service.mu.
type linkPair struct {
	peer   ids.Node
	local  *link
	remote Link // the peer's end
	// routed is set if the two links share no subnet. Such a pair is only a candidate until it is adopted.
	routed bool
	// adopted is set if the pair is a path. That is always the case within a subnet.
	adopted bool
	// preferred is set if the pair would be adopted in a network in which every candidate works.
	preferred bool
	// blocked is set while a better pair that shares one of the two links is working.
	blocked bool

	movedAt  time.Duration // when the peer's address or the local subnet last changed
	heardAt  time.Duration // when a heartbeat last arrived
	probedAt time.Duration // when a heartbeat was last sent although none was arriving
	// twoWayAt is when a heartbeat last confirmed that the peer receives this node's heartbeats on the pair, and
	// twoWaySince is the first of an unbroken series of such confirmations.
	twoWayAt, twoWaySince time.Duration
}

func (p *linkPair) path() heartbeat.Path {
	return heartbeat.Path{Peer: p.peer, Interface: p.local.Interface}
}

func (p *linkPair) addresses() RoutedPath {
	return RoutedPath{Peer: p.peer, Addr: p.local.Addr, PeerAddr: p.remote.Addr}
}

// sharesLinkWith reports whether two pairs lead to the same peer and have a link in common.
func (p *linkPair) sharesLinkWith(q *linkPair) bool {
	return p.peer == q.peer && (p.local == q.local || p.remote == q.remote)
}

// Destination is a path together with the peer's end of it.
type Destination struct {
	heartbeat.Path
	Far    Link // the peer's NIC and address
	Routed bool // the two ends share no subnet
}

// Destinations returns all current destinations, in the order of Options.Links. If a peer has two NICs in the
// same subnet, one path has two destinations.
func (s *Service) Destinations() []Destination {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.destinations)
}

// pairLinks returns the pairs between the local links and those of one peer, without any history.
//
// Every combination of two links in the same subnet is a pair. If nodes have two NICs in one subnet, all combinations
// therefore exchange packets. Each packet names both NICs, and counts for the path of the NIC that receives it. The
// candidates among the remaining links follow, best first.
func pairLinks(links []*link, peer Peer) []*linkPair {
	var inSubnet, candidates []*linkPair
	for _, l := range links {
		for _, k := range peer.Links {
			p := &linkPair{peer: peer.Name, local: l, remote: k, heardAt: never, probedAt: never, twoWayAt: never, movedAt: never}
			switch {
			case l.subnet.Contains(k.Addr):
				p.adopted = true
				inSubnet = append(inSubnet, p)
			case l.Addr.Is4() == k.Addr.Is4():
				p.routed = true
				candidates = append(candidates, p)
			}
		}
	}
	candidates = slices.DeleteFunc(candidates, func(p *linkPair) bool { return slices.ContainsFunc(inSubnet, p.sharesLinkWith) })
	rankCandidates(candidates)
	return append(inSubnet, candidates...)
}

// rebuildPairsLocked recomputes the pairs after the peers or a local subnet have changed. Pairs that remain keep
// their state. The caller must hold s.mu.
func (s *Service) rebuildPairsLocked() {
	previous := s.pairs
	s.pairs = nil
	for _, peer := range s.peers {
		s.pairs = append(s.pairs, pairLinks(s.links, peer)...)
	}
	for _, p := range s.pairs {
		if old := findPair(previous, p.local, p.peer, p.remote.Interface); old != nil {
			p.heardAt, p.probedAt, p.twoWayAt, p.twoWaySince = old.heardAt, old.probedAt, old.twoWayAt, old.twoWaySince
			// A path also survives a new address, so that the peer does not appear to be unreachable while it moves.
			if p.movedAt = old.movedAt; p.remote != old.remote || p.routed != old.routed {
				p.movedAt = s.opts.Clock()
			}
			p.adopted = p.adopted || old.adopted && (old.routed || old.heardAt != never)
		} else if i := slices.Index(s.remembered, p.addresses()); i >= 0 {
			p.adopted = true
			s.remembered = slices.Delete(s.remembered, i, i+1)
		}
	}
	s.publishPathsLocked()
}

// publishPathsLocked derives the destinations and paths from the pairs, and calls OnDestinations and OnPaths if they
// have changed. The caller must hold s.mu.
func (s *Service) publishPathsLocked() {
	var destinations []Destination
	var paths []heartbeat.Path
	for _, l := range s.links {
		for i, p := range s.pairs {
			// A later pair on the same NIC has been adopted only because this one had failed.
			replaces := func(q *linkPair) bool { return q.adopted && q.path() == p.path() }
			if p.local == l && p.adopted && !(p.routed && slices.ContainsFunc(s.pairs[i+1:], replaces)) {
				destinations = append(destinations, Destination{Path: p.path(), Far: p.remote, Routed: p.routed})
				paths = append(paths, p.path())
			}
		}
	}
	if slices.Equal(destinations, s.destinations) {
		return
	}
	s.destinations = destinations
	if s.opts.OnDestinations != nil {
		s.opts.OnDestinations(slices.Clone(destinations))
	}
	slices.SortFunc(paths, heartbeat.Path.Compare)
	if paths = slices.Compact(paths); !slices.Equal(paths, s.paths) {
		if s.paths = paths; s.opts.OnPaths != nil {
			s.opts.OnPaths(slices.Clone(paths))
		}
	}
}

// findPair returns the pair between l and the named interface of a peer, or nil.
func findPair(pairs []*linkPair, l *link, peer ids.Node, iface string) *linkPair {
	for _, p := range pairs {
		if p.local == l && p.peer == peer && p.remote.Interface == iface {
			return p
		}
	}
	return nil
}
