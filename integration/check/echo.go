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

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// DefaultEchoInterval is the default time between two echo requests, and therefore the resolution of outage
// measurements.
const DefaultEchoInterval = 5 * time.Millisecond

// tallyInterval is how often the echo prober writes a KindTally record to show that it is running.
const tallyInterval = time.Second

// echoMagic starts the payload of each echo request. A 64-bit probe number follows, because the 16-bit sequence
// number of RFC 792 wraps after five minutes.
const echoMagic = "picket-lab"

// EchoProber measures a VIP's availability as a client sees it. Its ICMP echo requests use the kernel's
// neighbour cache, so a lost announcement after a failover delays it as much as a real client.
type EchoProber struct {
	conn *icmp.PacketConn
	vip  netip.Addr
	id   int
	rec  *Recorder

	requestType, replyType icmp.Type
	protocol               int // IP protocol number of ICMP or ICMPv6, for icmp.ParseMessage
}

// NewEchoProber opens a raw ICMP socket in the network namespace of the calling thread, where it requires
// CAP_NET_RAW. id distinguishes the probers in one namespace.
func NewEchoProber(vip netip.Addr, id int, rec *Recorder) (*EchoProber, error) {
	p := &EchoProber{vip: vip, id: id, rec: rec, requestType: ipv4.ICMPTypeEcho, replyType: ipv4.ICMPTypeEchoReply, protocol: 1}
	network, anyAddr := "ip4:icmp", "0.0.0.0"
	if vip.Is6() {
		network, anyAddr = "ip6:ipv6-icmp", "::"
		p.requestType, p.replyType, p.protocol = ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply, 58
	}
	var err error
	if p.conn, err = icmp.ListenPacket(network, anyAddr); err != nil {
		return nil, fmt.Errorf("open an ICMP socket: %w", err)
	}
	if vip.Is6() { // filter out neighbour discovery, which also uses ICMPv6
		var only ipv6.ICMPFilter
		only.SetAll(true)
		only.Accept(ipv6.ICMPTypeEchoReply)
		if err := p.conn.IPv6PacketConn().SetICMPFilter(&only); err != nil {
			p.conn.Close()
			return nil, fmt.Errorf("filter an ICMP socket: %w", err)
		}
	}
	return p, nil
}

// Run sends a request every interval and records the replies, except for duplicates and those that arrive out
// of order. When ctx is done, it closes the socket and returns.
func (p *EchoProber) Run(ctx context.Context, interval time.Duration) error {
	defer p.conn.Close()
	to := &net.IPAddr{IP: p.vip.AsSlice()}
	var sent, got, newest uint64
	next, tally := time.Now(), time.Now()
	for ctx.Err() == nil {
		now := time.Now()
		if !now.Before(next) {
			sent++
			// A send error, such as a missing route or a failed neighbour lookup, counts as a probe without a
			// reply.
			if b, err := p.request(sent); err == nil {
				_, _ = p.conn.WriteTo(b, to)
			}
			if next = next.Add(interval); next.Before(now) {
				next = now // do not send a burst of requests after a stall
			}
		}
		if now.Sub(tally) >= tallyInterval {
			tally = now
			p.rec.Add(Record{Stream: StreamEcho, Kind: KindTally, VIP: p.vip.String(), N: sent, Got: got})
		}
		n, at, err := p.readReply(next)
		if err != nil {
			return fmt.Errorf("read echo replies of %s: %w", p.vip, err)
		}
		if n > newest {
			newest = n
			got++
			p.rec.Add(Record{T: at, Stream: StreamEcho, Kind: KindReply, VIP: p.vip.String(), N: n})
		}
	}
	return nil
}

func (p *EchoProber) request(n uint64) ([]byte, error) {
	m := icmp.Message{Type: p.requestType, Body: &icmp.Echo{
		ID:   p.id,
		Seq:  int(n & 0xffff),
		Data: binary.BigEndian.AppendUint64([]byte(echoMagic), n),
	}}
	return m.Marshal(nil)
}

// readReply reads one packet, waiting until the deadline, and returns its probe number and arrival time. The
// number is 0 if no reply to this prober arrived.
func (p *EchoProber) readReply(deadline time.Time) (n uint64, at int64, err error) {
	if err := p.conn.SetReadDeadline(deadline); err != nil {
		return 0, 0, err
	}
	buf := make([]byte, 512)
	l, from, err := p.conn.ReadFrom(buf)
	at = Now()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return 0, at, nil
	}
	if err != nil {
		// Each ICMP error that is queued on the socket, such as "host unreachable", is returned once.
		var op *net.OpError
		if errors.As(err, &op) && !errors.Is(err, net.ErrClosed) {
			return 0, at, nil
		}
		return 0, at, err
	}
	m, err := icmp.ParseMessage(p.protocol, buf[:l])
	if err != nil || m.Type != p.replyType || from.String() != p.vip.String() {
		return 0, at, nil
	}
	e, ok := m.Body.(*icmp.Echo)
	if !ok || e.ID != p.id || len(e.Data) != len(echoMagic)+8 || string(e.Data[:len(echoMagic)]) != echoMagic {
		return 0, at, nil
	}
	return binary.BigEndian.Uint64(e.Data[len(echoMagic):]), at, nil
}
