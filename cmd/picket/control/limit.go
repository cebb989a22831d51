package control

import (
	"context"
	"net"
	"sync"
)

// Limit makes a listener that keeps at most n connections: one more closes the oldest.
func Limit(ln net.Listener, n int) net.Listener {
	return LimitClients(ln, n, n, func(net.Conn) struct{} { return struct{}{} })
}

// LimitClients makes a listener that keeps at most perClient connections of one client, and total of all. It accepts
// every connection at once, so that nobody waits in the kernel's backlog behind clients that say nothing. One too many
// closes the oldest of that client, or of the client who has most.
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

type limitedListener[K comparable] struct {
	net.Listener
	perClient, total int
	clientOf         func(net.Conn) K
	isExempt         func(K) bool // clients that do not count for total

	mu    sync.Mutex
	conns map[K][]*limitedConn[K] // the oldest first
}

type limitedConn[K comparable] struct {
	net.Conn
	listener *limitedListener[K]
	client   K
	busy     bool // its request has arrived whole and is not answered yet; guarded by listener.mu
	once     sync.Once
}

// Accept waits for a connection, and closes another one where there are too many.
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

// chooseVictim is the connection of a client that is closed with the least harm: the oldest that has not sent a whole
// request, or else the oldest. It is never the newest one, unless the client has no other.
func (l *limitedListener[K]) chooseVictim(client K, newest *limitedConn[K]) *limitedConn[K] {
	list := l.conns[client]
	for _, c := range list {
		if !c.busy && c != newest {
			return c
		}
	}
	return list[0]
}

// busiestClient is the client with the most connections, and how many there are in all, both without the exempt ones.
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

// Close closes the connection and gives its place back, once.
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

// limitUsers is LimitClients by unix user. Root has room of his own.
func limitUsers(ln net.Listener, peerOf func(net.Conn) Peer) net.Listener {
	l := LimitClients(ln, MaxConns, MaxOthers, peerOf).(*limitedListener[Peer])
	l.isExempt = Peer.MayChange
	return l
}

type connKey struct{}

// Favour has a connection of LimitClients closed after the others of its client: it has proven who it is.
func Favour(c net.Conn) {
	if c, ok := c.(interface{ setBusy(bool) }); ok {
		c.setBusy(true)
	}
}

func (c *limitedConn[K]) setBusy(busy bool) {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.busy = busy
}

// setBusy notes that the request of a context has arrived whole (true) or was answered (false).
func setBusy(ctx context.Context, busy bool) {
	if c, ok := ctx.Value(connKey{}).(*limitedConn[Peer]); ok {
		c.setBusy(busy)
	}
}

// userQuota counts what each user has under way.
type userQuota struct {
	max    int
	mu     sync.Mutex
	active map[Peer]int
}

// tryAcquire counts one more, or reports that the user has too many. It never waits.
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
