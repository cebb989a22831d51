package udp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/netif"
)

// linuxSystem is the production system. It uses the network namespace of the calling process.
type linuxSystem struct{}

// Open implements system. It checks the address before it binds, because bind(2) alone would also accept an
// address of another interface.
//
// It specifies the address family so that Go does not create a dual-stack socket (see IPV6_V6ONLY in ipv6(7)).
// An IPv6 link therefore receives only IPv6 packets.
func (linuxSystem) Open(ctx context.Context, l Link, port uint16) (socket, netip.Prefix, error) {
	subnet, index, err := lookupLink(l)
	if err != nil {
		return nil, netip.Prefix{}, err
	}
	lc := net.ListenConfig{Control: func(_, _ string, rc syscall.RawConn) error {
		var opt error
		err := rc.Control(func(fd uintptr) { opt = setSocketOptions(int(fd), l.Interface) })
		return errors.Join(err, opt)
	}}
	addr, network := l.Addr, "udp4"
	if addr.Is6() {
		network = "udp6"
		if addr.IsLinkLocalUnicast() {
			addr = addr.WithZone(l.Interface)
		}
	}
	pc, err := lc.ListenPacket(ctx, network, netip.AddrPortFrom(addr, port).String())
	if errors.Is(err, unix.EADDRNOTAVAIL) && addr.Is6() {
		err = errors.Join(linkmon.CheckAddrUsable(l.Interface, l.Addr), err)
	}
	if err != nil {
		return nil, netip.Prefix{}, fmt.Errorf("cannot listen on %s port %d of %s: %w", l.Addr, port, l.Interface, err)
	}
	conn := pc.(*net.UDPConn)
	raw, err := conn.SyscallConn()
	if err != nil {
		_ = conn.Close()
		return nil, netip.Prefix{}, fmt.Errorf("cannot use the socket of %s: %w", l.Interface, err)
	}
	return &udpSocket{conn: conn, raw: raw, index: index}, subnet, nil
}

// CheckLinkAddr implements system.
func (linuxSystem) CheckLinkAddr(l Link) error {
	_, _, err := lookupLink(l)
	return err
}

// setSocketOptions sets the options that are needed before bind. It restricts the socket to one NIC, and gives
// it priority 6 (TC_PRIO_INTERACTIVE), which the default queueing discipline serves first, so that heartbeats
// do not wait behind bulk traffic. See socket(7) and tc-prio(8).
func setSocketOptions(fd int, iface string) error {
	if err := unix.BindToDevice(fd, iface); err != nil {
		return fmt.Errorf("cannot bind to interface %s (needs CAP_NET_RAW on old kernels): %w", iface, err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY, 6); err != nil {
		return fmt.Errorf("cannot raise the packet priority on %s: %w", iface, err)
	}
	return nil
}

// lookupLink checks that the link's interface is up and has the link's address. It returns the connected subnet
// and the interface index.
func lookupLink(l Link) (netip.Prefix, int, error) {
	ifi, err := netif.ByName(l.Interface)
	if err != nil {
		return netip.Prefix{}, 0, fmt.Errorf("interface %s does not exist: %w", l.Interface, err)
	}
	if ifi.Flags&net.FlagUp == 0 {
		return netip.Prefix{}, 0, fmt.Errorf("interface %s is down: run 'ip link set %s up'", l.Interface, l.Interface)
	}
	p, err := netif.FindPrefix(ifi, l.Addr)
	if err != nil {
		return netip.Prefix{}, 0, fmt.Errorf("cannot read the addresses of %s: %w", l.Interface, err)
	}
	if !p.IsValid() {
		return netip.Prefix{}, 0, fmt.Errorf("interface %s does not have the address %s", l.Interface, l.Addr)
	}
	return p.Masked(), ifi.Index, nil
}

type udpSocket struct {
	conn  *net.UDPConn
	raw   syscall.RawConn
	index int
}

// Read implements socket. MSG_TRUNC makes the kernel return the packet's full length (recv(2)).
func (u *udpSocket) Read(buf []byte) (int, netip.Addr, error) {
	n := 0
	var sa syscall.Sockaddr
	var opErr error
	err := u.raw.Read(func(fd uintptr) bool {
		// unix.Recvfrom would make an extra system call for each packet, to check whether the socket is an L2TP
		// socket.
		n, sa, opErr = syscall.Recvfrom(int(fd), buf, unix.MSG_TRUNC|unix.MSG_DONTWAIT)
		return !errors.Is(opErr, unix.EAGAIN)
	})
	if err != nil {
		return 0, netip.Addr{}, err
	}
	return n, addrFromSockaddr(sa), os.NewSyscallError("recvfrom", opErr)
}

func addrFromSockaddr(sa syscall.Sockaddr) netip.Addr {
	switch a := sa.(type) {
	case *syscall.SockaddrInet4:
		return netip.AddrFrom4(a.Addr)
	case *syscall.SockaddrInet6:
		return netip.AddrFrom16(a.Addr).Unmap()
	}
	return netip.Addr{}
}

// Send implements socket. It returns an error instead of waiting if the queue is full, because one dead link
// must not delay the heartbeats on the others.
func (u *udpSocket) Send(packet []byte, to netip.AddrPort) error {
	var sa unix.Sockaddr
	if a := to.Addr(); a.Is4() {
		sa = &unix.SockaddrInet4{Port: int(to.Port()), Addr: a.As4()}
	} else {
		v6 := &unix.SockaddrInet6{Port: int(to.Port()), Addr: a.As16()}
		if a.IsLinkLocalUnicast() {
			v6.ZoneId = uint32(u.index)
		}
		sa = v6
	}
	var opErr error
	err := u.raw.Write(func(fd uintptr) bool {
		opErr = unix.Sendto(int(fd), packet, unix.MSG_DONTWAIT, sa)
		// IPv6 reports a deleted interface in the same way as a missing route.
		if errors.Is(opErr, unix.ENETUNREACH) && !interfaceExists(int(fd), u.index) {
			opErr = unix.ENODEV
		}
		return true
	})
	return errors.Join(err, os.NewSyscallError("sendto", opErr))
}

// interfaceExists reports whether the network namespace of a socket has an interface with the given index.
func interfaceExists(fd, index int) bool {
	var req unix.Ifreq
	req.SetUint32(uint32(index))
	return !errors.Is(unix.IoctlIfreq(fd, unix.SIOCGIFNAME, &req), unix.ENODEV)
}

// Close implements socket.
func (u *udpSocket) Close() error { return u.conn.Close() }
