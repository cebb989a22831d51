package inbound

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/mdlayher/packet"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// sendFrames sends copies of an ICMP message straight to p.MAC. The kernel would first send an ARP request from p.Source, which
// belongs to another interface. Every neighbor that hears it would then send that address's traffic to the wrong interface.
func (p probe) sendFrames(message []byte) error {
	if !p.Source.Is4() {
		return errors.New("the probe has no IPv4 source address")
	}
	nic, err := p.workingInterface()
	if err != nil {
		return err
	}
	c, err := packet.Listen(nic, packet.Datagram, unix.ETH_P_IP, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	datagram := icmpDatagram(p.Source, p.To.Addr(), message)
	for range echoCopies {
		if _, err := c.WriteTo(datagram, &packet.Addr{HardwareAddr: p.MAC}); err != nil {
			return err
		}
	}
	return nil
}

// icmpDatagram puts an IPv4 header (RFC 791) before an ICMP message.
func icmpDatagram(from, to netip.Addr, message []byte) []byte {
	const timeToLive = 64
	header := slices.Concat([]byte{ipv4.Version<<4 | ipv4.HeaderLen/4, 0, 0, 0, 0, 0, 0, 0, timeToLive, unix.IPPROTO_ICMP, 0, 0}, from.AsSlice(), to.AsSlice())
	binary.BigEndian.PutUint16(header[2:], uint16(len(header)+len(message)))
	var sum uint32
	for word := range slices.Chunk(header, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}
	binary.BigEndian.PutUint16(header[10:], ^uint16(sum))
	return append(header, message...)
}
