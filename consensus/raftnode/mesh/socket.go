package mesh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/netif"
)

// maxSegmentSize is the maximum payload of a TCP segment in bytes. With the IPv6 and TCP headers, a segment
// fits the minimum IPv6 MTU of 1280 bytes (RFC 8200, section 5). A path whose MTU is smaller than that of its
// NICs and that does not report this, such as a new tunnel, would silently drop larger segments.
const maxSegmentSize = 1280 - 40 - 20

// testNetwork is an in-memory replacement for the kernel's TCP. Its connections implement socket.
type testNetwork interface {
	Listen(at netip.AddrPort) (net.Listener, error)
	Dial(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error)
}

// socket is a TCP connection that supports the socket options that the mesh uses.
type socket interface {
	net.Conn
	SetLinger(sec int) error
	SetUserTimeout(dead time.Duration) error
	TCPInfo() (*unix.TCPInfo, error)
}

// kernelSocket implements socket for a real connection.
type kernelSocket struct{ *net.TCPConn }

// asSocket converts a connection from the kernel or from a testNetwork to a socket.
func asSocket(c net.Conn) socket {
	if t, ok := c.(*net.TCPConn); ok {
		return kernelSocket{t}
	}
	return c.(socket)
}

// bindToDevice returns a Control hook for net.Dialer or net.ListenConfig that binds the socket to a NIC before
// bind or connect, and limits its segment size. If the address has moved to another NIC, the socket must fail
// instead of silently using that NIC.
func bindToDevice(iface string) func(network, address string, c syscall.RawConn) error {
	return func(network, address string, c syscall.RawConn) error {
		var serr error
		err := c.Control(func(fd uintptr) {
			serr = unix.SetsockoptString(int(fd), unix.SOL_SOCKET, unix.SO_BINDTODEVICE, iface)
		})
		if err = errors.Join(err, serr); err != nil {
			return fmt.Errorf("bind the socket to interface %s: %w", iface, err)
		}
		return limitSegmentSize(network, address, c)
	}
}

// limitSegmentSize limits a connection's segments to maxSegmentSize in both directions. On an unconnected
// socket, TCP_MAXSEG bounds both what the socket sends and the MSS that it advertises, and accepted connections
// inherit it from the listener (see tcp_connect_init, tcp_make_synack and tcp_parse_options in Linux's
// net/ipv4). It is therefore enough for one end to set it.
func limitSegmentSize(_, _ string, c syscall.RawConn) error {
	var serr error
	err := c.Control(func(fd uintptr) {
		serr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, maxSegmentSize)
	})
	if err = errors.Join(err, serr); err != nil {
		return fmt.Errorf("set TCP_MAXSEG: %w", err)
	}
	return nil
}

// SetUserTimeout makes the kernel close a half-open connection. The connection fails when data stays
// unacknowledged for timeout (TCP_USER_TIMEOUT, RFC 5482) or, if it is idle, when keepalive probes go
// unanswered for about as long. Keepalive times are whole seconds, so an idle connection survives for at least
// 2 s.
func (c kernelSocket) SetUserTimeout(timeout time.Duration) error {
	secs := max(timeout.Round(time.Second), time.Second)
	if err := c.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: secs, Interval: secs, Count: 2}); err != nil {
		return fmt.Errorf("set keepalive: %w", err)
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return fmt.Errorf("set TCP_USER_TIMEOUT: %w", err)
	}
	var serr error
	err = raw.Control(func(fd uintptr) {
		serr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
	})
	if err := errors.Join(err, serr); err != nil {
		return fmt.Errorf("set TCP_USER_TIMEOUT: %w", err)
	}
	return nil
}

// TCPInfo returns the kernel's statistics for the connection (TCP_INFO in tcp(7)).
func (c kernelSocket) TCPInfo() (info *unix.TCPInfo, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	var serr error
	err = raw.Control(func(fd uintptr) {
		info, serr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	})
	return info, errors.Join(err, serr)
}

// dialTCP connects from the link's address, bound to its NIC.
func (m *Mesh) dialTCP(ctx context.Context, l Link, to netip.AddrPort) (socket, error) {
	var c net.Conn
	var err error
	if m.opts.Network != nil {
		c, err = m.opts.Network.Dial(ctx, l.Addr, to)
	} else {
		d := net.Dialer{
			LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(l.Addr, 0)),
			Control:   bindToDevice(l.Interface),
			KeepAlive: -1, // SetUserTimeout configures keepalive.
		}
		c, err = d.DialContext(ctx, tcpNetwork(l.Addr), to.String())
	}
	if err != nil {
		return nil, err
	}
	s := asSocket(c)
	if err := s.SetUserTimeout(m.opts.DeadAfter); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// listenTCP listens on the link's address, bound to its NIC, and returns the NIC's index.
func (m *Mesh) listenTCP(l Link) (net.Listener, int, error) {
	index, subnet, err := lookupNIC(l)
	if err != nil {
		return nil, 0, err
	}
	at := netip.AddrPortFrom(l.Addr, m.opts.Port)
	if m.opts.Network != nil {
		ln, err := m.opts.Network.Listen(at)
		return ln, index, err
	}
	lc := net.ListenConfig{Control: bindToDevice(l.Interface), KeepAlive: -1}
	ln, err := lc.Listen(m.ctx, tcpNetwork(l.Addr), at.String())
	if errors.Is(err, unix.EADDRNOTAVAIL) && l.Addr.Is6() && subnet.IsValid() {
		err = fmt.Errorf("%w: duplicate address detection is still running, or another machine has the address (look for tentative or dadfailed in: ip -6 addr show dev %s)", err, l.Interface)
	}
	if err != nil {
		return nil, 0, err
	}
	return ln, index, nil
}

// tcpNetwork returns "tcp4" or "tcp6" according to the address family, so that Go never creates a dual-stack
// socket (see IPV6_V6ONLY in ipv6(7)). A listener on an IPv6 address then accepts no IPv4 connections.
func tcpNetwork(a netip.Addr) string {
	if a.Is4() || a.Is4In6() {
		return "tcp4"
	}
	return "tcp6"
}

// lookupNIC returns the index of a link's interface and the subnet of the link's address on it. The subnet is
// invalid if the NIC does not currently have that address.
func lookupNIC(l Link) (index int, subnet netip.Prefix, err error) {
	i, err := netif.ByName(l.Interface)
	if err != nil {
		return 0, netip.Prefix{}, fmt.Errorf("interface %s: %w", l.Interface, err)
	}
	if l.Bits > 0 {
		p, err := l.Addr.Prefix(l.Bits)
		if err != nil {
			return 0, netip.Prefix{}, fmt.Errorf("link %s: prefix length %d is invalid for %s", l.Name, l.Bits, l.Addr)
		}
		return i.Index, p, nil
	}
	p, err := netif.FindPrefix(i, l.Addr)
	if err != nil {
		return 0, netip.Prefix{}, fmt.Errorf("addresses of interface %s: %w", l.Interface, err)
	}
	if p.Addr() != l.Addr.Unmap() { // The subnet of a loopback interface does not distinguish peers.
		return i.Index, netip.Prefix{}, nil
	}
	return i.Index, p.Masked(), nil
}
