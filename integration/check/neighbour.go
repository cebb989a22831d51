package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/packet"
)

// DefaultARPInterval is the time between two probes of one address, and the width of the window in
// which answers count for one probe.
const DefaultARPInterval = 20 * time.Millisecond

// neighbourProbe is how one address family asks who has an address. Both are written here byte by byte from
// the RFCs: what picket uses for the same purpose may share no code with what watches it.
type neighbourProbe interface {
	// request is the frame that asks, and to where it goes.
	request() []byte
	destination() net.HardwareAddr
	// parseReply returns the MAC address in a reply to this prober, or "".
	parseReply(frame []byte) string
}

// NeighbourProber asks the wire who has an address, again and again, from a host of its own: were it
// the measured client, its questions would refresh the client's neighbour cache and hide a missing
// announcement. It asks by ARP or, for IPv6, by neighbour discovery.
type NeighbourProber struct {
	conn  *packet.Conn
	vip   netip.Addr
	rec   *Recorder
	probe neighbourProbe
}

// NewNeighbourProber opens a raw socket on an interface of the calling thread's network namespace; own
// is the address the probes name as their sender, of the same family (a probe without a sender would
// look like a competing claim to picket's own conflict detection). It needs CAP_NET_RAW there.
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

// Run probes every interval until ctx ends, then closes the socket. Every window leaves one
// record, answered or not, so that a stalled prober shows.
func (p *NeighbourProber) Run(ctx context.Context, interval time.Duration) error {
	defer p.conn.Close()
	frame := p.probe.request()
	to := &packet.Addr{HardwareAddr: p.probe.destination()}
	for n := uint64(1); ctx.Err() == nil; n++ {
		r := Record{Stream: StreamARP, Kind: KindProbe, VIP: p.vip.String(), N: n, From: Now()}
		deadline := time.Now().Add(interval)
		if _, err := p.conn.WriteTo(frame, to); err != nil && !errors.Is(err, net.ErrClosed) {
			r.Text = err.Error() // a downed interface is worth a line, not the end of the watch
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

// collectReplies collects who answers until the deadline.
func (p *NeighbourProber) collectReplies(deadline time.Time) ([]string, error) {
	if err := p.conn.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	var macs []string
	buf := make([]byte, 256)
	for {
		n, _, err := p.conn.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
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

func contains(list []string, s string) bool {
	for _, v := range list {
		if v == s {
			return true
		}
	}
	return false
}
