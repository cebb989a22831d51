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

// arpProtocol is ARP, for IPv4 (RFC 826, RFC 5227).
type arpProtocol struct{}

func (arpProtocol) description() string                                    { return "an ARP" }
func (arpProtocol) etherType() ethernet.EtherType                          { return ethernet.EtherTypeARP }
func (arpProtocol) multicastGroups(netip.Addr) ([]net.HardwareAddr, error) { return nil, nil }

// Where the protocol addresses of an ARP packet over Ethernet are in a frame (RFC 826).
const (
	offARPSender = 14 + 14
	offARPTarget = 14 + 24
)

// filter lets in all: the socket is given nothing but ARP.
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
	// A request with sender address zero, so that no neighbour's cache is touched (RFC 5227 1.1).
	return encodeARP(arp.OperationRequest, own, netip.IPv4Unspecified(), make(net.HardwareAddr, 6), a)
}

// announcementFrames has both forms, since hosts differ in which they accept: a request with target hardware address zero
// (RFC 5227 2.3), and a reply. The reply's target is our own hardware address: Linux takes one with a broadcast target
// for unsolicited and ignores it for a second after the entry last changed (locktime, arp(7)).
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

// conflictingMAC: whoever has the address, or probes for it too (RFC 5227 2.1.1).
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

// mayBeStale is false for an answer to our question: that names no sender as its target (RFC 826).
func (arpProtocol) mayBeStale(b []byte) bool {
	for _, at := range []int{offARPSender, offARPTarget} {
		if len(b) < at+4 || bytes.Equal(b[at:at+4], make([]byte, 4)) {
			return false
		}
	}
	return true
}

// encodeARP makes a broadcast ethernet frame with an ARP packet (RFC 826).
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
