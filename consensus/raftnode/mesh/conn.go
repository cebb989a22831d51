package mesh

import (
	"net"
	"sync"

	"github.com/picket-ha/picket/consensus/ids"
)

// Conn is one authenticated connection of the mesh. It does not show its TLS: net/http would take it for a
// web browser's, and offer it HTTP/1.1 alone.
type Conn struct {
	net.Conn
	alpn      string
	raw       socket
	mesh      *Mesh
	peer      ids.Node // "" on a join connection
	keyHash   string   // hash of the key that the peer has shown
	link      string
	closeOnce sync.Once
	// leavePending gives back the place of an inbound connection; nil for one that was dialled.
	leavePending func()
}

// Peer is the node that the handshake proved; "" where a joining node shows no certificate.
func (c *Conn) Peer() ids.Node { return c.peer }

// Link is the name of the local link that the connection runs over.
func (c *Conn) Link() string { return c.link }

// Read reads what the peer sent. Where the wire swallowed what was sent before, the link is tried last
// from then on.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		c.mesh.recordTimeout(c.peer, c.link, err)
	}
	return n, err
}

// Write sends to the peer; see Read.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		c.mesh.recordTimeout(c.peer, c.link, err)
	}
	return n, err
}

// Close closes the socket at once. No TLS close alert is sent: sending it may block for seconds on a
// dead link, and both protocols on top know the length of what they read.
func (c *Conn) Close() error {
	var err error = net.ErrClosed
	c.closeOnce.Do(func() {
		c.mesh.unregister(c)
		if c.leavePending != nil {
			c.leavePending()
		}
		err = c.raw.Close()
	})
	return err
}

// abort closes the socket and throws away what it has not sent, so that readers and writers on both
// sides fail now.
func (c *Conn) abort() {
	_ = c.raw.SetLinger(0) // fails only on a socket that is closed already
	_ = c.Close()
}

// PeerOf returns the peer and the local link of a connection that this package made.
func PeerOf(c net.Conn) (peer ids.Node, link string, ok bool) {
	mc, ok := c.(*Conn)
	if !ok {
		return "", "", false
	}
	return mc.peer, mc.link, true
}

// protocolListener is the listener of one protocol.
type protocolListener struct {
	alpn       string
	addr       net.Addr
	queue      chan net.Conn
	done       chan struct{}
	closeOnce  sync.Once
	unregister func(*protocolListener)
}

var _ net.Listener = (*protocolListener)(nil)

// Accept returns the next authenticated connection, or net.ErrClosed.
func (s *protocolListener) Accept() (net.Conn, error) {
	select {
	case c := <-s.queue:
		return c, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Close stops accepting this protocol; connections that were accepted live on.
func (s *protocolListener) Close() error {
	s.closeOnce.Do(func() {
		close(s.done)
		s.unregister(s)
		for {
			select {
			case c := <-s.queue:
				_ = c.Close()
			default:
				return
			}
		}
	})
	return nil
}

// Addr is the first link's address; a mesh listens on several.
func (s *protocolListener) Addr() net.Addr { return s.addr }
