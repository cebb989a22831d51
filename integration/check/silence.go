package check

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// silenceTest finds the addresses that the local node lists but demonstrably does not answer for.
type silenceTest struct {
	wire *DirectProber
	nl   *netlink.Handle
	udp  int // a dual-stack socket that sends to itself
	port int
}

func newSilenceTest(wire *DirectProber, nl *netlink.Handle) (*silenceTest, error) {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open a UDP socket: %w", err)
	}
	var bound unix.Sockaddr
	if err = unix.Bind(fd, &unix.SockaddrInet6{}); err == nil {
		bound, err = unix.Getsockname(fd)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("bind a UDP socket: %w", err)
	}
	return &silenceTest{wire: wire, nl: nl, udp: fd, port: bound.(*unix.SockaddrInet6).Port}, nil
}

func (s *silenceTest) close() { unix.Close(s.udp) }

// silent returns those of the addresses that answer neither the node itself nor probes on its public link. The local
// test comes first, so that an address that works causes no traffic.
func (s *silenceTest) silent(vips []netip.Addr) []netip.Addr {
	if vips = slices.DeleteFunc(vips, s.answersLocally); len(vips) == 0 {
		return nil
	}
	answers, err := s.wire.Probe(vips...)
	if err != nil && !s.isUnplugged() {
		return nil
	}
	return slices.DeleteFunc(vips, func(vip netip.Addr) bool { return answers[vip].Any() || s.answersLocally(vip) })
}

// answersLocally reports whether a datagram to vip arrives. Its source is vip too, so the kernel refuses to send it once
// the address is gone, instead of looking for the address on the network.
func (s *silenceTest) answersLocally(vip netip.Addr) bool {
	addr := vip.As16()
	_ = unix.Sendmsg(s.udp, addr[:], unix.PktInfo6(&unix.Inet6Pktinfo{Addr: addr}), &unix.SockaddrInet6{Addr: addr, Port: s.port}, 0)
	for {
		var got [16]byte
		if _, err := unix.Read(s.udp, got[:]); err != nil || got == addr {
			return err == nil
		}
	}
}

// isUnplugged reports whether the public link is known to have no carrier.
func (s *silenceTest) isUnplugged() bool {
	links, _ := s.nl.LinkList()
	return slices.ContainsFunc(links, func(l netlink.Link) bool {
		return slices.Equal(l.Attrs().HardwareAddr, s.wire.To.MAC) && l.Attrs().RawFlags&unix.IFF_LOWER_UP == 0
	})
}
