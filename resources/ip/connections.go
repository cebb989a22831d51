package ip

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
)

// This file lists and resets the TCP connections of an address through sock_diag(7). Package netlink can do neither without
// fetching every closed connection, or for IPv6.

// maxResetWait is how long a stop waits for the resets before it removes the address.
const maxResetWait = 50 * time.Millisecond

// Connection identifies a TCP connection by its virtual IP and its other end.
type Connection struct {
	Local  netip.AddrPort `json:"local"`
	Remote netip.AddrPort `json:"remote"`
}

// tcpSocket is the kernel's identification of one end of a connection.
type tcpSocket struct {
	family uint8
	id     [48]byte // struct inet_diag_sockid
}

func (s *tcpSocket) end(port, addr int) netip.AddrPort {
	a := netip.AddrFrom16([16]byte(s.id[addr:])).Unmap() // An IPv6 socket may accept IPv4 clients.
	if s.family == unix.AF_INET {
		a = netip.AddrFrom4([4]byte(s.id[addr:]))
	}
	return netip.AddrPortFrom(a, binary.BigEndian.Uint16(s.id[port:]))
}

func (s *tcpSocket) connection() Connection { return Connection{s.end(0, 4), s.end(2, 20)} }

// request returns a netlink request with a struct inet_diag_req_v2. It selects the states in which the other end may still be waiting.
func (s *tcpSocket) request(kind, flags int) *nl.NetlinkRequest {
	const states = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_FIN_WAIT1 |
		1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING
	r := nl.NewNetlinkRequest(kind, flags)
	r.AddRawData(append(binary.NativeEndian.AppendUint32([]byte{s.family, unix.IPPROTO_TCP, 0, 0}, states), s.id[:]...))
	return r
}

// listSockets returns the open TCP sockets of the namespace by their local address.
func (s *namespace) listSockets() (map[netip.Addr][]tcpSocket, error) {
	found := map[netip.Addr][]tcpSocket{}
	add := func(message []byte) bool { // struct inet_diag_msg
		x := tcpSocket{message[0], [48]byte(message[4:])}
		local := x.connection().Local.Addr()
		found[local] = append(found[local], x)
		return true
	}
	return found, s.runInside(func() error {
		for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
			dump := (&tcpSocket{family: family}).request(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
			if err := dump.ExecuteIter(unix.NETLINK_SOCK_DIAG, nl.SOCK_DIAG_BY_FAMILY, add); err != nil {
				return fmt.Errorf("cannot list the TCP connections: %w", err)
			}
		}
		return nil
	})
}

// abortSockets makes the kernel send a reset on each socket, and fail its owner's next call. It ignores the kernel's answers, because a
// socket may have been closed already, and Clients.Wake makes up for a kernel without CONFIG_INET_DIAG_DESTROY.
func (s *namespace) abortSockets(list []tcpSocket) error {
	return s.runInside(func() error {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		for part := range slices.Chunk(list, 256) {
			var batch []byte
			for _, x := range part {
				batch = append(batch, x.request(nl.SOCK_DESTROY, 0).Serialize()...)
			}
			if _, err := unix.Write(fd, batch); err != nil {
				return err
			}
		}
		return nil
	})
}

// Leave implements resources.Leaver. It is like Stop, and resets the connections of the address.
//
// A reset can be sent only while the address exists, but a client may connect again before the removal. Those connections are closed
// afterward, and the next node that has the address resets their clients.
func (a *Address) Leave(ctx context.Context) error {
	leaving := a.currentAnnouncer()
	if leaving == nil {
		return a.Stop(ctx)
	}
	reset, removed := make(chan struct{}), make(chan struct{})
	defer close(removed)
	a.background.Go(func() {
		before := a.resetConnections(leaving)
		close(reset)
		<-removed
		a.ns.departed.record(a.opt.Prefix.Addr(), append(a.resetConnections(leaving), before...))
	})
	select {
	case <-reset:
	case <-ctx.Done():
	case <-time.After(maxResetWait):
	}
	return a.Stop(ctx)
}

// resetConnections resets and returns the connections of the address, unless another announcer shows that it has been started again.
func (a *Address) resetConnections(leaving *announcer) (list []Connection) {
	all, err := a.ns.tcpSockets.get(0)
	own := all[a.opt.Prefix.Addr()]
	if v := a.currentAnnouncer(); err == nil && len(own) > 0 && (v == nil || v == leaving) {
		err = a.ns.abortSockets(own)
	}
	if err != nil {
		a.log.Warn("failed to reset the connections of the address", "code", reason.VIPUpdateFailed, "err", err)
	}
	for _, x := range own {
		list = append(list, x.connection())
	}
	return list
}

// currentAnnouncer returns nil unless the address is started.
func (a *Address) currentAnnouncer() *announcer {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	return a.announcer
}
