package nonblock

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestReadClock(t *testing.T) {
	var before, after unix.Timespec
	must(t, unix.ClockGettime(unix.CLOCK_BOOTTIME, &before))
	now, err := ReadClock(unix.CLOCK_BOOTTIME)
	must(t, errors.Join(err, unix.ClockGettime(unix.CLOCK_BOOTTIME, &after)))
	if int64(now) < before.Nano() || int64(now) > after.Nano() {
		t.Errorf("read %d between %d and %d", now, before.Nano(), after.Nano())
	}
	if _, err := ReadClock(1000); !errors.Is(err, unix.EINVAL) {
		t.Errorf("an unknown clock gave %v, want EINVAL", err)
	}
}

// TestDatagram checks the addresses and the length of a truncated packet, and that even a blocking socket does not wait.
func TestDatagram(t *testing.T) {
	c, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer c.Close()
	raw, err := c.SyscallConn()
	must(t, err)
	self, buf := c.LocalAddr().(*net.UDPAddr).AddrPort(), make([]byte, 5)
	must(t, raw.Control(func(fd uintptr) {
		must(t, unix.SetNonblock(int(fd), false))
		if _, _, err := RecvFrom(fd, buf, 0); !errors.Is(err, unix.EAGAIN) {
			t.Errorf("an empty socket gave %v, want EAGAIN", err)
		}
		must(t, SendTo(fd, []byte("heartbeat"), self, 0))
	}))
	must(t, raw.Read(func(fd uintptr) bool {
		n, from, err := RecvFrom(fd, buf, unix.MSG_TRUNC)
		if errors.Is(err, unix.EAGAIN) {
			return false
		}
		if err != nil || n != len("heartbeat") || from != self.Addr() || string(buf) != "heart" {
			t.Errorf("received %q of %d bytes from %v, error %v", buf, n, from, err)
		}
		return true
	}))
}

func connect(t *testing.T) (near, far *net.TCPConn) {
	t.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer ln.Close()
	near, err = net.DialTCP("tcp", nil, ln.Addr().(*net.TCPAddr))
	must(t, err)
	far, err = ln.AcceptTCP()
	must(t, err)
	t.Cleanup(func() { near.Close(); far.Close() })
	return near, far
}

type reader struct{ conn *net.TCPConn }

func (r reader) Read(b []byte) (int, error) { return Read(r.conn, b) }

// TestStream writes more than the socket buffers hold, and reads it up to the end of the stream.
func TestStream(t *testing.T) {
	near, far := connect(t)
	must(t, near.SetWriteBuffer(128<<10))
	if n, err := Read(far, nil); n != 0 || err != nil {
		t.Errorf("an empty read returned %d, %v", n, err)
	}
	data := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer near.Close()
		if n, err := Write(near, data); n != len(data) || err != nil {
			t.Errorf("wrote %d of %d bytes: %v", n, len(data), err)
		}
	})
	if got, err := io.ReadAll(reader{far}); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the %d bytes read differ from those written, error %v", len(got), err)
	}
}

// TestStreamErrors checks that failures are reported as package net reports them.
func TestStreamErrors(t *testing.T) {
	for _, tc := range []struct {
		name        string
		fault       func(near, far *net.TCPConn) error
		read, write error
	}{
		{"closed", func(near, _ *net.TCPConn) error { return near.Close() }, net.ErrClosed, net.ErrClosed},
		{"deadline", func(near, _ *net.TCPConn) error { return near.SetDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded, os.ErrDeadlineExceeded},
		{"reset", func(_, far *net.TCPConn) error { return errors.Join(far.SetLinger(0), far.Close()) }, unix.ECONNRESET, unix.EPIPE},
	} {
		t.Run(tc.name, func(t *testing.T) {
			near, far := connect(t)
			must(t, tc.fault(near, far))
			check := func(op string, call func(*net.TCPConn, []byte) (int, error), want error) {
				n, err := call(near, []byte{0})
				if e, ok := errors.AsType[*net.OpError](err); n != 0 || !ok || e.Op != op || !errors.Is(err, want) {
					t.Errorf("%s returned %d, %v; want %v", op, n, err, want)
				}
			}
			check("read", Read, tc.read)
			check("write", Write, tc.write)
		})
	}
}
