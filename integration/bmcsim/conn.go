package bmcsim

import (
	"net"
	"sync"
	"time"
)

// Payload types of the first and the last packet of a login (IPMI 2.0 table 13-16).
const (
	payloadOpenSession = 0x10
	payloadRAKP4       = 0x15
)

// faultConn wraps the socket of go-ipmi's server. It applies the faults that affect packets and tracks logins.
type faultConn struct {
	net.PacketConn
	b      *BMC
	closed chan struct{}
	once   sync.Once
}

func newFaultConn(pc net.PacketConn, b *BMC) *faultConn {
	return &faultConn{PacketConn: pc, b: b, closed: make(chan struct{})}
}

// payloadType returns the payload type of an RMCP+ packet, or 0 for any other packet.
func payloadType(p []byte) byte {
	if len(p) < 6 || p[3]&0x1f != 7 || p[4] != 6 {
		return 0
	}
	return p[5] & 0x3f
}

// ReadFrom returns the next packet that the BMC does not ignore. After Close it returns net.ErrClosed. It
// delays other errors, because the server retries immediately.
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
			c.b.evictOldestSessionIfFull()
		}
		return n, addr, nil
	}
}

// WriteTo sends a response, unless a fault delays or drops it. It reports success for a dropped response,
// because a real BMC does not know what the network loses.
func (c *faultConn) WriteTo(p []byte, addr net.Addr) (int, error) {
	c.b.mu.Lock()
	f := c.b.faults
	if f.DropResponses > 0 {
		c.b.faults.DropResponses--
	}
	c.b.mu.Unlock()
	if payloadType(p) == payloadRAKP4 && len(p) > 17 && p[17] == 0 { // byte 17 is the status code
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

// Close closes the socket. Further calls do nothing.
func (c *faultConn) Close() error {
	var err error
	c.once.Do(func() {
		close(c.closed)
		err = c.PacketConn.Close()
	})
	return err
}
