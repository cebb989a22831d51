package udp

import (
	"slices"

	"github.com/picket-ha/picket/heartbeat"
)

// Paths returns the current paths, sorted by peer and interface.
func (s *Service) Paths() []heartbeat.Path {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.paths)
}

// PathsBetween returns the paths between the local links and the peers that do not cross a router. A NIC has such a path
// to a peer if the peer has an address in the NIC's connected subnet. The result is sorted by peer and interface, and has
// no duplicates.
func PathsBetween(locals []LocalSubnet, peers []Peer) []heartbeat.Path {
	var out []heartbeat.Path
	for _, l := range locals {
		for _, p := range peers {
			if slices.ContainsFunc(p.Links, func(k Link) bool { return l.Subnet.Contains(k.Addr) }) {
				out = append(out, heartbeat.Path{Peer: p.Name, Interface: l.Interface})
			}
		}
	}
	slices.SortFunc(out, heartbeat.Path.Compare)
	return slices.Compact(out)
}
