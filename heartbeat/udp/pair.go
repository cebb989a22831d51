package udp

import (
	"net/netip"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// LocalSubnet is a local link whose subnet is known.
type LocalSubnet struct {
	Interface string
	Subnet    netip.Prefix // the connected subnet of the link's address
}

// linkPair is one destination: a local NIC and a peer's address in its subnet.
type linkPair struct {
	peer   ids.Node
	local  string
	remote Link // the peer's
}

// Destination is one destination: a path and the peer's end of it.
type Destination struct {
	heartbeat.Path
	Far Link // the peer's NIC and address
}

// Destinations returns every destination that exists now, in the order of the links. Two NICs in one subnet are
// the ends of two destinations of one path.
func (s *Service) Destinations() []Destination {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []Destination
	for _, p := range pairLinks(s.localSubnetsLocked(), s.peers) {
		out = append(out, Destination{heartbeat.Path{Peer: p.peer, Interface: p.local}, p.remote})
	}
	return out
}

// Pair returns the paths between local links and peers: a NIC has a path to a peer if the peer
// has an address in the NIC's connected subnet. Sorted by peer and interface, without duplicates.
func Pair(locals []LocalSubnet, peers []Peer) []heartbeat.Path {
	var out []heartbeat.Path
	for _, p := range pairLinks(locals, peers) {
		out = append(out, heartbeat.Path{Peer: p.peer, Interface: p.local})
	}
	slices.SortFunc(out, heartbeat.Path.Compare)
	return slices.Compact(out)
}

// pairLinks lists every destination. Two NICs in one subnet see each other crosswise; each such
// packet names both NICs, and they count for the path of the receiving one.
func pairLinks(locals []LocalSubnet, peers []Peer) []linkPair {
	var out []linkPair
	for _, l := range locals {
		if !l.Subnet.IsValid() {
			continue
		}
		for _, p := range peers {
			for _, k := range p.Links {
				if l.Subnet.Contains(k.Addr) {
					out = append(out, linkPair{peer: p.Name, local: l.Interface, remote: k})
				}
			}
		}
	}
	return out
}
