// Package memnet is an in-memory TCP network for tests that run in a testing/synctest bubble, where a goroutine that
// is blocked on a real socket would stop the clock.
//
// It models the parts of Linux TCP that the mesh depends on: refused and unanswered connects, resets, deadlines,
// retransmission, the user timeout, keepalive, and the count of unacknowledged segments. Buffers are unbounded, so a
// write never blocks.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"
)

const (
	// Latency is the one-way delay. It is not zero, so that a loop of requests advances the bubble's clock.
	Latency = 100 * time.Microsecond
	// retransmitDelay and connectRetryDelay match TCP_RTO_MIN and TCP_TIMEOUT_INIT in Linux.
	retransmitDelay   = 200 * time.Millisecond
	connectRetryDelay = time.Second
)

// Network is an in-memory network in which every address can reach every other. It must be used within a single
// synctest bubble.
type Network struct {
	mu        sync.Mutex // also guards every listener and connection
	listeners map[netip.AddrPort]*listener
	conns     map[*conn]struct{}
	cutAt     map[netip.Addr]time.Time
	dials     int

	processors map[netip.Addr]processor
	handshakes int
}

// New returns an empty network.
func New() *Network {
	return &Network{listeners: map[netip.AddrPort]*listener{}, conns: map[*conn]struct{}{}, cutAt: map[netip.Addr]time.Time{},
		processors: map[netip.Addr]processor{}}
}

// Cut silently drops every packet from or to addr until Restore is called.
func (n *Network) Cut(addr netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at := time.Now()
	n.cutAt[addr] = at
	for c := range n.conns {
		if c.userTimeout == 0 || c.local.Addr() != addr && c.remote.Addr() != addr {
			continue
		}
		// Keepalive ends an idle connection after the idle time and one unanswered probe.
		n.afterFuncWithLock(2*c.userTimeout, func() {
			if n.cutAt[addr].Equal(at) {
				c.abort(syscall.ETIMEDOUT)
			}
		})
	}
}

// Restore ends all cuts. Dropped data arrives with its next retransmission.
func (n *Network) Restore() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cutAt)
}

// isCut reports whether packets between two addresses are dropped. The caller must hold n.mu.
func (n *Network) isCut(a, b netip.Addr) bool { return !n.cutAt[a].IsZero() || !n.cutAt[b].IsZero() }

// afterFuncWithLock calls f with n.mu held once d has passed.
func (n *Network) afterFuncWithLock(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		f()
	})
}

// Listen accepts connections at an address. As in the kernel, a connect succeeds before Accept is called.
func (n *Network) Listen(addr netip.AddrPort) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[addr] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: net.TCPAddrFromAddrPort(addr), Err: syscall.EADDRINUSE}
	}
	l := &listener{network: n, addr: addr, changed: sync.NewCond(&n.mu)}
	n.listeners[addr] = l
	return l, nil
}

// Dial connects from a local address to a listener. If the path is cut, it retries until ctx ends.
func (n *Network) Dial(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	for pause := 2 * Latency; ; pause = connectRetryDelay {
		var err error
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(pause):
			var c *conn
			if c, err = n.connect(from, to); c != nil {
				return c, nil
			}
		}
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
		}
	}
}

// connect makes one attempt to connect. It returns nil, nil if the attempt was dropped.
func (n *Network) connect(from netip.Addr, to netip.AddrPort) (*conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isCut(from, to.Addr()) {
		return nil, nil
	}
	l := n.listeners[to]
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	n.dials++
	local := netip.AddrPortFrom(from, uint16(32768+n.dials%32768))
	client, server := n.newConn(local, to), n.newConn(to, local)
	client.peer, server.peer = server, client
	l.backlog = append(l.backlog, server)
	l.changed.Broadcast()
	return client, nil
}

// listener implements net.Listener. Network.mu guards its fields.
type listener struct {
	network *Network
	addr    netip.AddrPort
	changed *sync.Cond
	backlog []*conn
	closed  bool
}

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, net.ErrClosed
		}
		l.changed.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.closed = true
	delete(l.network.listeners, l.addr)
	for _, c := range l.backlog {
		c.abort(net.ErrClosed)
	}
	l.backlog = nil
	l.changed.Broadcast()
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }
