package raftnode

import (
	"context"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
)

// linkSeparator separates a node's name from a link's name in the addresses that the transport passes to its
// stream layer. Raft itself sees only node names.
const linkSeparator = "%"

// streamLayer implements raft.StreamLayer on top of the mesh.
type streamLayer struct {
	net.Listener
	mesh *mesh.Mesh
	name ids.Node

	ctx    context.Context // ends when the layer is closed
	cancel context.CancelFunc

	mu     sync.Mutex
	closed bool
	conns  map[*trackedConn]struct{}
}

var _ raft.StreamLayer = (*streamLayer)(nil)

// trackedConn is a connection that its streamLayer can close. Raft itself leaves inbound connections open at
// shutdown.
type trackedConn struct {
	net.Conn
	layer *streamLayer
}

func (s *trackedConn) Close() error {
	s.layer.mu.Lock()
	delete(s.layer.conns, s)
	s.layer.mu.Unlock()
	return s.Conn.Close()
}

func newStreamLayer(m *mesh.Mesh, name ids.Node) (*streamLayer, error) {
	ln, err := m.ListenerFor(mesh.ALPNRaft)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	return &streamLayer{Listener: ln, ctx: ctx, cancel: cancel, mesh: m, name: name, conns: map[*trackedConn]struct{}{}}, nil
}

func (l *streamLayer) track(c net.Conn) (net.Conn, error) {
	s := &trackedConn{Conn: c, layer: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		c.Close()
		return nil, net.ErrClosed
	}
	l.conns[s] = struct{}{}
	return s, nil
}

// Accept returns the next Raft connection from a peer.
func (l *streamLayer) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.track(c)
}

// Dial connects to a node. The address is the node's name, optionally followed by linkSeparator and the link to
// use. Only the mesh's time limits apply, because Raft's would abandon every handshake of a busy machine.
func (l *streamLayer) Dial(address raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	name, link, pinned := strings.Cut(string(address), linkSeparator)
	var c net.Conn
	var err error
	if pinned {
		c, err = l.mesh.DialLink(l.ctx, ids.Node(name), link, mesh.ALPNRaft)
	} else {
		c, err = l.mesh.Dial(l.ctx, ids.Node(name), mesh.ALPNRaft)
	}
	if err != nil {
		return nil, err
	}
	return l.track(c)
}

// Addr returns this node's name, because server addresses are node names.
func (l *streamLayer) Addr() net.Addr { return nameAddr(l.name) }

// Close stops accepting connections and closes all Raft connections.
func (l *streamLayer) Close() error {
	l.cancel()
	l.mu.Lock()
	l.closed = true
	all := make([]*trackedConn, 0, len(l.conns))
	for c := range l.conns {
		all = append(all, c)
	}
	l.mu.Unlock()
	err := l.Listener.Close()
	for _, c := range all {
		_ = c.Close()
	}
	return err
}

// nameAddr is a node name used as a net.Addr.
type nameAddr string

func (nameAddr) Network() string  { return "picket" }
func (a nameAddr) String() string { return string(a) }
