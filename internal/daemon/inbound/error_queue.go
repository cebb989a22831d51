package inbound

import "golang.org/x/sys/unix"

// An errorQueue tells a firewall's "port unreachable" from the reset of a closed port. connect(2) reports both as
// ECONNREFUSED, but a recent kernel also queues the ICMP message (see IP_RECVERR in ip(7)).
type errorQueue struct {
	fd       int // a duplicate, because a net.Dialer closes a socket that fails to connect
	attached bool
}

func (q *errorQueue) attach(socket uintptr) {
	q.close()
	// One of the two options fits the socket's family.
	_ = unix.SetsockoptInt(int(socket), unix.SOL_IP, unix.IP_RECVERR, 1)
	_ = unix.SetsockoptInt(int(socket), unix.SOL_IPV6, unix.IPV6_RECVERR, 1)
	fd, err := unix.FcntlInt(socket, unix.F_DUPFD_CLOEXEC, 0)
	q.fd, q.attached = fd, err == nil
}

func (q *errorQueue) hasError() bool {
	if !q.attached {
		return false
	}
	_, _, err := unix.Recvfrom(q.fd, make([]byte, 1), unix.MSG_ERRQUEUE|unix.MSG_DONTWAIT)
	return err == nil
}

func (q *errorQueue) close() {
	if q.attached {
		_ = unix.Close(q.fd)
		q.attached = false
	}
}
