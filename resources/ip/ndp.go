package ip

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/ndp"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
)

// ndpProtocol implements protocol for IPv6 with neighbor discovery (RFC 4861) and duplicate address detection
// (RFC 4862 5.4).
type ndpProtocol struct{}

// These constants describe a neighbor discovery message in an Ethernet frame. They assume that there are no
// IPv6 extension headers: Linux and other systems drop such messages with a fragment header (RFC 6980), and no
// other extension header is used in practice.
const (
	offEtherType  = 12           // in the Ethernet header
	offIPv6       = 14           // IPv6 header (RFC 8200 3)
	offNextHeader = offIPv6 + 6  // Next Header field
	offICMPv6     = offIPv6 + 40 // ICMPv6 message (RFC 4443 2.1)
	// hopLimit proves that a message was not forwarded. Receivers drop messages with any other hop limit (RFC
	// 4861 7.1).
	hopLimit   = 255
	protoICMP6 = 58
)

// allNodes is the multicast group that every IPv6 host joins (RFC 4291 2.7.1).
var allNodes = netip.MustParseAddr("ff02::1")

func (ndpProtocol) description() string           { return "a neighbor discovery" }
func (ndpProtocol) etherType() ethernet.EtherType { return ethernet.EtherTypeIPv6 }

// filter accepts only neighbor solicitations and advertisements. Without it, the socket would receive every
// IPv6 packet on the interface.
func (ndpProtocol) filter() []bpf.Instruction {
	const no = 3 // The jump skips no+1 instructions to reach the last one, which drops the frame.
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: offNextHeader, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: protoICMP6, SkipTrue: no + 1},
		bpf.LoadAbsolute{Off: offICMPv6, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(ipv6.ICMPTypeNeighborSolicitation), SkipTrue: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(ipv6.ICMPTypeNeighborAdvertisement), SkipTrue: 1},
		bpf.RetConstant{Val: 1 << 16},
		bpf.RetConstant{Val: 0},
	}
}

// mentionedAddrs returns the source address and the target address, which follows the first 8 bytes of the
// message (RFC 4861 4.3 and 4.4).
func (ndpProtocol) mentionedAddrs(b []byte) []netip.Addr {
	if len(b) < offICMPv6+24 {
		return nil
	}
	return []netip.Addr{netip.AddrFrom16([16]byte(b[offIPv6+8:])), netip.AddrFrom16([16]byte(b[offICMPv6+8:]))}
}

// multicastGroups returns the solicited-node group of addr, to which another host that is about to use the
// address sends its probe (RFC 4862 5.4.3). Replies go to ff02::1, which the kernel has already joined.
func (ndpProtocol) multicastGroups(addr netip.Addr) ([]net.HardwareAddr, error) {
	g, err := ndp.SolicitedNodeMulticast(addr)
	if err != nil {
		return nil, fmt.Errorf("cannot determine the solicited-node multicast group: %w", err)
	}
	return []net.HardwareAddr{multicastMAC(g)}, nil
}

// multicastMAC returns the Ethernet address of an IPv6 multicast group (RFC 2464 7).
func multicastMAC(group netip.Addr) net.HardwareAddr {
	b := group.As16()
	return net.HardwareAddr{0x33, 0x33, b[12], b[13], b[14], b[15]}
}

// probeFrame returns a neighbor solicitation from the unspecified address (RFC 4862 5.4.2). It has no
// link-layer address option, so that it does not update any neighbor's cache.
func (s ndpProtocol) probeFrame(own net.HardwareAddr, addr netip.Addr) (frame, error) {
	to, err := ndp.SolicitedNodeMulticast(addr)
	if err != nil {
		return frame{}, fmt.Errorf("cannot determine the solicited-node multicast group: %w", err)
	}
	return s.encode(own, netip.IPv6Unspecified(), to, &ndp.NeighborSolicitation{TargetAddress: addr})
}

// announcementFrames returns an unsolicited neighbor advertisement to all nodes. Its override flag makes
// neighbors replace the hardware address that they have cached (RFC 4861 7.2.6).
func (s ndpProtocol) announcementFrames(own net.HardwareAddr, addr netip.Addr, router bool) ([]frame, error) {
	f, err := s.encode(own, addr, allNodes, &ndp.NeighborAdvertisement{
		Router:        router,
		Override:      true,
		TargetAddress: addr,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: own}},
	})
	return []frame{f}, err
}

// conflictingMAC returns the hardware address of a host that advertises addr, sends from it, or probes for it
// from the unspecified address (RFC 4862 5.4.3 and 5.4.4). It does not verify the ICMPv6 checksum, because the
// Ethernet checksum has already been verified.
func (ndpProtocol) conflictingMAC(b []byte, own net.HardwareAddr, addr netip.Addr) net.HardwareAddr {
	if len(b) < offICMPv6+4 || binary.BigEndian.Uint16(b[offEtherType:]) != uint16(ethernet.EtherTypeIPv6) ||
		b[offIPv6]>>4 != 6 || b[offNextHeader] != protoICMP6 || b[offNextHeader+1] != hopLimit || b[offICMPv6+1] != 0 {
		return nil
	}
	size := int(binary.BigEndian.Uint16(b[offIPv6+4:]))
	if size > len(b)-offICMPv6 {
		return nil
	}
	m, err := ndp.ParseMessage(b[offICMPv6 : offICMPv6+size])
	if err != nil {
		return nil
	}
	from, _ := netip.AddrFromSlice(b[offIPv6+8 : offIPv6+24])
	mac := net.HardwareAddr(bytes.Clone(b[6:12]))
	switch m := m.(type) {
	case *ndp.NeighborAdvertisement:
		if m.TargetAddress != addr && from != addr {
			return nil
		}
		for _, o := range m.Options {
			// A proxy or load balancer replies with the hardware address of the machine that really has the
			// address.
			if l, ok := o.(*ndp.LinkLayerAddress); ok && l.Direction == ndp.Target {
				mac = l.Addr
			}
		}
	case *ndp.NeighborSolicitation:
		if from != addr && (m.TargetAddress != addr || !from.IsUnspecified()) {
			return nil
		}
	default:
		return nil
	}
	if bytes.Equal(mac, own) || bytes.Equal(b[6:12], own) {
		return nil // A switch has reflected this node's own frame.
	}
	return mac
}

// mayBeStale returns true for every message except another machine's probe, which has no source address. A
// reply to a probe cannot be distinguished from an announcement (RFC 4861 7.2.4).
func (ndpProtocol) mayBeStale(b []byte) bool {
	return len(b) >= offICMPv6 && !bytes.Equal(b[offIPv6+8:offIPv6+24], make([]byte, 16))
}

func (s ndpProtocol) isProbe(b []byte) bool { return len(b) >= offICMPv6 && !s.mayBeStale(b) }

// encode builds an Ethernet frame that carries m to the multicast group to.
func (s ndpProtocol) encode(own net.HardwareAddr, from, to netip.Addr, m ndp.Message) (frame, error) {
	body, err := ndp.MarshalMessageChecksum(m, from, to)
	if err != nil {
		return frame{}, fmt.Errorf("cannot build a neighbor discovery message: %w", err)
	}
	head := make([]byte, 40, 40+len(body))
	head[0] = 6 << 4
	binary.BigEndian.PutUint16(head[4:], uint16(len(body)))
	head[6], head[7] = protoICMP6, hopLimit
	copy(head[8:], from.AsSlice())
	copy(head[24:], to.AsSlice())
	return newFrame(s, multicastMAC(to), own, append(head, body...))
}
