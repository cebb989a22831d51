package server

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
)

// LimitConnections returns a listener that keeps at most n connections open. When another connection arrives, it closes
// the oldest.
func LimitConnections(ln net.Listener, n int) net.Listener {
	return LimitClients(ln, n, n, func(net.Conn) struct{} { return struct{}{} })
}

// LimitClients returns a listener that keeps at most perClient connections open for each client, and at most
// total for all clients together. The function clientOf identifies the client of a connection.
//
// The listener accepts every connection immediately, so that no client waits in the kernel's backlog behind
// idle ones. If a new connection exceeds perClient, the listener closes the oldest connection of the same
// client. If it exceeds total, the listener closes the oldest connection of the client that has the most. See
// also [MarkAuthenticated].
func LimitClients[K comparable](ln net.Listener, perClient, total int, clientOf func(net.Conn) K) net.Listener {
	return &limitedListener[K]{
		Listener:  ln,
		perClient: perClient,
		total:     total,
		clientOf:  clientOf,
		isExempt:  func(K) bool { return false },
		conns:     map[K][]*limitedConn[K]{},
	}
}

// limitedListener is the listener that LimitClients returns. K identifies a client.
type limitedListener[K comparable] struct {
	net.Listener
	perClient, total int
	clientOf         func(net.Conn) K
	isExempt         func(K) bool // reports whether a client's connections are excluded from total

	mu    sync.Mutex
	conns map[K][]*limitedConn[K] // open connections by client, oldest first
}

// limitedConn is a connection that counts against the limits of its listener until it is closed.
type limitedConn[K comparable] struct {
	net.Conn
	listener *limitedListener[K]
	client   K
	// busy is true if the connection should be closed last, because it has sent a complete request that is
	// still being served or because Favour was called. It is guarded by listener.mu.
	busy bool
	once sync.Once
}

// SyscallConn gives access to the socket, which a write under a kernel deadline needs.
func (c *limitedConn[K]) SyscallConn() (syscall.RawConn, error) {
	socket, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return socket.SyscallConn()
}

// Accept waits for a connection. If the new connection exceeds a limit, Accept closes another one.
func (l *limitedListener[K]) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &limitedConn[K]{Conn: raw, listener: l, client: l.clientOf(raw)}
	l.mu.Lock()
	l.conns[c.client] = append(l.conns[c.client], c)
	var victim *limitedConn[K]
	if len(l.conns[c.client]) > l.perClient {
		victim = l.chooseVictim(c.client, c)
	} else if client, sum := l.busiestClient(); sum > l.total {
		victim = l.chooseVictim(client, c)
	}
	l.mu.Unlock()
	if victim != nil {
		victim.Close()
	}
	return c, nil
}

// chooseVictim returns the connection of a client whose closing does the least harm: the oldest that is not
// busy, or else the oldest. It returns newest only if the client has no other connection. The caller must hold
// l.mu.
func (l *limitedListener[K]) chooseVictim(client K, newest *limitedConn[K]) *limitedConn[K] {
	list := l.conns[client]
	for _, c := range list {
		if !c.busy && c != newest {
			return c
		}
	}
	return list[0]
}

// busiestClient returns the client with the most connections, and the total number of connections. Both ignore
// exempt clients. The caller must hold l.mu.
func (l *limitedListener[K]) busiestClient() (client K, sum int) {
	most := 0
	for k, list := range l.conns {
		if l.isExempt(k) {
			continue
		}
		if sum += len(list); len(list) > most {
			client, most = k, len(list)
		}
	}
	return client, sum
}

// Close closes the connection. The first call also removes it from the listener's count.
func (c *limitedConn[K]) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() {
		l := c.listener
		l.mu.Lock()
		defer l.mu.Unlock()
		list := l.conns[c.client]
		for i, x := range list {
			if x == c {
				list = append(list[:i:i], list[i+1:]...)
				break
			}
		}
		if l.conns[c.client] = list; len(list) == 0 {
			delete(l.conns, c.client)
		}
	})
	return err
}

// limitConnectionsPerUser limits the connections of each Unix user. Root's connections do not count toward the total, so
// other users cannot displace them.
func limitConnectionsPerUser(ln net.Listener, peerOf func(net.Conn) Peer) net.Listener {
	l := LimitClients(ln, MaxConns, MaxOthers, peerOf).(*limitedListener[Peer])
	l.isExempt = Peer.MayRunAllOperations
	return l
}

// connKey is the context key for the connection on which a request arrived.
type connKey struct{}

// MarkAuthenticated marks a connection from a [LimitClients] listener so that the listener closes the client's unmarked
// connections first. Call it once the peer has authenticated. It has no effect on other connections.
func MarkAuthenticated(c net.Conn) {
	if c, ok := c.(interface{ setBusy(bool) }); ok {
		c.setBusy(true)
	}
}

func (c *limitedConn[K]) setBusy(busy bool) {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.busy = busy
}

// setBusy marks the connection of the request with the given context as busy once the request has been read
// completely, and as idle once it has been served.
func setBusy(ctx context.Context, busy bool) {
	if c, ok := ctx.Value(connKey{}).(*limitedConn[Peer]); ok {
		c.setBusy(busy)
	}
}

// userQuota limits the number of requests that each user has in progress.
type userQuota struct {
	max    int
	mu     sync.Mutex
	active map[Peer]int
}

// tryAcquire counts a new request of p, or returns false if p has reached the limit. It never blocks.
func (q *userQuota) tryAcquire(p Peer) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.active[p] >= q.max {
		return false
	}
	q.active[p]++
	return true
}

func (q *userQuota) release(p Peer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.active[p]--; q.active[p] == 0 {
		delete(q.active, p)
	}
}
