package nonblock

import (
	"encoding/binary"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// RecvFrom receives data from an IP socket (recvfrom(2)), and returns unix.EAGAIN if there is none. from is valid only
// for a datagram socket.
func RecvFrom(fd uintptr, buf []byte, flags int) (n int, from netip.Addr, err error) {
	var sa unix.RawSockaddrInet6 // large enough for both families
	size := uint32(unix.SizeofSockaddrInet6)
	r, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(buf))), uintptr(len(buf)),
		uintptr(flags|unix.MSG_DONTWAIT), uintptr(unsafe.Pointer(&sa)), uintptr(unsafe.Pointer(&size)))
	if errno != 0 {
		return 0, from, errno
	}
	switch sa.Family {
	case unix.AF_INET:
		from = netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(&sa)).Addr)
	case unix.AF_INET6:
		from = netip.AddrFrom16(sa.Addr).Unmap()
	}
	return int(r), from, nil
}

// SendTo sends a datagram (sendto(2)), and returns unix.EAGAIN if the socket's queue is full. ifindex is the scope of a
// link-local IPv6 destination, and is otherwise ignored.
func SendTo(fd uintptr, packet []byte, to netip.AddrPort, ifindex int) error {
	addr, port := to.Addr(), networkOrder(to.Port())
	if addr.Is4() {
		sa := unix.RawSockaddrInet4{Family: unix.AF_INET, Port: port, Addr: addr.As4()}
		_, err := send(fd, packet, unsafe.Pointer(&sa), unix.SizeofSockaddrInet4)
		return err
	}
	sa := unix.RawSockaddrInet6{Family: unix.AF_INET6, Port: port, Addr: addr.As16()}
	if addr.IsLinkLocalUnicast() {
		sa.Scope_id = uint32(ifindex)
	}
	_, err := send(fd, packet, unsafe.Pointer(&sa), unix.SizeofSockaddrInet6)
	return err
}

// send calls sendto(2). sockaddr is nil for a connected socket.
func send(fd uintptr, data []byte, sockaddr unsafe.Pointer, size uintptr) (int, error) {
	r, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(data))), uintptr(len(data)),
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, uintptr(sockaddr), size)
	if errno != 0 {
		return 0, errno
	}
	return int(r), nil
}

func networkOrder(port uint16) uint16 {
	return binary.NativeEndian.Uint16([]byte{byte(port >> 8), byte(port)})
}
