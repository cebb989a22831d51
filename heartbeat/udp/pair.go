package udp

import (
	"net/netip"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// LocalSubnet is a local link's interface together with its subnet.
type LocalSubnet struct {
	Interface string
	Subnet    netip.Prefix // connected subnet of the link's address
}

// linkPair is a local NIC together with a peer's link in the same subnet.
type linkPair struct {
	peer   ids.Node
	local  string
	remote Link // the peer's end
}

// Destination is a path together with the peer's end of it.
type Destination struct {
	heartbeat.Path
	Far Link // the peer's NIC and address
}

// Destinations returns all current destinations, in the order of Options.Links. If a peer has two NICs in the
// same subnet, one path has two destinations.
func (s *Service) Destinations() []Destination {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []Destination
	for _, p := range pairLinks(s.localSubnetsLocked(), s.peers) {
		out = append(out, Destination{heartbeat.Path{Peer: p.peer, Interface: p.local}, p.remote})
	}
	return out
}

// PathsBetween returns the paths between the local links and the peers. A NIC has a path to a peer if the peer has an
// address in the NIC's connected subnet. The result is sorted by peer and interface, and has no duplicates.
func PathsBetween(locals []LocalSubnet, peers []Peer) []heartbeat.Path {
	var out []heartbeat.Path
	for _, p := range pairLinks(locals, peers) {
		out = append(out, heartbeat.Path{Peer: p.peer, Interface: p.local})
	}
	slices.SortFunc(out, heartbeat.Path.Compare)
	return slices.Compact(out)
}

// pairLinks returns every combination of a local NIC and a peer's link in the same subnet. If nodes have two
// NICs in one subnet, all combinations exchange packets. Each packet names both NICs, and counts for the path
// of the NIC that receives it.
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
