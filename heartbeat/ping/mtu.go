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

	"github.com/picket-ha/picket/internal/netif"
)

const (
	// minIPv6MTU is the packet length in bytes that every IPv6 path can carry (RFC 8200 section 5).
	minIPv6MTU = 1280
	// mtuProbeAttempts is the number of full-size requests that must go unanswered before they count as lost.
	// mtuProbeTimeout is how long each attempt waits for replies.
	mtuProbeAttempts = 3
	mtuProbeTimeout  = 250 * time.Millisecond
)

// FindMTUBlackHoles returns the addresses in to whose path silently drops full-size packets. It sends short
// echo requests and requests as large as the NIC's MTU through nic, and returns the addresses that answer only
// the short ones.
//
// A path that reports its smaller MTU is not a black hole, because senders adapt to it. Addresses that answer
// no request at all are not returned either. If the process is not permitted to send echo requests,
// FindMTUBlackHoles returns an error and no addresses.
func FindMTUBlackHoles(ctx context.Context, nic string, to []netip.Addr) ([]netip.Addr, error) {
	ifi, err := netif.ByName(nic)
	if err != nil || ifi.Flags&net.FlagLoopback != 0 || ifi.MTU <= minIPv6MTU || len(to) == 0 {
		return nil, err
	}
	k := openSocket(to[0].Is6(), nic, netip.Addr{}, 0)
	if k.err != nil {
		return nil, k.err
	}
	defer k.close()
	defer context.AfterFunc(ctx, k.close)()
	if err := k.disableFragmentation(); err != nil {
		return nil, err
	}
	responsive, passed := map[netip.Addr]bool{}, map[netip.Addr]bool{} // answers any request; has no problem with full-size ones
	for range mtuProbeAttempts {
		outstanding := 0
		for n, a := range to {
			for j, length := range []int{minIPv6MTU, ifi.MTU} {
				if passed[a] {
					continue
				}
				err := k.writeRequest(echoRequest{to: a, seq: uint64(2*n + j)}, nic, length)
				if passed[a] = errors.Is(err, unix.EMSGSIZE); err == nil { // the path has reported its MTU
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

// awaitReplies calls onReply for each reply, until the given number of replies has arrived or the socket's read
// deadline has passed.
func (k *socket) awaitReplies(outstanding int, onReply func(from netip.Addr, seq uint64)) {
	b := make([]byte, maxReplyLen)
	for outstanding > 0 {
		n, from, err := k.conn.ReadFrom(b)
		if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // For example, a router has reported a smaller MTU. The next full-size request then fails immediately.
			continue
		}
		if seq, ok := k.parseReply(b[:n]); ok {
			outstanding--
			onReply(sourceAddr(from), seq)
		}
	}
}

// disableFragmentation makes this machine and the routers reject packets that exceed the path MTU instead of
// fragmenting them. See ip(7) and ipv6(7).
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
