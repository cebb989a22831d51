package mesh

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// RoutedPath is a path whose two ends share no subnet.
type RoutedPath struct {
	Link string     // name of the local link
	Addr netip.Addr // the peer's address
}

// SetRoutedPaths replaces the routed paths on which heartbeats have been found to pass. The mesh uses them in addition to
// the paths within a subnet.
//
// While it knew no path to a peer, the mesh may have connected any link to any address. SetRoutedPaths closes a
// connection that has only one end in common with a path, because no heartbeats would reveal its failure.
func (m *Mesh) SetRoutedPaths(paths map[ids.Node][]RoutedPath) {
	m.mu.Lock()
	if maps.EqualFunc(m.routed, paths, slices.Equal) {
		m.mu.Unlock()
		return
	}
	m.routed = maps.Clone(paths)
	peers := m.peers
	maps.DeleteFunc(m.health, func(p path, _ *pathHealth) bool { return !slices.Contains(m.pathsLocked(p.peer), p) })
	m.mu.Unlock()
	m.abortConns(func(c *Conn) bool {
		used, list := RoutedPath{c.link, addrOf(c.raw.RemoteAddr()).Addr()}, paths[c.peer]
		// NAT may have changed the source of an inbound connection, whose other end is then unknown.
		return slices.ContainsFunc(peers[c.peer], func(l PeerLink) bool { return l.Addr.Unmap() == used.Addr }) &&
			!slices.Contains(list, used) &&
			slices.ContainsFunc(list, func(p RoutedPath) bool { return p.Link == used.Link || p.Addr == used.Addr })
	})
}

// closeWindow is how long after a peer has closed a connection its refusals are attributed to the end of its daemon.
const closeWindow = 5 * time.Second

// recordPeerClose records that a peer has closed an authenticated connection in an orderly way.
func (m *Mesh) recordPeerClose(peer ids.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peers[peer] != nil {
		m.closedAt[peer] = time.Now()
	}
}

// isRefusalCredibleLocked reports whether a refusal that has just arrived on a path comes from the peer's kernel. A
// firewall on a routed path can send the same reset or ICMP error on behalf of a machine that is off. It does not close
// established connections in an orderly way, however, which the kernel does when the daemon exits. The caller must hold
// m.mu.
func (m *Mesh) isRefusalCredibleLocked(p path) bool {
	to := p.to.Addr()
	inSubnet := slices.ContainsFunc(m.links, func(l *localLink) bool { return l.Name == p.link && l.currentSubnet().Contains(to) })
	return inSubnet || to.IsLoopback() || m.dialResults[p].sawExit || time.Since(m.closedAt[p.peer]) < closeWindow
}
