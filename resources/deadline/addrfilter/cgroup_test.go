//go:build integration

package addrfilter

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/resources/deadline"
)

// argSendSockets makes the test binary run sendSockets.
const argSendSockets = "send-sockets"

// sendSockets passes a listening TCP socket and a UDP socket to the parent. They stay in the cgroup of this process.
func sendSockets() error {
	tcp, tcpErr := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM, 0)
	udp, udpErr := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	return errors.Join(tcpErr, udpErr, unix.Listen(tcp, 8), unix.Sendmsg(0, []byte{0}, unix.UnixRights(tcp, udp), nil, 0))
}

// service is a cgroup with a child, and the sockets that a process has created in that child.
type service struct {
	dir string
	tcp net.Listener
	udp net.PacketConn
}

func newService(t testing.TB) service {
	if err := CheckCgroupSupport(); err != nil {
		t.Skip(err)
	}
	s := service{dir: testns.Cgroup(t)}
	must(t, os.Mkdir(s.dir+"/child", 0o755))
	defer os.Remove(s.dir + "/child")
	child, err := os.Open(s.dir + "/child")
	must(t, err)
	defer child.Close()
	f, err := AttachCgroupFilter(s.dir)
	must(t, err)
	must(t, f.Close())

	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	defer unix.Close(pair[0])
	cmd := exec.Command(os.Args[0], argSendSockets)
	cmd.Stdin, cmd.SysProcAttr = ownFile(t, pair[1]), &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(child.Fd())}
	must(t, cmd.Run())
	control := make([]byte, unix.CmsgSpace(8))
	_, _, _, _, err = unix.Recvmsg(pair[0], make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	must(t, err)
	messages, err := unix.ParseSocketControlMessage(control)
	must(t, err)
	fds, err := unix.ParseUnixRights(&messages[0])
	must(t, err)
	listener := ownFile(t, fds[0])
	s.tcp, err = net.FileListener(listener)
	must(t, errors.Join(err, listener.Close()))
	s.udp, err = net.FilePacketConn(ownFile(t, fds[1]))
	must(t, err)
	t.Cleanup(func() { s.tcp.Close(); s.udp.Close() })
	return s
}

func ownFile(t testing.TB, fd int) *os.File {
	f := os.NewFile(uintptr(fd), "socket")
	t.Cleanup(func() { f.Close() })
	return f
}

func (s service) adopt(t testing.TB) *CgroupFilter {
	f, err := AdoptCgroupFilter(s.dir)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func (s service) dial(t testing.TB, from *testns.NS, host string) (client, server net.Conn) {
	must(t, from.Do(func() (err error) {
		client, err = net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.ParseIP(host), Port: s.tcp.Addr().(*net.TCPAddr).Port})
		return err
	}))
	server, err := s.tcp.Accept()
	must(t, err)
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

func send(t testing.TB, ends ...net.Conn) {
	for _, c := range ends {
		_, err := c.Write([]byte{1})
		must(t, err)
	}
}

func receive(t testing.TB, ends ...net.Conn) {
	t.Helper()
	for _, c := range ends {
		must(t, c.SetReadDeadline(time.Now().Add(patience)))
		_, err := io.ReadFull(c, make([]byte, 1))
		must(t, err)
	}
}

func receiveNothing(t testing.TB, ends ...net.Conn) {
	t.Helper()
	for _, c := range ends {
		must(t, c.SetReadDeadline(time.Now().Add(20*time.Millisecond)))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%s read from a blocked connection: %v", c.LocalAddr(), err)
		}
	}
}

// TestCgroupDeadline checks that a deadline silences a service on every address and in both directions, that it spares other sockets, and
// that a late renewal loses neither a connection nor data.
func TestCgroupDeadline(t *testing.T) {
	n := newNetwork(t)
	s := newService(t)
	var ends []net.Conn
	for host, from := range map[string]*testns.NS{"10.0.0.1": n.client, "fd00::100": n.client, "127.0.0.1": n.node} {
		client, server := s.dial(t, from, host)
		ends = append(ends, client, server)
	}
	udp, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer udp.Close()

	at := deadline.Now()
	s.adopt(t).SetDeadline(at)
	send(t, ends...)
	_, err = s.udp.WriteTo([]byte{1}, udp.LocalAddr())
	must(t, err) // The service notices nothing but packet loss.
	client, other := n.dial(vip4)
	send(t, client, other)
	receive(t, client, other)
	receiveNothing(t, append(ends, udp)...)

	f, err := AttachCgroupFilter(s.dir)
	must(t, err)
	defer f.Close()
	if f.Deadline() != at {
		t.Errorf("attaching again has moved the deadline from %v to %v", at, f.Deadline())
	}
	f.SetDeadline(at + time.Hour)
	receive(t, ends...)
}

// TestCgroupFilterOutlivesItsCgroup checks that what a silenced service has written stays undelivered when a new cgroup takes its place.
func TestCgroupFilterOutlivesItsCgroup(t *testing.T) {
	n := newNetwork(t)
	s := newService(t)
	client, server := s.dial(t, n.client, "10.0.0.1")
	f := s.adopt(t)
	if attached, err := f.IsAttached(); !attached || err != nil {
		t.Fatalf("IsAttached() = %v, %v", attached, err)
	}
	f.SetDeadline(deadline.Now())
	must(t, errors.Join(os.Remove(s.dir), os.Mkdir(s.dir, 0o755)))
	if next, err := AdoptCgroupFilter(s.dir); next != nil || err != nil || !f.IsCgroupGone() {
		t.Fatalf("the new cgroup counts as the old one: %v", err)
	}
	send(t, server)
	must(t, server.Close())
	receiveNothing(t, client)
	f.SetDeadline(Never)
	receive(t, client)
}

// TestStoppedServiceResetsItsClients checks that a client gets an error from a silenced service that has stopped, but none of the data
// that the service had queued.
func TestStoppedServiceResetsItsClients(t *testing.T) {
	n := newNetwork(t)
	s := newService(t)
	f := s.adopt(t)
	waiting, first := s.dial(t, n.client, "10.0.0.1")
	idle, second := s.dial(t, n.client, "10.0.0.1")
	f.SetDeadline(deadline.Now())
	send(t, waiting, first, second)
	must(t, errors.Join(first.Close(), second.Close(), s.tcp.Close(), os.Remove(s.dir)))
	receiveNothing(t, waiting, idle)

	f.AdmitIncoming()
	send(t, idle)
	for _, client := range []net.Conn{waiting, idle} {
		must(t, client.SetReadDeadline(time.Now().Add(patience)))
		if read, err := client.Read(make([]byte, 1)); read > 0 || !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("read %d bytes and got %v, want only a reset", read, err)
		}
	}
}

// BenchmarkCgroupRoundTrip is like BenchmarkRoundTrip for the filter of a cgroup. It alternates between two connections.
func BenchmarkCgroupRoundTrip(b *testing.B) {
	n := newNetwork(b)
	s := newService(b)
	s.adopt(b).SetDeadline(deadline.Now() + time.Hour)
	client, server := s.dial(b, n.client, vip4.String())
	plainClient, plainServer := n.dial(vip4)
	compareRoundTrips(b, func() (without, with float64) {
		return timePerPacket(b, plainClient, plainServer), timePerPacket(b, client, server)
	})
}
