package check

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"
)

// DefaultARPInterval is the default time between two neighbour probes for one VIP. It is also the length of the
// window in which replies are attributed to a probe.
const DefaultARPInterval = 20 * time.Millisecond

// neighbourProbe builds and parses the frames that find the owner of an address in one address family. Both
// implementations are written directly from the RFCs, because an observer must not share code with the part of
// picket that it observes.
type neighbourProbe interface {
	// request returns the frame to send, and destination returns the address to send it to.
	request() []byte
	destination() net.HardwareAddr
	// parseReply returns the sender's MAC address if frame is a reply to this prober, and "" otherwise.
	parseReply(frame []byte) string
}

// NeighbourProber repeatedly checks which hosts claim a VIP, using ARP or IPv6 neighbour discovery. It must run
// on a different host from the EchoProber. Otherwise its probes would refresh the client's neighbour cache and
// hide a missing announcement.
type NeighbourProber struct {
	conn  *packet.Conn
	vip   netip.Addr
	rec   *Recorder
	probe neighbourProbe
}

// NewNeighbourProber opens a packet socket on an interface in the network namespace of the calling thread,
// where it requires CAP_NET_RAW. source is the sender address of the probes and must be of the same family as
// vip. A probe without a sender address would look like a competing claim to picket's address conflict
// detection.
func NewNeighbourProber(ifname string, source, vip netip.Addr, rec *Recorder) (*NeighbourProber, error) {
	if source.Is4() != vip.Is4() || !vip.IsValid() {
		return nil, fmt.Errorf("probe %s from %s: the two are of different families", vip, source)
	}
	ifi, err := net.InterfaceByName(ifname)
	if err != nil {
		return nil, fmt.Errorf("find the observer's interface %s: %w", ifname, err)
	}
	p := &NeighbourProber{vip: vip, rec: rec, probe: arpProbe{ifi.HardwareAddr, source, vip}}
	protocol := etherTypeARP
	if vip.Is6() {
		p.probe, protocol = ndpProbe{ifi.HardwareAddr, source, vip}, etherTypeIPv6
	}
	if p.conn, err = packet.Listen(ifi, packet.Raw, protocol, nil); err != nil {
		return nil, fmt.Errorf("open a packet socket on %s: %w", ifname, err)
	}
	return p, nil
}

// Run sends a probe every interval. It writes one record for each probe, even without a reply, so that a
// stalled prober can be detected. When ctx is done, it closes the socket and returns.
func (p *NeighbourProber) Run(ctx context.Context, interval time.Duration) error {
	defer p.conn.Close()
	frame := p.probe.request()
	to := &packet.Addr{HardwareAddr: p.probe.destination()}
	for n := uint64(1); ctx.Err() == nil; n++ {
		r := Record{Stream: StreamARP, Kind: KindProbe, VIP: p.vip.String(), N: n, From: Now()}
		deadline := time.Now().Add(interval)
		if _, err := p.conn.WriteTo(frame, to); err != nil && !errors.Is(err, net.ErrClosed) {
			r.Text = err.Error() // record the error and continue; the interface may just be down
		}
		macs, err := p.collectReplies(deadline)
		if err != nil {
			return fmt.Errorf("read the neighbours' answers for %s: %w", p.vip, err)
		}
		r.MACs = macs
		p.rec.Add(r)
	}
	return nil
}

// collectReplies returns the distinct MAC addresses that reply before the deadline.
func (p *NeighbourProber) collectReplies(deadline time.Time) ([]string, error) {
	if err := p.conn.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	var macs []string
	buf := make([]byte, 256)
	for {
		n, _, err := p.conn.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			n, err = p.readQueued(buf)
		}
		if errors.Is(err, unix.EAGAIN) {
			return macs, nil
		}
		if err != nil {
			return macs, err
		}
		if mac := p.probe.parseReply(buf[:n]); mac != "" && !contains(macs, mac) {
			macs = append(macs, mac)
		}
	}
}

// readQueued reads a frame without waiting. A read with an expired deadline ignores the queue, so after a delay of this
// process the replies would be attributed to the next probe.
func (p *NeighbourProber) readQueued(buf []byte) (n int, err error) {
	raw, err := p.conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	controlErr := raw.Control(func(fd uintptr) { n, _, err = unix.Recvfrom(int(fd), buf, unix.MSG_DONTWAIT) })
	return n, errors.Join(controlErr, err)
}

func contains(list []string, s string) bool {
	for _, v := range list {
		if v == s {
			return true
		}
	}
	return false
}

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
