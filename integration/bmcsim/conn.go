package bmcsim

import (
	"net"
	"sync"
	"time"
)

// Payload types of a login (IPMI 2.0 table 13-16): its first packet, and the BMC's last.
const (
	payloadOpenSession = 0x10
	payloadRAKP4       = 0x15
)

// faultConn stands between the socket and go-ipmi's server and plays the faults of the wire.
type faultConn struct {
	net.PacketConn
	b      *BMC
	closed chan struct{}
	once   sync.Once
}

func newFaultConn(pc net.PacketConn, b *BMC) *faultConn {
	return &faultConn{PacketConn: pc, b: b, closed: make(chan struct{})}
}

// payloadType is the type of an RMCP+ packet's payload, 0 for another packet.
func payloadType(p []byte) byte {
	if len(p) < 6 || p[3]&0x1f != 7 || p[4] != 6 {
		return 0
	}
	return p[5] & 0x3f
}

// ReadFrom returns the next packet that the BMC is alive to see. After Close it returns
// net.ErrClosed; other errors are slowed down, because the server retries them at once.
func (c *faultConn) ReadFrom(buf []byte) (int, net.Addr, error) {
	for {
		n, addr, err := c.PacketConn.ReadFrom(buf)
		if err != nil {
			select {
			case <-c.closed:
				return 0, nil, net.ErrClosed
			case <-time.After(10 * time.Millisecond):
				return 0, nil, err
			}
		}
		if c.b.Faults().Dead {
			continue
		}
		if payloadType(buf[:n]) == payloadOpenSession {
			if !c.b.admitLogin(addr, buf[:n]) {
				continue
			}
			c.b.evictOldestSession()
		}
		return n, addr, nil
	}
}

// WriteTo sends an answer, late or not at all when a fault says so. It claims success either way: a
// BMC does not know what the network loses.
func (c *faultConn) WriteTo(p []byte, addr net.Addr) (int, error) {
	c.b.mu.Lock()
	f := c.b.faults
	if f.DropResponses > 0 {
		c.b.faults.DropResponses--
	}
	c.b.mu.Unlock()
	if payloadType(p) == payloadRAKP4 && len(p) > 17 && p[17] == 0 { // its status code
		c.b.recordLoginSuccess(addr)
	}
	if f.Slow > 0 {
		t := time.NewTimer(f.Slow)
		defer t.Stop()
		select {
		case <-t.C:
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	if f.DropResponses > 0 || f.Dead || c.b.Faults().Dead {
		return len(p), nil
	}
	return c.PacketConn.WriteTo(p, addr)
}

// Close closes the socket once.
func (c *faultConn) Close() error {
	var err error
	c.once.Do(func() {
		close(c.closed)
		err = c.PacketConn.Close()
	})
	return err
}
