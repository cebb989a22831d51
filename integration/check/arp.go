package check

import (
	"encoding/binary"
	"net"
	"net/netip"
)

const (
	etherTypeARP = 0x0806
	arpFrameLen  = 14 + 28 // Ethernet header and an ARP packet for IPv4 (RFC 826)
)

// arpProbe implements neighbourProbe for IPv4 (RFC 826). mac and ip are the prober's addresses.
type arpProbe struct {
	mac     net.HardwareAddr
	ip, vip netip.Addr
}

func (arpProbe) destination() net.HardwareAddr {
	return net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
}

// request returns the broadcast ARP request "who has vip, tell ip" (RFC 826).
func (p arpProbe) request() []byte {
	b := make([]byte, arpFrameLen)
	for i := range 6 {
		b[i] = 0xff
	}
	copy(b[6:], p.mac)
	binary.BigEndian.PutUint16(b[12:], etherTypeARP)
	copy(b[14:], []byte{0, 1, 8, 0, 6, 4, 0, 1}) // Ethernet, IPv4, address lengths, request
	copy(b[22:], p.mac)
	copy(b[28:], p.ip.AsSlice())
	copy(b[38:], p.vip.AsSlice())
	return b
}

// parseReply returns the sender's MAC address if b is a reply to this prober, and "" otherwise. A gratuitous
// reply is broadcast and does not show which host responds to requests. Only a reply that is addressed to the
// prober can be attributed to a probe.
func (p arpProbe) parseReply(b []byte) string {
	if len(b) < arpFrameLen || binary.BigEndian.Uint16(b[12:]) != etherTypeARP || binary.BigEndian.Uint16(b[20:]) != 2 {
		return ""
	}
	sender, _ := netip.AddrFromSlice(b[28:32])
	target, _ := netip.AddrFromSlice(b[38:42])
	if sender != p.vip || target != p.ip || string(b[32:38]) != string(p.mac) {
		return ""
	}
	return net.HardwareAddr(b[22:28]).String()
}
