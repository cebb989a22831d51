package overlap

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A stampedConn knows when the kernel received the data that was read last. The time of the read would not do, because on
// a busy host a client can read after a takeover what arrived before it.
type stampedConn struct {
	net.Conn
	raw     syscall.RawConn
	arrival atomic.Int64
}

func dial(from Client, p Path) (*stampedConn, error) {
	network := "tcp"
	if p.Mode == Datagrams {
		network = "udp"
	}
	c := &stampedConn{}
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: -1, Control: enableTimestamps}
	err := from.Enter(func() (err error) {
		c.Conn, err = dialer.Dial(network, p.Address)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.raw, err = c.Conn.(syscall.Conn).SyscallConn()
	return c, err
}

func enableTimestamps(_, _ string, raw syscall.RawConn) error {
	var setErr error
	err := raw.Control(func(fd uintptr) { setErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1) })
	return errors.Join(err, setErr)
}

func (c *stampedConn) lastArrival() time.Time { return time.Unix(0, c.arrival.Load()) }

func (c *stampedConn) Read(b []byte) (int, error) {
	var control [64]byte
	var n, controlLen int
	var readErr error
	err := c.raw.Read(func(fd uintptr) bool {
		n, controlLen, _, _, readErr = unix.Recvmsg(int(fd), b, control[:], 0)
		return readErr != unix.EAGAIN
	})
	switch {
	case err != nil:
		return 0, err
	case readErr != nil:
		return 0, readErr
	case n == 0:
		return 0, io.EOF
	}
	c.arrival.Store(arrivalTime(control[:controlLen]))
	return n, nil
}

// arrivalTime decodes a timestamp. The kernel omits it for a moment after the first socket has asked for timestamps.
func arrivalTime(control []byte) int64 {
	messages, _ := unix.ParseSocketControlMessage(control)
	for _, m := range messages {
		var at unix.Timespec
		if _, err := binary.Decode(m.Data, binary.NativeEndian, &at); err == nil {
			return at.Nano()
		}
	}
	return time.Now().UnixNano()
}
