package mesh

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// pendingSet bounds the inbound connections that have neither proven a node nor sent a whole join request. A newcomer is
// never turned away, or those who say nothing would keep everybody out: another connection makes room for it.
type pendingSet struct {
	capacity int
	mu       sync.Mutex
	conns    []*pendingConn // the oldest first
}

// pendingConn is one connection in a lobby.
type pendingConn struct {
	from netip.AddrPort
	// close closes the connection, whatever it waits for.
	close func()
}

// add adds a guest. Where that is one too many, it takes out and returns the oldest of the address that has most.
func (l *pendingSet) add(conn *pendingConn) (evicted *pendingConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns = append(l.conns, conn); len(l.conns) <= l.capacity {
		return nil
	}
	count := map[netip.Addr]int{}
	for _, x := range l.conns {
		count[x.from.Addr()]++
	}
	victim := 0
	for i, x := range l.conns {
		if count[x.from.Addr()] > count[l.conns[victim].from.Addr()] {
			victim = i
		}
	}
	evicted = l.conns[victim]
	l.conns = slices.Delete(l.conns, victim, victim+1)
	return evicted
}

// remove takes a guest out, and reports whether it was still there.
func (l *pendingSet) remove(conn *pendingConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.conns, conn)
	if i >= 0 {
		l.conns = slices.Delete(l.conns, i, i+1)
	}
	return i >= 0
}

// maxStrangerHandshakes is how many handshakes of strangers are computed at once.
const maxStrangerHandshakes = 16

// throttledConn is a connection whose handshake takes turns with others at the processors. It has a turn from the arrival
// of bytes until it waits for more, so one that says nothing has none.
type throttledConn struct {
	net.Conn
	ctx     context.Context
	slots   chan struct{} // nil once the handshake is over
	hasSlot bool
}

// Read waits for bytes, and then for a turn.
func (c *throttledConn) Read(b []byte) (int, error) {
	c.releaseSlot()
	n, err := c.Conn.Read(b)
	if err != nil || c.slots == nil {
		return n, err
	}
	select {
	case c.slots <- struct{}{}:
		c.hasSlot = true
		return n, nil
	case <-c.ctx.Done():
		return 0, c.ctx.Err()
	}
}

func (c *throttledConn) releaseSlot() {
	if c.hasSlot {
		<-c.slots
		c.hasSlot = false
	}
}

// stopThrottling ends the taking of turns.
func (c *throttledConn) stopThrottling() {
	c.releaseSlot()
	c.slots = nil
}
