//go:build integration

package addrfilter

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/icmp"
	xipv6 "golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// host holds the permanent addresses of one end of a link.
type host struct {
	MAC        net.HardwareAddr
	IPv4, IPv6 netip.Addr
}

// answer says which probes for an address were answered.
type answer struct{ Neighbour, Echo bool }

func (a answer) Any() bool { return a.Neighbour || a.Echo }

// prober sends frames straight to the node's hardware address.
type prober struct {
	conn     *packet.Conn
	From, To host
}

func (p *prober) Write(frame []byte) (int, error) {
	return p.conn.WriteTo(frame, &packet.Addr{HardwareAddr: p.To.MAC})
}

// Probe returns the node's answers for the virtual IPs. Silence needs no timeout, because the node processes frames in
// order, and the last probe is for its permanent address.
func (p *prober) Probe() (map[netip.Addr]answer, error) {
	// The first exchange tells the node where to send echo replies.
	if _, err := p.exchange(p.solicit(p.To.IPv6)); err != nil {
		return nil, err
	}
	return p.exchange(p.whoHas(vip4), p.solicit(vip6),
		ipv4WithProtocol(p.From.IPv4, vip4, unix.IPPROTO_ICMP, 8, 0, 0xf7, 0xff, 0, 0, 0, 0),
		p.icmpv6(vip6, xipv6.ICMPTypeEchoRequest, make([]byte, 4)))
}

func (p *prober) exchange(packets ...[]byte) (map[netip.Addr]answer, error) {
	for _, b := range append(packets, p.whoHas(p.To.IPv4)) {
		if _, err := p.Write(slices.Concat(p.To.MAC, p.From.MAC, b)); err != nil {
			return nil, err
		}
	}
	err := p.conn.SetReadDeadline(time.Now().Add(time.Second))
	var v4, v6 answer
	for err == nil {
		b := make([]byte, 128)
		_, _, err = p.conn.ReadFrom(b)
		has := func(offset int, a netip.Addr) bool { return bytes.HasPrefix(b[offset:], a.AsSlice()) }
		switch etherType := binary.BigEndian.Uint16(b[12:]); {
		case !bytes.HasPrefix(b, p.From.MAC):
		case etherType == unix.ETH_P_ARP && b[21] == 2:
			if has(28, p.To.IPv4) {
				return map[netip.Addr]answer{vip4: v4, vip6: v6}, nil
			}
			v4.Neighbour = v4.Neighbour || has(28, vip4)
		case etherType == unix.ETH_P_IP:
			v4.Echo = v4.Echo || has(26, vip4)
		case etherType == unix.ETH_P_IPV6 && b[54] == neighborAdvertisement:
			v6.Neighbour = v6.Neighbour || has(62, vip6)
		case etherType == unix.ETH_P_IPV6 && b[54] == byte(xipv6.ICMPTypeEchoReply):
			v6.Echo = v6.Echo || has(22, vip6)
		}
	}
	return nil, err
}

func (p *prober) whoHas(target netip.Addr) []byte {
	b := arp(6, p.From.IPv4, target)
	copy(b[2+arpSize:], p.From.MAC)
	return b
}

func (p *prober) solicit(target netip.Addr) []byte {
	return p.icmpv6(netip.IPv6LinkLocalAllNodes(), neighborSolicitation, slices.Concat(make([]byte, 4), target.AsSlice(), []byte{1, 1}, p.From.MAC))
}

func (p *prober) icmpv6(to netip.Addr, kind xipv6.ICMPType, body []byte) []byte {
	m := icmp.Message{Type: kind, Body: &icmp.RawBody{Data: body}}
	b, _ := m.Marshal(icmp.IPv6PseudoHeader(p.From.IPv6.AsSlice(), to.AsSlice())) // a raw body is always valid
	return ipv6(p.From.IPv6, to, unix.IPPROTO_ICMPV6, b...)
}
