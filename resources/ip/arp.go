package ip

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"golang.org/x/net/bpf"
)

// arpProtocol implements protocol for IPv4 with ARP (RFC 826, RFC 5227).
type arpProtocol struct{}

func (arpProtocol) description() string                                    { return "an ARP" }
func (arpProtocol) etherType() ethernet.EtherType                          { return ethernet.EtherTypeARP }
func (arpProtocol) multicastGroups(netip.Addr) ([]net.HardwareAddr, error) { return nil, nil }

// These are the offsets of the sender and target IP addresses in an Ethernet frame that carries an ARP packet
// (RFC 826).
const (
	offARPSender = 14 + 14
	offARPTarget = 14 + 24
)

// filter accepts every frame, because the socket receives only ARP.
func (arpProtocol) filter() []bpf.Instruction {
	return []bpf.Instruction{bpf.RetConstant{Val: 1 << 16}}
}

func (arpProtocol) mentionedAddrs(b []byte) []netip.Addr {
	if len(b) < offARPTarget+4 {
		return nil
	}
	return []netip.Addr{netip.AddrFrom4([4]byte(b[offARPSender:])), netip.AddrFrom4([4]byte(b[offARPTarget:]))}
}

func (arpProtocol) probeFrame(own net.HardwareAddr, a netip.Addr) (frame, error) {
	// The sender address is zero so that the request does not update any neighbor's cache (RFC 5227 1.1).
	return encodeARP(arp.OperationRequest, own, netip.IPv4Unspecified(), make(net.HardwareAddr, 6), a)
}

// announcementFrames returns both a request with a zero target hardware address (RFC 5227 2.3) and a reply,
// because hosts differ in which form they accept. The reply's target is this node's own hardware address. Linux
// treats a reply with a broadcast target as unsolicited, and ignores it for one second after the cache entry
// last changed (locktime in arp(7)).
func (arpProtocol) announcementFrames(own net.HardwareAddr, a netip.Addr, _ bool) ([]frame, error) {
	request, err := encodeARP(arp.OperationRequest, own, a, make(net.HardwareAddr, 6), a)
	if err != nil {
		return nil, err
	}
	reply, err := encodeARP(arp.OperationReply, own, a, own, a)
	if err != nil {
		return nil, err
	}
	return []frame{request, reply}, nil
}

// conflictingMAC returns the sender of a packet that is sent from addr or probes for it (RFC 5227 2.1.1).
func (arpProtocol) conflictingMAC(b []byte, own net.HardwareAddr, addr netip.Addr) net.HardwareAddr {
	var f ethernet.Frame
	var p arp.Packet
	if f.UnmarshalBinary(b) != nil || f.EtherType != ethernet.EtherTypeARP || p.UnmarshalBinary(f.Payload) != nil {
		return nil
	}
	if p.HardwareAddrLength != 6 || p.IPLength != 4 || bytes.Equal(p.SenderHardwareAddr, own) {
		return nil
	}
	probing := p.Operation == arp.OperationRequest && p.SenderIP == netip.IPv4Unspecified() && p.TargetIP == addr
	if p.SenderIP != addr && !probing {
		return nil
	}
	return p.SenderHardwareAddr
}

// mayBeStale returns false if the sender or target IP address is zero. Such a packet is another machine's probe
// or a reply to a probe, whose target is the probe's zero sender address (RFC 826).
func (arpProtocol) mayBeStale(b []byte) bool {
	for _, at := range []int{offARPSender, offARPTarget} {
		if len(b) < at+4 || bytes.Equal(b[at:at+4], make([]byte, 4)) {
			return false
		}
	}
	return true
}

func (arpProtocol) isProbe(b []byte) bool {
	return len(b) >= offARPSender+4 && bytes.Equal(b[offARPSender:offARPSender+4], make([]byte, 4))
}

// encodeARP builds a broadcast Ethernet frame that contains an ARP packet (RFC 826).
func encodeARP(op arp.Operation, hw net.HardwareAddr, ip netip.Addr, thw net.HardwareAddr, tip netip.Addr) (frame, error) {
	p, err := arp.NewPacket(op, hw, ip, thw, tip)
	if err != nil {
		return frame{}, fmt.Errorf("cannot build an ARP packet: %w", err)
	}
	body, err := p.MarshalBinary()
	if err != nil {
		return frame{}, fmt.Errorf("cannot build an ARP packet: %w", err)
	}
	return newFrame(arpProtocol{}, ethernet.Broadcast, hw, body)
}
