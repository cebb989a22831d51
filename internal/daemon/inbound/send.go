package inbound

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/netif"
)

const (
	// callSendProbes is the RPC method that sends a list of probes, and returns a control.PacketResult for each.
	callSendProbes = "send-probes"
	// maxProbes allows a port for every group, in addition to those on the links.
	maxProbes = 512
	// dialTimeout leaves time to retransmit a lost SYN.
	dialTimeout = 2 * time.Second
	echoCopies  = 3
	// echoSent is the result of an echo request. Only the receiver knows whether it has arrived.
	echoSent = "sent"
)

// A probe is a TCP connection or, if it has a Payload, an ICMP echo request.
type probe struct {
	sender  ids.Node
	To      netip.AddrPort `json:"to"`
	Payload string         `json:"payload,omitempty"`
	// Interface and Source belong to the sender. Without them, its routing table decides.
	Interface string     `json:"interface,omitempty"`
	Source    netip.Addr `json:"source,omitzero"`
	// MAC is the receiver's hardware address. If it is set, an IPv4 echo request is sent to it without ARP.
	MAC net.HardwareAddr `json:"mac,omitempty"`
}

// Register lets this node send probes for the other nodes.
func Register(calls cluster.CallMux) { calls.Handle(callSendProbes, handleSendProbes) }

func handleSendProbes(ctx context.Context, c cluster.Call) ([]byte, error) {
	probes, err := decodeProbes(c.Body)
	if err != nil {
		return nil, err
	}
	results := make([]control.PacketResult, len(probes))
	var wg sync.WaitGroup
	for i, p := range probes {
		wg.Go(func() {
			if p.Payload != "" {
				results[i] = p.sendEcho(ctx)
			} else {
				results[i] = p.connect(ctx)
			}
		})
	}
	wg.Wait()
	return json.Marshal(results)
}

func decodeProbes(body []byte) (probes []probe, err error) {
	if err := json.Unmarshal(body, &probes); err != nil {
		return nil, err
	}
	if len(probes) > maxProbes {
		return nil, fmt.Errorf("the request has %d probes, but the maximum is %d", len(probes), maxProbes)
	}
	return probes, nil
}

type dialResult struct {
	err error
	// isRejected is true if the connection was refused with an ICMP error, and not with a reset.
	isRejected bool
}

// dial opens a connection, and closes it without sending data.
func (p probe) dial(ctx context.Context) dialResult {
	var queue errorQueue
	defer queue.close()
	d := net.Dialer{Timeout: dialTimeout, Control: func(network, address string, raw syscall.RawConn) error {
		return errors.Join(raw.Control(queue.attach), p.bindToInterface(network, address, raw))
	}}
	if p.Source.IsValid() {
		d.LocalAddr = &net.TCPAddr{IP: p.Source.AsSlice()}
	}
	c, err := d.DialContext(ctx, "tcp", p.To.String())
	if err == nil {
		_ = c.Close()
	}
	return dialResult{err, errors.Is(err, unix.ECONNREFUSED) && queue.hasError()}
}

// connect dials, and interprets the result.
func (p probe) connect(ctx context.Context) control.PacketResult {
	if !p.Source.IsValid() && isLocal(p.To.Addr()) {
		return untested("it has that address itself")
	}
	result := p.dial(ctx)
	err := result.err
	netErr, isNetErr := errors.AsType[net.Error](err)
	switch {
	case err == nil:
		return control.PacketResult{Result: control.PacketArrived}
	case result.isRejected:
		return control.PacketResult{Result: control.PacketBlocked, Detail: "rejected by a firewall"}
	case errors.Is(err, unix.ECONNREFUSED):
		return control.PacketResult{Result: control.PacketRefused, Detail: "connection refused"}
	case errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.EACCES): // "administratively prohibited" in ICMP and ICMPv6
		return control.PacketResult{Result: control.PacketBlocked, Detail: "rejected or unreachable"}
	case isNetErr && netErr.Timeout() && ctx.Err() == nil:
		return control.PacketResult{Result: control.PacketBlocked, Detail: fmt.Sprint("no response within ", dialTimeout)}
	}
	return untested(err.Error())
}

func (p probe) sendEcho(ctx context.Context) control.PacketResult {
	network, echoType := icmpFor(p.To.Addr())
	packet, err := (&icmp.Message{Type: echoType, Body: &icmp.Echo{Data: []byte(p.Payload)}}).Marshal(nil)
	if err != nil {
		return untested(err.Error())
	}
	if len(p.MAC) > 0 && p.To.Addr().Is4() {
		if err := p.sendFrames(packet); err != nil {
			return untested(err.Error())
		}
		return control.PacketResult{Result: echoSent}
	}
	d := net.Dialer{Control: p.bindToInterface, LocalAddr: &net.IPAddr{IP: p.Source.AsSlice()}}
	c, err := d.DialContext(ctx, network, p.To.Addr().String())
	if err != nil {
		return untested(err.Error())
	}
	defer c.Close()
	_, err = c.Write(packet)
	if err != nil {
		return untested(err.Error())
	}
	for range echoCopies - 1 {
		_, _ = c.Write(packet) // This fails if the first copy was rejected.
	}
	return control.PacketResult{Result: echoSent}
}

func icmpFor(addr netip.Addr) (network string, echoType icmp.Type) {
	if addr.Is4() {
		return "ip4:1", ipv4.ICMPTypeEcho
	}
	return "ip6:58", ipv6.ICMPTypeEchoRequest
}

func (p probe) bindToInterface(_, _ string, raw syscall.RawConn) error {
	if p.Interface == "" {
		return nil
	}
	nic, err := p.workingInterface()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), nic.Name) })
	return errors.Join(controlErr, err)
}

func (p probe) workingInterface() (*net.Interface, error) {
	nic, err := netif.ByName(p.Interface)
	if err == nil && nic.Flags&net.FlagRunning == 0 {
		return nil, fmt.Errorf("its interface %s has no carrier", p.Interface)
	}
	return nic, err
}

// IsRejected reports whether a firewall answers a TCP connection from this node with an ICMP error. connect(2) reports that
// as it reports a port on which nothing listens.
func IsRejected(ctx context.Context, iface string, to netip.AddrPort) bool {
	return probe{To: to, Interface: iface}.dial(ctx).isRejected
}

// An errorQueue tells a firewall's "port unreachable" from the reset of a closed port. connect(2) reports both as
// ECONNREFUSED, but a recent kernel also queues the ICMP message (see IP_RECVERR in ip(7)).
type errorQueue struct {
	fd       int // a duplicate, because a net.Dialer closes a socket that fails to connect
	attached bool
}

func (q *errorQueue) attach(socket uintptr) {
	q.close()
	// One of the two options fits the socket's family.
	_ = unix.SetsockoptInt(int(socket), unix.SOL_IP, unix.IP_RECVERR, 1)
	_ = unix.SetsockoptInt(int(socket), unix.SOL_IPV6, unix.IPV6_RECVERR, 1)
	fd, err := unix.FcntlInt(socket, unix.F_DUPFD_CLOEXEC, 0)
	q.fd, q.attached = fd, err == nil
}

func (q *errorQueue) hasError() bool {
	if !q.attached {
		return false
	}
	_, _, err := unix.Recvfrom(q.fd, make([]byte, 1), unix.MSG_ERRQUEUE|unix.MSG_DONTWAIT)
	return err == nil
}

func (q *errorQueue) close() {
	if q.attached {
		_ = unix.Close(q.fd)
		q.attached = false
	}
}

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
