package raftnode

import ()

// Bootstrapped reports whether the store belongs to a cluster, either because it was bootstrapped or because
// the node has joined one.
func (n *Node) Bootstrapped() bool {
	servers, _, err := n.Servers()
	return err == nil && len(servers) > 0
}
