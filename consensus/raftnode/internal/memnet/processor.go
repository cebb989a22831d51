package memnet

import (
	"net/netip"
	"time"
)

const (
	// timeSlice is how long one connection uses a processor before the next one does. It matches RR_TIMESLICE in Linux.
	timeSlice = 100 * time.Millisecond
	// readsPerHandshake is the ratio of the cost of a handshake to that of a read.
	readsPerHandshake = 100
)

// processor models the single processor of a slow machine, for which its connections compete. The
// first reply on a connection stands for the TLS handshake. Acknowledgments cost nothing, because the kernel sends them.
type processor struct {
	handshakeCost time.Duration
	running       chan struct{}
}

// AddProcessor makes the given addresses share a processor.
func (n *Network) AddProcessor(handshakeCost time.Duration, addrs ...netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := processor{handshakeCost: handshakeCost, running: make(chan struct{}, 1)}
	for _, a := range addrs {
		n.processors[a] = p
	}
}

// Handshakes returns the number of accepted connections on which the server has replied.
func (n *Network) Handshakes() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.handshakes
}

// chargeRead blocks for as long as the machine needs to process the data that it has just read.
func (c *conn) chargeRead() {
	c.network.mu.Lock()
	p := c.network.processors[c.local.Addr()]
	c.hasRead = true
	c.network.mu.Unlock()
	p.run(p.handshakeCost / readsPerHandshake)
}

// chargeHandshake blocks for as long as a handshake takes if this end is about to reply for the first time.
func (c *conn) chargeHandshake() {
	c.network.mu.Lock()
	p, first := c.network.processors[c.local.Addr()], c.hasRead && !c.hasReplied
	c.hasReplied = c.hasRead
	if first && c.network.listeners[c.local] != nil {
		c.network.handshakes++
	}
	c.network.mu.Unlock()
	if first {
		p.run(p.handshakeCost)
	}
}

func (p processor) run(cost time.Duration) {
	for ; cost > 0; cost -= timeSlice {
		p.running <- struct{}{}
		time.Sleep(min(cost, timeSlice))
		<-p.running
	}
}
