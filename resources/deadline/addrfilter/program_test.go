//go:build integration

package addrfilter

import (
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

var other4, other6 = netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("fd00::2")

// The following functions return the part of a frame that begins with the EtherType.

func ipv4(from, to netip.Addr, udp ...byte) []byte {
	return ipv4WithProtocol(from, to, unix.IPPROTO_UDP, udp...)
}

func ipv4WithProtocol(from, to netip.Addr, protocol byte, payload ...byte) []byte {
	b := slices.Concat([]byte{8, 0, 0x45, 0, 0, 0, 0, 0, 0, 0, 64, protocol, 0, 0}, from.AsSlice(), to.AsSlice())
	binary.BigEndian.PutUint16(b[4:], uint16(20+len(payload)))
	sum := 0
	for word := range slices.Chunk(b[2:], 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	binary.BigEndian.PutUint16(b[12:], ^uint16(sum%0xffff))
	return append(b, payload...)
}

func ipv6(from, to netip.Addr, next byte, payload ...byte) []byte {
	return slices.Concat([]byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, byte(len(payload)), next, 255}, from.AsSlice(), to.AsSlice(), payload)
}

func arp(hardwareSize byte, sender, target netip.Addr) []byte {
	hardware := make([]byte, hardwareSize)
	return slices.Concat([]byte{8, 6, 0, 1, 8, 0, hardwareSize, 4, 0, 1}, hardware, sender.AsSlice(), hardware, target.AsSlice())
}

func ndp(icmpType byte, from, target netip.Addr, extensions ...byte) []byte {
	next, payload := byte(unix.IPPROTO_ICMPV6), append([]byte{icmpType, 7: 0}, target.AsSlice()...)
	for _, e := range slices.Backward(extensions) {
		next, payload = e, append([]byte{next, 1, 15: 0}, payload...)
	}
	return ipv6(from, netip.IPv6LinkLocalAllNodes(), next, payload...)
}

func priorityTags(n int, packet []byte) []byte {
	return append(slices.Repeat([]byte{0x81, 0, 0x20, 0}, n), packet...)
}

// TestVerdicts runs the programs separately, because with real traffic one would hide the faults of the other.
func TestVerdicts(t *testing.T) {
	enterNamespace(t)
	f := open(t)
	const in, out, bridged = 1, 2, 4 // where the packet is dropped
	extensions := []byte{unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_DSTOPTS}
	for _, c := range []struct {
		name    string
		packet  []byte
		dropped int
	}{
		{"IPv4 to", ipv4(other4, vip4), in},
		{"IPv4 from", ipv4(vip4, other4), out | bridged},
		{"other IPv4", ipv4(other4, other4), 0},
		{"IPv6 to", ipv6(other6, vip6, unix.IPPROTO_UDP), in},
		{"IPv6 from", ipv6(vip6, other6, unix.IPPROTO_UDP), out | bridged},
		{"other IPv6", ipv6(other6, other6, unix.IPPROTO_UDP), 0},
		{"truncated extension", ipv6(other6, vip6, unix.IPPROTO_HOPOPTS), in},
		{"ARP for", arp(6, other4, vip4), in},
		{"ARP from", arp(6, vip4, other4), out},
		{"InfiniBand ARP for", arp(20, other4, vip4), in},
		{"InfiniBand ARP from", arp(20, vip4, other4), out},
		{"ARP probe", arp(6, netip.IPv4Unspecified(), vip4), in},
		{"ARP announcement", arp(6, vip4, vip4), out},
		{"truncated ARP", arp(6, vip4, vip4)[:12], 0},
		{"solicitation for", ndp(neighborSolicitation, other6, vip6), in},
		{"solicitation from", ndp(neighborSolicitation, vip6, other6), out | bridged},
		{"solicitation with extensions", ndp(neighborSolicitation, other6, vip6, extensions...), in},
		{"advertisement", ndp(neighborAdvertisement, vip6, vip6), out},
		{"advertisement with extensions", ndp(neighborAdvertisement, other6, vip6, extensions...), out},
		{"other advertisement", ndp(neighborAdvertisement, other6, other6), 0},
		{"tagged IPv4", priorityTags(maxNesting, ipv4(other4, vip4)), in},
		{"tagged ARP", append([]byte{0x88, 0xa8, 0, 0}, arp(6, other4, vip4)...), in},
		{"tagged solicitation", priorityTags(2, ndp(neighborSolicitation, other6, vip6)), in},
		{"LLDP", []byte{0x88, 0xcc, 50: 0}, 0},
	} {
		// A bridged packet that has not passed the ingress program counts as translated; see TestRoutingToTheNextOwner.
		for from, want := range map[time.Duration]int{0: c.dropped, time.Minute: 0, -time.Hour: c.dropped &^ in} {
			must(t, f.Clear(vips))
			must(t, f.Set(blocks(from, from+time.Hour)))
			got := 0
			for where, h := range map[int]*hook{in: f.hooks[0], out: f.hooks[1], bridged: f.hooks[1]} {
				var skb [skbIngressIfindex/4 + 1]uint32
				if where != out {
					skb[skbIngressIfindex/4] = 2
				}
				verdict, err := h.copies[0].Run(&ebpf.RunOptions{Data: append(make([]byte, 12), c.packet...), Context: skb})
				must(t, err)
				if int32(verdict) != verdictNext {
					got |= where
				}
			}
			if got != want {
				t.Errorf("%s, deadline in %v: dropped in %03b, want %03b", c.name, from, got, want)
			}
		}
	}
}

// TestFraming delivers datagrams in forms that only real devices produce.
func TestFraming(t *testing.T) {
	n := newNetwork(t)
	tun := openTun(t, "tun0", unix.IFF_TUN)
	tap := openTun(t, "tap0", unix.IFF_TAP|unix.IFF_VNET_HDR)
	n.node.AddrAdd(t, "tun0", "10.0.1.1/24")
	n.node.AddrAdd(t, "tap0", "10.0.2.1/24")
	f := open(t)
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{Port: 9})
	must(t, err)
	defer conn.Close()
	ethernet := func(name string) []byte { return slices.Concat(n.link(name).HardwareAddr, n.eth0.From.MAC) }
	for _, c := range []struct {
		name, from string
		device     io.Writer
		size       uint16
		frame      func([]byte) []byte
	}{
		{"no link-layer header", "10.0.1.2", tun, 16, func(p []byte) []byte { return p[2:] }},
		{"one priority tag", "10.0.0.2", n.eth0, 16, func(p []byte) []byte { return append(ethernet("eth0"), priorityTags(1, p)...) }},
		{"three priority tags", "10.0.0.2", n.eth0, 16, func(p []byte) []byte { return append(ethernet("eth0"), priorityTags(3, p)...) }},
		// Of a frame that is larger than a page, only virtio_net_hdr.hdr_len bytes are linear.
		{"IP header in a fragment", "10.0.2.2", tap, 8000, func(p []byte) []byte { return slices.Concat([]byte{2: 14, 9: 0}, ethernet("tap0"), p) }},
	} {
		for i, from := range []time.Duration{0, time.Minute} {
			must(t, f.Set(blocks(from, time.Hour)))
			udp := make([]byte, c.size)
			copy(udp, []byte{0, 9, 0, 9, byte(c.size >> 8), byte(c.size), 0, 0, byte(i)})
			_, err := c.device.Write(c.frame(ipv4(netip.MustParseAddr(c.from), vip4, udp...)))
			must(t, err)
			n.probe(n.eth0) // the datagram has been processed
		}
		must(t, conn.SetReadDeadline(time.Now().Add(patience)))
		got := make([]byte, 1)
		if _, err := conn.Read(got); err != nil || got[0] != 1 {
			t.Fatalf("%s: received datagram %d, want only datagram 1: %v", c.name, got[0], err)
		}
	}

	// On the way out, the first IPv4 packet on the tunnel must be the one that is sent after the block.
	out, err := net.DialUDP("udp4", &net.UDPAddr{IP: vip4.AsSlice()}, &net.UDPAddr{IP: net.IPv4(10, 0, 1, 2), Port: 9})
	must(t, err)
	defer out.Close()
	for i, from := range []time.Duration{0, time.Minute} {
		must(t, f.Set(blocks(from, time.Hour)))
		_, err := out.Write([]byte{byte(i)})
		must(t, err)
	}
	must(t, tun.SetReadDeadline(time.Now().Add(patience)))
	packet := make([]byte, 1500)
	for packet[0] != 0x45 {
		_, err := tun.Read(packet)
		must(t, err)
	}
	if packet[28] != 1 {
		t.Error("a packet from a blocked address left through the tunnel")
	}
}

func openTun(t *testing.T, name string, flags uint16) *os.File {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Skipf("needs /dev/net/tun: %v", err)
	}
	req, err := unix.NewIfreq(name)
	must(t, err)
	req.SetUint16(flags | unix.IFF_NO_PI)
	must(t, unix.IoctlIfreq(fd, unix.TUNSETIFF, req))
	f := os.NewFile(uintptr(fd), name)
	t.Cleanup(func() { f.Close() })
	run(t, "ip", "link", "set", name, "up")
	return f
}
