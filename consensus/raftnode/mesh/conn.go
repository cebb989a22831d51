package mesh

import (
	"errors"
	"io"
	"net"
	"sync"

	"github.com/picket-ha/picket/consensus/ids"
)

// Conn is an authenticated mesh connection. It hides the underlying *tls.Conn, because net/http would otherwise
// treat it as a browser's connection and offer only HTTP/1.1.
type Conn struct {
	net.Conn
	alpn      string
	raw       socket
	mesh      *Mesh
	peer      ids.Node // "" on a join connection
	keyHash   string   // pki.KeyHash of the peer's certificate
	link      string
	closeOnce sync.Once
	// leavePending removes an inbound connection from its pendingSet. It is nil for an outbound connection.
	leavePending func()
}

// Peer returns the node that the handshake authenticated. It returns "" for a join connection, whose client
// presents no certificate.
func (c *Conn) Peer() ids.Node { return c.peer }

// Link returns the name of the local link that carries the connection.
func (c *Conn) Link() string { return c.link }

// Read reads from the peer. If the kernel timed out the connection because the peer did not acknowledge data,
// the link is tried last until a check clears it.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		c.mesh.recordPeerClose(c.peer)
	} else if err != nil {
		c.mesh.demoteLinkOnTimeout(c.peer, c.link, err)
	}
	return n, err
}

// Write writes to the peer. It handles a kernel timeout in the same way as Read.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		c.mesh.demoteLinkOnTimeout(c.peer, c.link, err)
	}
	return n, err
}

// Close closes the socket immediately. It sends no TLS close alert, because that can block for seconds on a
// dead link. The alert is not needed, since both protocols on top know the length of each message.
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

// abort resets the connection and discards unsent data, so that readers and writers on both sides fail
// immediately.
func (c *Conn) abort() {
	_ = c.raw.SetLinger(0) // This fails only if the socket is already closed.
	_ = c.Close()
}

// protocolListener is the net.Listener for one ALPN protocol.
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

// Close stops accepting connections for this protocol. Connections that Accept has already returned stay open.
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

// Addr returns the address of the first link, although the mesh listens on every link.
func (s *protocolListener) Addr() net.Addr { return s.addr }
