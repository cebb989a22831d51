package check

import (
	"encoding/binary"
	"net"
	"net/netip"
)

const (
	etherTypeIPv6 = 0x86dd
	// ndpFrameLen is the length of an Ethernet header, an IPv6 header (RFC 8200) and a neighbour solicitation
	// or advertisement (RFC 4861 4.3, 4.4) without options.
	ndpFrameLen = 14 + 40 + 24

	icmpv6Solicit   = 135
	icmpv6Advertise = 136
	optSource       = 1 // link-layer address options (RFC 4861 4.6.1)
	optTarget       = 2
	flagSolicited   = 0x40
)

// ndpProbe implements neighbourProbe for IPv6 (RFC 4861 7.2.2). mac and ip are the prober's addresses.
type ndpProbe struct {
	mac     net.HardwareAddr
	ip, vip netip.Addr
}

// multicastGroup returns the solicited-node multicast address of the VIP (RFC 4291 2.7.1).
func (p ndpProbe) multicastGroup() [16]byte {
	v := p.vip.As16()
	return [16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff, 13: v[13], 14: v[14], 15: v[15]}
}

// destination returns the Ethernet address of the multicast group (RFC 2464 7).
func (p ndpProbe) destination() net.HardwareAddr {
	g := p.multicastGroup()
	return net.HardwareAddr{0x33, 0x33, g[12], g[13], g[14], g[15]}
}

// request returns the neighbour solicitation. It includes the prober's link-layer address, so that a host can
// reply without resolving it first.
func (p ndpProbe) request() []byte {
	b := make([]byte, ndpFrameLen+8)
	copy(b, p.destination())
	copy(b[6:], p.mac)
	binary.BigEndian.PutUint16(b[12:], etherTypeIPv6)
	b[14] = 6 << 4
	binary.BigEndian.PutUint16(b[18:], 24+8)
	b[20], b[21] = 58, 255
	copy(b[22:], p.ip.AsSlice())
	g := p.multicastGroup()
	copy(b[38:], g[:])
	b[54] = icmpv6Solicit
	copy(b[62:], p.vip.AsSlice())
	b[78], b[79] = optSource, 1
	copy(b[80:], p.mac)
	binary.BigEndian.PutUint16(b[56:], icmpv6Checksum(b[22:54], b[54:]))
	return b
}

// parseReply returns the sender's MAC address if b is a solicited advertisement that is addressed to this
// prober, and "" otherwise. An unsolicited advertisement goes to all hosts and does not show which host
// responds to solicitations.
func (p ndpProbe) parseReply(b []byte) string {
	if len(b) < ndpFrameLen || binary.BigEndian.Uint16(b[12:]) != etherTypeIPv6 || b[20] != 58 || b[21] != 255 ||
		b[54] != icmpv6Advertise || b[58]&flagSolicited == 0 || string(b[:6]) != string(p.mac) {
		return ""
	}
	to, _ := netip.AddrFromSlice(b[38:54])
	target, _ := netip.AddrFromSlice(b[62:78])
	if to != p.ip || target != p.vip {
		return ""
	}
	if len(b) >= ndpFrameLen+8 && b[78] == optTarget && b[79] == 1 {
		return net.HardwareAddr(b[80:86]).String()
	}
	return net.HardwareAddr(b[6:12]).String()
}

// icmpv6Checksum returns the checksum over both addresses, the length, the protocol and the message (RFC 8200
// 8.1).
func icmpv6Checksum(addrs, msg []byte) uint16 {
	return checksum(addrs, []byte{0, 0, byte(len(msg) >> 8), byte(len(msg)), 0, 0, 0, 58}, msg)
}

// checksum returns the Internet checksum of parts that have even lengths (RFC 1071).
func checksum(parts ...[]byte) uint16 {
	var sum uint32
	for _, part := range parts {
		for i := 0; i+1 < len(part); i += 2 {
			sum += uint32(binary.BigEndian.Uint16(part[i:]))
		}
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}
