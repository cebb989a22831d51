package ping

import (
	"cmp"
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
	// minIPv4MTU is the packet length in bytes that every IPv4 host must accept (RFC 791).
	minIPv4MTU = 576
	// maxIPLength is the largest packet that the length field of an IP header can describe.
	maxIPLength = 65535
	// lengthsPerStep is the number of packet lengths that one step of the search tries at once. A lost request
	// costs a timeout, so a binary search would be slow.
	lengthsPerStep = 32
	// firstReplyTimeout is how long a host may take to answer at all. Requests wait in the kernel until ARP or neighbor
	// discovery has resolved the next hop, and by default the kernel asks for it three times, one second apart.
	firstReplyTimeout = 3 * time.Second
)

// ErrNoReply means that a host did not answer even the shortest echo request.
var ErrNoReply = errors.New("it does not answer ICMP echo requests")

// PathMTU is the result of [MeasurePathMTU].
type PathMTU struct {
	// Bytes is the length of the largest IP packet that arrived without being fragmented.
	Bytes int
	// BlackHole is true if longer packets are dropped without an ICMP error, so that senders do not adapt.
	BlackHole bool
}

// MeasurePathMTU measures the MTU of the path through nic to an address, by sending echo requests of various lengths
// that must not be fragmented. The result is at most the MTU of nic. roundTrip is the expected round-trip time.
// from is the source address, on which the route may depend. If it is the zero Addr, the kernel chooses one.
func MeasurePathMTU(ctx context.Context, nic string, from, to netip.Addr, roundTrip time.Duration) (PathMTU, error) {
	ifi, err := netif.ByName(nic)
	if err != nil {
		return PathMTU{}, err
	}
	k := openSocket(to.Is6(), nic, from, 0)
	if k.err != nil {
		return PathMTU{}, k.err
	}
	defer k.close()
	defer context.AfterFunc(ctx, k.close)()
	if err := k.disableFragmentation(); err != nil {
		return PathMTU{}, err
	}
	p := pathProber{socket: k, nic: nic, to: to, timeout: mtuProbeTimeout + 2*roundTrip}
	shortest, longest := minIPv4MTU, min(ifi.MTU, maxIPLength)
	if to.Is6() {
		shortest = minIPv6MTU
	}
	first := p
	first.timeout += firstReplyTimeout / mtuProbeAttempts
	passes := first.longestAnswered([]int{min(shortest, longest)})
	if passes == 0 {
		return PathMTU{}, cmp.Or(ctx.Err(), ErrNoReply)
	}
	passes = max(passes, p.longestAnswered([]int{longest}))
	for fails := longest; fails-passes > 1; {
		lengths := lengthsBetween(passes, fails)
		passes = max(passes, p.longestAnswered(lengths))
		if i := slices.IndexFunc(lengths, func(n int) bool { return n > passes }); i >= 0 {
			fails = lengths[i]
		}
	}
	// If the path has reported its MTU, the kernel refuses to send a longer packet.
	blackHole := passes < longest && !errors.Is(k.writeRequest(echoRequest{to: to}, nic, passes+1), unix.EMSGSIZE)
	return PathMTU{Bytes: passes, BlackHole: blackHole}, ctx.Err()
}

// lengthsBetween returns up to lengthsPerStep evenly spaced numbers that are greater than low and less than high, in
// ascending order.
func lengthsBetween(low, high int) []int {
	step := (high - low + lengthsPerStep) / (lengthsPerStep + 1)
	var lengths []int
	for n := low + step; n < high; n += step {
		lengths = append(lengths, n)
	}
	return lengths
}

// pathProber sends echo requests to one address. The sequence number of a request is its length.
type pathProber struct {
	socket  *socket
	nic     string
	to      netip.Addr
	timeout time.Duration
}

// longestAnswered returns the greatest of the lengths for which a request is answered, or 0 if there is none. It
// repeats the longer requests, so that ordinary packet loss is not mistaken for a smaller MTU.
func (p pathProber) longestAnswered(lengths []int) int {
	longest := 0
	for range mtuProbeAttempts {
		outstanding := 0
		for _, n := range lengths {
			if n > longest && p.socket.writeRequest(echoRequest{to: p.to, seq: uint64(n)}, p.nic, n) == nil {
				outstanding++
			}
		}
		_ = p.socket.conn.SetReadDeadline(time.Now().Add(p.timeout))
		p.socket.awaitReplies(outstanding, func(from netip.Addr, seq uint64) {
			if from == p.to && slices.Contains(lengths, int(seq)) {
				longest = max(longest, int(seq))
			}
		})
	}
	return longest
}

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
