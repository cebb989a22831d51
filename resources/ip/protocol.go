package ip

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/mdlayher/ethernet"
	"golang.org/x/net/bpf"
)

// protocol builds and parses the frames that probe for and announce an address. It is implemented by ARP for
// IPv4 (arp.go) and by neighbor discovery for IPv6 (ndp.go).
type protocol interface {
	// description returns the protocol's name with its indefinite article, for error messages.
	description() string
	// etherType returns the EtherType of the protocol's frames (packet(7)).
	etherType() ethernet.EtherType
	// filter returns a BPF program that accepts all frames that may be conflicts, and as few others as
	// possible.
	filter() []bpf.Instruction
	// mentionedAddrs returns the IP addresses that a frame refers to. conflictingMAC is called only for these.
	mentionedAddrs(frame []byte) []netip.Addr
	// multicastGroups returns the Ethernet multicast addresses to join while probing for addr.
	multicastGroups(addr netip.Addr) ([]net.HardwareAddr, error)
	// probeFrame returns a frame that asks whether any machine has addr, without claiming the address.
	probeFrame(own net.HardwareAddr, addr netip.Addr) (frame, error)
	// announcementFrames returns the frames that make neighbors send traffic for addr to the hardware address
	// own. The argument router tells whether this node forwards packets, which IPv6 advertisements must state
	// correctly.
	announcementFrames(own net.HardwareAddr, addr netip.Addr, router bool) ([]frame, error)
	// conflictingMAC returns the hardware address of another host if the frame shows that it has addr or is
	// about to use it, and otherwise nil. A malformed frame is not a conflict.
	conflictingMAC(frame []byte, own net.HardwareAddr, addr netip.Addr) net.HardwareAddr
	// mayBeStale reports whether a conflicting frame could be the previous active node's last announcement
	// instead of a reply to the probe.
	mayBeStale(frame []byte) bool
	// isProbe reports whether a conflicting frame only asks for the address.
	isProbe(frame []byte) bool
}

// protocolOf returns the protocol for the family of addr.
func protocolOf(addr netip.Addr) protocol {
	if addr.Is4() {
		return arpProtocol{}
	}
	return ndpProtocol{}
}

// frame is an encoded Ethernet frame with its destination address.
type frame struct {
	to   net.HardwareAddr
	data []byte
}

func newFrame(s protocol, to, from net.HardwareAddr, payload []byte) (frame, error) {
	f := ethernet.Frame{Destination: to, Source: from, EtherType: s.etherType(), Payload: payload}
	data, err := f.MarshalBinary()
	if err != nil {
		return frame{}, fmt.Errorf("cannot build %s frame: %w", s.description(), err)
	}
	return frame{to: to, data: data}, nil
}
