package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
)

// peerScope identifies a set of unicast peers in which each machine has only one address: those of one instance, or
// those on one network.
type peerScope struct {
	is4      bool
	instance *instance
	nic      string
	network  netip.Prefix
}

// peerScopes returns the scopes that contain the peer p of an instance. The file does not give the prefix length of
// a peer, so the source address identifies its network, or else the customary prefix length does.
func (n *node) peerScopes(i *instance, p netip.Addr) [2]peerScope {
	network := netip.PrefixFrom(p, 64)
	switch {
	case i.src.IsValid():
		network = netip.PrefixFrom(i.src, i.src.BitLen())
	case p.Is4():
		network = netip.PrefixFrom(p, 24)
	}
	return [2]peerScope{{is4: p.Is4(), instance: i}, {is4: p.Is4(), nic: cmp.Or(i.nic, n.nic), network: network.Masked()}}
}

// inferPeers returns one address for each other node, and the remaining unicast peers. A machine has a different
// address in each VLAN and address family, so the largest scope determines the nodes. The search ends as soon as
// there are more than maxPeers.
func (n *node) inferPeers() (peers []netip.Addr, others []string) {
	known := map[netip.Addr]bool{}
	for _, i := range n.instances {
		known[i.src] = true // A list that all nodes share includes the node itself.
	}
	byScope := map[peerScope][]netip.Addr{}
	for _, i := range n.instances {
		for _, p := range i.peers {
			for _, s := range n.peerScopes(i, p) {
				if known[p] || slices.Contains(byScope[s], p) {
					continue
				}
				if byScope[s] = append(byScope[s], p); len(byScope[s]) > len(peers) {
					peers = byScope[s]
				}
			}
			if len(peers) > maxPeers {
				return peers, nil
			}
		}
	}
	for _, p := range peers {
		known[p] = true
	}
	for _, i := range n.instances {
		for _, p := range i.peers {
			if !known[p] {
				others, known[p] = append(others, p.String()), true
			}
		}
	}
	return peers, others
}
