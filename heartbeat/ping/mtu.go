package ping

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/netif"
)

const (
	// minIPv6MTU is the length of a packet that every path of IPv6 carries, in bytes (RFC 8200 section 5).
	minIPv6MTU = 1280
	// mtuProbeAttempts is how often a full frame is asked for before it counts as lost, and mtuProbeTimeout how long each answer
	// may take.
	mtuProbeAttempts = 3
	mtuProbeTimeout  = 250 * time.Millisecond
)

// FindMTUBlackHoles asks machines behind a NIC with echo requests as long as its MTU, and returns those that answer short ones
// only: full frames vanish on the way, and nobody says so. A path that reports how narrow it is loses nothing, since
// senders go by that. Machines that answer no echo request are not among them, and none is if this program may not ask.
func FindMTUBlackHoles(ctx context.Context, nic string, to []netip.Addr) ([]netip.Addr, error) {
	ifi, err := netif.ByName(nic)
	if err != nil || ifi.Flags&net.FlagLoopback != 0 || ifi.MTU <= minIPv6MTU || len(to) == 0 {
		return nil, err
	}
	k := openSocket(to[0].Is6(), nic, 0)
	if k.err != nil {
		return nil, k.err
	}
	defer k.close()
	defer context.AfterFunc(ctx, k.close)()
	if err := k.disableFragmentation(); err != nil {
		return nil, err
	}
	responsive, passed := map[netip.Addr]bool{}, map[netip.Addr]bool{} // who answers at all, and who answers full frames
	for range mtuProbeAttempts {
		outstanding := 0
		for n, a := range to {
			for j, length := range []int{minIPv6MTU, ifi.MTU} {
				if passed[a] {
					continue
				}
				err := k.writeRequest(echoRequest{to: a, seq: uint64(2*n + j)}, nic, length)
				if passed[a] = errors.Is(err, unix.EMSGSIZE); err == nil { // the path has said how narrow it is
					outstanding++
				}
			}
		}
		_ = k.conn.SetReadDeadline(time.Now().Add(mtuProbeTimeout))
		k.awaitReplies(outstanding, func(from netip.Addr, seq uint64) {
			if n := slices.Index(to, from); n >= 0 && seq/2 == uint64(n) {
				responsive[from], passed[from] = true, passed[from] || seq%2 == 1
			}
		})
	}
	return slices.DeleteFunc(slices.Clone(to), func(a netip.Addr) bool { return !responsive[a] || passed[a] }), ctx.Err()
}

// awaitReplies hands on that many answers, or those that come before the socket's deadline.
func (k *socket) awaitReplies(outstanding int, onReply func(from netip.Addr, seq uint64)) {
	b := make([]byte, maxReplyLen)
	for outstanding > 0 {
		n, from, err := k.conn.ReadFrom(b)
		if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // a router that says how narrow the path is: the next question is told so at once
			continue
		}
		if seq, ok := k.parseReply(b[:n]); ok {
			outstanding--
			onReply(sourceAddr(from), seq)
		}
	}
}

// disableFragmentation has packets that are too long for the path be refused, by this machine or by a router, and not sent in
// pieces (ip(7), ipv6(7)).
func (k *socket) disableFragmentation() error {
	raw, err := k.conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}
	level, option, value := unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DO
	if k.v6 {
		level, option, value = unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_DO
	}
	var serr error
	err = raw.Control(func(fd uintptr) { serr = unix.SetsockoptInt(int(fd), level, option, value) })
	return errors.Join(err, serr)
}
