package doctor

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/heartbeat/ping"
	"github.com/picket-ha/picket/internal/netif"
)

// roundTripSamples is the number of TCP connections from which the round-trip time of a path is taken.
const roundTripSamples = 5

// probePaths examines the paths to up to maxDials peer addresses concurrently.
func probePaths(ctx context.Context, addrs []peerAddr, links []LinkFacts, port int) []TCPFacts {
	addrs = addrs[:min(len(addrs), maxDials)]
	out := make([]TCPFacts, len(addrs))
	var wg sync.WaitGroup
	for i, to := range addrs {
		wg.Go(func() { out[i] = probePath(ctx, to, findLink(links, to.iface), port) })
	}
	wg.Wait()
	return out
}

// probePath connects to a peer's port through one link, and measures the round-trip time and the path MTU. The
// round-trip time comes from TCP, because many cloud networks block ICMP by default.
func probePath(ctx context.Context, to peerAddr, link LinkFacts, port int) TCPFacts {
	facts := TCPFacts{Peer: to.peer, Interface: to.iface, Addr: to.addr}
	addr, err := netip.ParseAddr(to.addr)
	if err != nil {
		facts.Err = firstLine(err.Error())
		return facts
	}
	var samples []time.Duration
	for range roundTripSamples {
		var sample time.Duration
		if sample, err = timeHandshake(ctx, link, netip.AddrPortFrom(addr, uint16(port))); err != nil {
			break
		}
		samples = append(samples, sample)
	}
	if len(samples) == 0 {
		facts.Err, facts.RouteInterface = describeDialError(err), routeInterface(link.Prefix.Addr(), addr)
		facts.NoRoute = link.Up && link.Prefix.IsValid() && !link.Prefix.Contains(addr) && netif.LacksRouteThrough(link.Interface, link.Prefix.Addr(), addr)
		return facts
	}
	slices.Sort(samples)
	facts.RoundTrip = max(samples[len(samples)/2], time.Microsecond)
	if facts.MTU, err = ping.MeasurePathMTU(ctx, to.iface, link.Prefix.Addr(), addr, facts.RoundTrip); err != nil {
		facts.NoMTU = firstLine(err.Error())
	}
	return facts
}

// timeHandshake opens a TCP connection through link and closes it without sending anything. It returns the round-trip
// time that the kernel measured, which does not include the time for which either process waited for a CPU.
func timeHandshake(ctx context.Context, link LinkFacts, to netip.AddrPort) (time.Duration, error) {
	d := net.Dialer{Timeout: dialTimeout}
	if link.Prefix.IsValid() {
		d.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(link.Prefix.Addr(), 0))
	}
	d.Control = func(_, _ string, raw syscall.RawConn) error {
		// Before Linux 5.7, this requires CAP_NET_RAW. The routing table then selects the interface.
		return raw.Control(func(fd uintptr) { _ = unix.BindToDevice(int(fd), link.Interface) })
	}
	c, err := d.DialContext(ctx, "tcp", to.String())
	if err != nil {
		return 0, err
	}
	defer c.Close()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	var info *unix.TCPInfo
	controlErr := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err = errors.Join(controlErr, err); err != nil {
		return 0, err
	}
	return time.Duration(info.Rtt) * time.Microsecond, nil
}

func describeDialError(err error) string {
	var ne net.Error
	switch {
	case errors.As(err, &ne) && ne.Timeout():
		return "no response within 2 s"
	case errors.Is(err, unix.ECONNREFUSED):
		return "connection refused: nothing is listening, or a firewall rejects the connection"
	}
	var sys *os.SyscallError
	if errors.As(err, &sys) {
		return sys.Err.Error()
	}
	return firstLine(err.Error())
}
