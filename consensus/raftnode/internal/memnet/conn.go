package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// segment is data in flight, or the end of the stream.
type segment struct {
	data   []byte
	endErr error // io.EOF for FIN, ECONNRESET for RST
	sentAt time.Time
}

// conn is one end of a connection. Network.mu guards its fields.
type conn struct {
	network       *Network
	local, remote netip.AddrPort
	peer          *conn
	readable      *sync.Cond

	received            bytes.Buffer
	hasRead, hasReplied bool
	eof                 bool  // whether the peer has closed its end
	err                 error // why this end can no longer be used

	unacked      []segment
	transmitting bool // whether a call to transmit is scheduled
	bytesAcked   uint64
	lastAck      time.Time

	resetOnClose                bool
	userTimeout                 time.Duration
	readDeadline, writeDeadline time.Time
	readTimer                   *time.Timer
}

func (n *Network) newConn(local, remote netip.AddrPort) *conn {
	c := &conn{network: n, local: local, remote: remote, readable: sync.NewCond(&n.mu), lastAck: time.Now()}
	n.conns[c] = struct{}{}
	return c
}

func isExpired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.awaitData(b)
	if n > 0 {
		c.chargeRead()
	}
	return n, err
}

func (c *conn) awaitData(b []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for ; ; c.readable.Wait() {
		switch {
		case c.err == net.ErrClosed:
			return 0, c.opError("read", c.err)
		case isExpired(c.readDeadline):
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case c.received.Len() > 0:
			return c.received.Read(b)
		case c.eof:
			return 0, io.EOF
		case c.err != nil:
			return 0, c.opError("read", c.err)
		}
	}
}

func (c *conn) Write(b []byte) (int, error) {
	c.chargeHandshake()
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	switch {
	case c.err != nil:
		return 0, c.opError("write", c.err)
	case isExpired(c.writeDeadline):
		return 0, c.opError("write", os.ErrDeadlineExceeded)
	}
	c.send(segment{data: bytes.Clone(b)})
	return len(b), nil
}

func (c *conn) Close() error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	switch {
	case c.err == net.ErrClosed:
		return c.opError("close", c.err)
	case c.resetOnClose:
		c.abort(net.ErrClosed)
	case c.err == nil:
		c.send(segment{endErr: io.EOF})
	}
	c.fail(net.ErrClosed)
	return nil
}

// fail makes this end unusable and wakes blocked readers.
func (c *conn) fail(err error) {
	c.err = err
	delete(c.network.conns, c)
	c.readable.Broadcast()
}

// abort fails this end, discards its data in flight and resets the peer.
func (c *conn) abort(err error) {
	if c.err != nil {
		return
	}
	c.fail(err)
	c.unacked = nil
	c.send(segment{endErr: syscall.ECONNRESET})
}

// send queues a segment for delivery to the peer after Latency.
func (c *conn) send(s segment) {
	s.sentAt = time.Now()
	c.unacked = append(c.unacked, s)
	c.transmitAfter(Latency)
}

// transmitAfter schedules a call to transmit, unless one is already scheduled.
func (c *conn) transmitAfter(d time.Duration) {
	if !c.transmitting {
		c.transmitting = true
		c.network.afterFuncWithLock(d, c.transmit)
	}
}

// transmit delivers, in order, the segments that have been in flight for at least Latency. If the path is cut,
// it schedules a retransmission, and aborts the connection once the user timeout has expired.
func (c *conn) transmit() {
	c.transmitting = false
	for len(c.unacked) > 0 {
		s := c.unacked[0]
		age := time.Since(s.sentAt)
		if age < Latency {
			c.transmitAfter(Latency - age)
			return
		}
		if c.network.isCut(c.local.Addr(), c.remote.Addr()) {
			c.transmitAfter(retransmitDelay)
			if c.userTimeout > 0 && age >= c.userTimeout {
				c.abort(syscall.ETIMEDOUT)
			}
			return
		}
		c.unacked = c.unacked[1:]
		c.bytesAcked, c.lastAck = c.bytesAcked+uint64(len(s.data)), time.Now()
		c.peer.receive(s)
	}
}

// receive handles a segment from the peer. An end that has failed answers data with a reset.
func (c *conn) receive(s segment) {
	switch {
	case c.err != nil:
		if s.endErr == nil {
			c.send(segment{endErr: syscall.ECONNRESET})
		}
	case s.endErr == io.EOF:
		c.eof = true
	case s.endErr != nil:
		c.fail(s.endErr)
	default:
		c.received.Write(s.data)
	}
	c.readable.Broadcast()
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.readTimer != nil {
		c.readTimer.Stop()
	}
	if c.readDeadline = t; !t.IsZero() {
		c.readTimer = c.network.afterFuncWithLock(time.Until(t), c.readable.Broadcast)
	}
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.writeDeadline = t
	return nil
}

// SetLinger makes Close reset the connection if sec is 0.
func (c *conn) SetLinger(sec int) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.resetOnClose = sec == 0
	return nil
}

// SetUserTimeout sets TCP_USER_TIMEOUT and enables keepalive.
func (c *conn) SetUserTimeout(d time.Duration) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.userTimeout = d
	return nil
}

// TCPInfo returns the fields of TCP_INFO that describe acknowledgements.
func (c *conn) TCPInfo() (*unix.TCPInfo, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.err != nil {
		return nil, c.err
	}
	return &unix.TCPInfo{
		Unacked:       uint32(len(c.unacked)),
		Bytes_acked:   c.bytesAcked,
		Last_ack_recv: uint32(time.Since(c.lastAck).Milliseconds()),
	}, nil
}
