package mesh

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// pendingSet bounds the number of inbound connections that have neither authenticated nor sent a complete join
// request. When it is full, it evicts an existing connection instead of rejecting the new one, because idle
// connections could otherwise lock everyone out.
type pendingSet struct {
	capacity int
	mu       sync.Mutex
	conns    []*pendingConn // oldest first
}

// pendingConn is a connection in a pendingSet.
type pendingConn struct {
	from netip.AddrPort
	// close closes the connection and interrupts whatever it is waiting for.
	close func()
}

// add inserts conn. If that exceeds the capacity, it removes and returns the oldest connection of the source
// address that has the most connections.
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

// remove deletes conn and reports whether it was still in the set.
func (l *pendingSet) remove(conn *pendingConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.conns, conn)
	if i >= 0 {
		l.conns = slices.Delete(l.conns, i, i+1)
	}
	return i >= 0
}

// maxStrangerHandshakes is the number of handshakes from unknown addresses that may use the CPU concurrently.
const maxStrangerHandshakes = 16

// throttledConn limits how many handshakes use the CPU concurrently. It holds a slot from the arrival of data
// until the next Read, so an idle client holds none.
type throttledConn struct {
	net.Conn
	ctx     context.Context
	slots   chan struct{} // nil after the handshake
	hasSlot bool
}

// Read releases the slot, waits for data, and then waits for a slot.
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

// stopThrottling releases the slot and lets later reads proceed without one.
func (c *throttledConn) stopThrottling() {
	c.releaseSlot()
	c.slots = nil
}
