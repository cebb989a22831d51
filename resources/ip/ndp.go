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

// ndpProtocol is neighbour discovery (RFC 4861) and duplicate address detection (RFC 4862 5.4), for IPv6.
type ndpProtocol struct{}

// Layout of a neighbour discovery message in an ethernet frame. Its header has no extensions: Linux
// and others drop what comes with a fragment header (RFC 6980), and nobody sends another.
const (
	offEtherType  = 12           // of the ethernet header
	offIPv6       = 14           // the IPv6 header (RFC 8200 3)
	offNextHeader = offIPv6 + 6  // its next header
	offICMPv6     = offIPv6 + 40 // the message (RFC 4443 2.1)
	// hopLimit shows that a message was not forwarded: receivers drop any other (RFC 4861 7.1).
	hopLimit   = 255
	protoICMP6 = 58
)

// allNodes is ff02::1, which every IPv6 host hears (RFC 4291 2.7.1).
var allNodes = netip.MustParseAddr("ff02::1")

func (ndpProtocol) description() string           { return "a neighbor discovery" }
func (ndpProtocol) etherType() ethernet.EtherType { return ethernet.EtherTypeIPv6 }

// filter lets in neighbour solicitations and advertisements. Without it the socket would be given
// every IPv6 packet of the interface.
func (ndpProtocol) filter() []bpf.Instruction {
	const no = 3 // instructions to the last one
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

// mentionedAddrs are the sender and the address that the message is about, which follows its first 8 bytes (RFC 4861 4.3 and
// 4.4).
func (ndpProtocol) mentionedAddrs(b []byte) []netip.Addr {
	if len(b) < offICMPv6+24 {
		return nil
	}
	return []netip.Addr{netip.AddrFrom16([16]byte(b[offIPv6+8:])), netip.AddrFrom16([16]byte(b[offICMPv6+8:]))}
}

// multicastGroups is the address's solicited-node group: another host that is about to take the address asks
// there (RFC 4862 5.4.3). Answers come to ff02::1, which the kernel has joined.
func (ndpProtocol) multicastGroups(addr netip.Addr) ([]net.HardwareAddr, error) {
	g, err := ndp.SolicitedNodeMulticast(addr)
	if err != nil {
		return nil, fmt.Errorf("cannot determine the solicited-node multicast group: %w", err)
	}
	return []net.HardwareAddr{multicastMAC(g)}, nil
}

// multicastMAC is the ethernet address of an IPv6 multicast group (RFC 2464 7).
func multicastMAC(group netip.Addr) net.HardwareAddr {
	b := group.As16()
	return net.HardwareAddr{0x33, 0x33, b[12], b[13], b[14], b[15]}
}

// probeFrame is a neighbour solicitation from the unspecified address (RFC 4862 5.4.2): it gives no
// link-layer address, so that no neighbour's cache is touched.
func (s ndpProtocol) probeFrame(own net.HardwareAddr, addr netip.Addr) (frame, error) {
	to, err := ndp.SolicitedNodeMulticast(addr)
	if err != nil {
		return frame{}, fmt.Errorf("cannot determine the solicited-node multicast group: %w", err)
	}
	return s.encode(own, netip.IPv6Unspecified(), to, &ndp.NeighborSolicitation{TargetAddress: addr})
}

// announcementFrames is an unsolicited neighbour advertisement to all nodes, with the override flag, so that
// a neighbour replaces the hardware address it has (RFC 4861 7.2.6).
func (s ndpProtocol) announcementFrames(own net.HardwareAddr, addr netip.Addr, router bool) ([]frame, error) {
	f, err := s.encode(own, addr, allNodes, &ndp.NeighborAdvertisement{
		Router:        router,
		Override:      true,
		TargetAddress: addr,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: own}},
	})
	return []frame{f}, err
}

// conflictingMAC: whoever advertises the address or speaks from it, or asks for it from the unspecified
// address as we do (RFC 4862 5.4.3 and 5.4.4). The checksum is not looked at: the ethernet's has been.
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
			// A proxy or a load balancer answers with another's address: that one has it.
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
		return nil // a switch gives us back what we sent
	}
	return mac
}

// mayBeStale is true for all but another machine's question without a sender: an answer to one looks like an
// announcement (RFC 4861 7.2.4).
func (ndpProtocol) mayBeStale(b []byte) bool {
	return len(b) >= offICMPv6 && !bytes.Equal(b[offIPv6+8:offIPv6+24], make([]byte, 16))
}

// encode puts a message into an ethernet frame to a multicast group.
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
