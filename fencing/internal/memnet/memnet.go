// Package memnet provides an in-memory network for tests of fence devices.
//
// A goroutine that waits on one of its connections is durably blocked in the sense of [testing/synctest], so a
// device and its simulated server can run in virtual time. Unlike with [net.Pipe], writes never block.
package memnet

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
)

// dialTime is how long Dial takes. It gives a login a nonzero duration in virtual time.
const dialTime = time.Millisecond

// A Network connects the sockets that its methods create. The zero value is ready to use.
type Network struct {
	mu       sync.Mutex
	lastPort uint16
	sockets  map[string]*socket
}

// A message is a datagram, a chunk of a stream, or a connection that is waiting to be accepted.
type message struct {
	data []byte
	from *socket
}

// A socket is a listener, a datagram socket or one end of a stream.
type socket struct {
	network *Network
	addr    net.Addr
	peer    *socket // nil unless the socket is connected
	stream  bool

	mu          sync.Mutex
	changed     *sync.Cond
	queue       []message
	closed, eof bool
	deadline    time.Time
}

// newSocket returns a socket that is bound to a new port on 127.0.0.1.
func (n *Network) newSocket(stream bool) *socket {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sockets == nil {
		n.sockets, n.lastPort = map[string]*socket{}, 1024
	}
	n.lastPort++
	addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), n.lastPort)
	s := &socket{network: n, addr: net.UDPAddrFromAddrPort(addr), stream: stream}
	if stream {
		s.addr = net.TCPAddrFromAddrPort(addr)
	}
	s.changed = sync.NewCond(&s.mu)
	n.sockets[addr.String()] = s
	return s
}

func (n *Network) lookup(addr string) *socket {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sockets[addr]
}

// Listen returns a listener for stream connections.
func (n *Network) Listen() net.Listener { return n.newSocket(true) }

// ListenPacket returns a datagram socket.
func (n *Network) ListenPacket() net.PacketConn { return n.newSocket(false) }

// Dial connects to the socket at addr. The type of that socket, not the network argument, determines whether
// the result is a stream or a datagram connection. Dial fails with ECONNREFUSED if there is no such socket.
func (n *Network) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if !bounded.Sleep(ctx, dialTime) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
	}
	if to := n.lookup(addr); to != nil {
		client := n.newSocket(to.stream)
		if client.peer = to; !to.stream {
			return client, nil
		}
		server := n.newSocket(true)
		client.peer, server.peer = server, client
		if to.deliver(message{from: server}) {
			return client, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
}

// update calls f with the socket locked, and then wakes the socket's readers.
func (s *socket) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Broadcast()
}

// deliver queues m and returns true, or returns false if the socket is closed.
func (s *socket) deliver(m message) (ok bool) {
	s.update(func() {
		if ok = !s.closed; ok {
			s.queue = append(s.queue, m)
		}
	})
	return ok
}

// receive waits for a message and copies its data to p. On a stream, data that does not fit stays in the queue.
func (s *socket) receive(p []byte) (n int, from *socket, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.closed:
			return 0, nil, net.ErrClosed
		case !s.deadline.IsZero() && !time.Now().Before(s.deadline):
			return 0, nil, &net.OpError{Op: "read", Net: s.addr.Network(), Err: os.ErrDeadlineExceeded}
		case len(s.queue) > 0:
			m := &s.queue[0]
			n = copy(p, m.data)
			if m.data = m.data[n:]; len(m.data) == 0 || !s.stream {
				s.queue = s.queue[1:]
			}
			return n, m.from, nil
		case s.eof:
			return 0, nil, io.EOF
		case s.deadline.IsZero():
			s.changed.Wait()
		default:
			wake := time.AfterFunc(time.Until(s.deadline), func() { s.update(func() {}) })
			s.changed.Wait()
			wake.Stop()
		}
	}
}

// send delivers a copy of p to the given socket. The data is silently dropped if that socket is nil or closed.
func (s *socket) send(p []byte, to *socket) (int, error) {
	s.mu.Lock()
	closed := s.closed
	s.mu.Unlock()
	if closed {
		return 0, net.ErrClosed
	}
	if to != nil && (len(p) > 0 || !s.stream) {
		to.deliver(message{data: bytes.Clone(p), from: s})
	}
	return len(p), nil
}

func (s *socket) Accept() (net.Conn, error) {
	_, c, err := s.receive(nil)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (s *socket) Read(p []byte) (int, error) {
	n, _, err := s.receive(p)
	return n, err
}

func (s *socket) ReadFrom(p []byte) (int, net.Addr, error) {
	n, from, err := s.receive(p)
	if err != nil {
		return 0, nil, err
	}
	return n, from.addr, nil
}

func (s *socket) Write(p []byte) (int, error) { return s.send(p, s.peer) }

func (s *socket) WriteTo(p []byte, to net.Addr) (int, error) {
	return s.send(p, s.network.lookup(to.String()))
}

func (s *socket) Close() error {
	s.update(func() { s.closed = true })
	if s.stream && s.peer != nil {
		s.peer.update(func() { s.peer.eof = true })
	}
	return nil
}

func (s *socket) Addr() net.Addr       { return s.addr }
func (s *socket) LocalAddr() net.Addr  { return s.addr }
func (s *socket) RemoteAddr() net.Addr { return s.peer.addr }

func (s *socket) SetDeadline(t time.Time) error    { return s.SetReadDeadline(t) }
func (s *socket) SetWriteDeadline(time.Time) error { return nil }

func (s *socket) SetReadDeadline(t time.Time) error {
	s.update(func() { s.deadline = t })
	return nil
}
