package ip

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/mdlayher/ethernet"
	"golang.org/x/net/bpf"
)

// protocol makes and reads the frames by which an address is probed for and announced: ARP for IPv4 (arp.go), neighbour
// discovery for IPv6 (ndp.go).
type protocol interface {
	// description is the protocol's name, for errors.
	description() string
	// etherType is what frames of the protocol carry (packet(7)).
	etherType() ethernet.EtherType
	// filter lets in the frames that conflict may use and, as far as it can tell, no others.
	filter() []bpf.Instruction
	// mentionedAddrs are those that a frame is about: conflict is asked for no other.
	mentionedAddrs(frame []byte) []netip.Addr
	// multicastGroups are the ethernet multicast addresses to join while a probe waits.
	multicastGroups(addr netip.Addr) ([]net.HardwareAddr, error)
	// probeFrame is the question whether somebody has the address. It claims nothing.
	probeFrame(own net.HardwareAddr, addr netip.Addr) (frame, error)
	// announcementFrames makes the neighbours send to own from now on. router says that this node forwards packets, which
	// IPv6 neighbours must not be told wrongly.
	announcementFrames(own net.HardwareAddr, addr netip.Addr, router bool) ([]frame, error)
	// conflictingMAC returns the hardware address of another host that has the address or is about to take it, or nil. A
	// frame that it cannot read is no conflict.
	conflictingMAC(frame []byte, own net.HardwareAddr, addr netip.Addr) net.HardwareAddr
	// mayBeStale reports whether a conflict may be the last announcement of the former owner, and no answer.
	mayBeStale(frame []byte) bool
}

// protocolOf chooses by the address's family.
func protocolOf(addr netip.Addr) protocol {
	if addr.Is4() {
		return arpProtocol{}
	}
	return ndpProtocol{}
}

// frame is one ethernet frame and where it goes.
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
