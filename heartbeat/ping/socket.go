package ping

import (
	"crypto/rand"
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
	"golang.org/x/sys/unix"
)

const (
	// reopenDelay is the pause before a socket that could not be opened is tried again, and how long every question
	// of one may have failed before it is opened anew: one that is bound to a NIC keeps that NIC's index, and a NIC
	// that was taken out and put back has another.
	reopenDelay = time.Second
	// sendTimeout bounds a send: a full queue on a dead NIC must not hold up the questions to others.
	sendTimeout = 20 * time.Millisecond
	// maxReplyLen is how much of an answer is read. What counts stands at its beginning.
	maxReplyLen   = 1500
	bodyLen       = 24 // magic, nonce of this socket, sequence: 8 bytes each
	icmpHeaderLen = 8
)

// magic begins the body of every question, so that whoever captures packets knows whose they are.
const magic = "picket\x00\x01"

// errForbidden is the error of a socket that this program may not open.
var errForbidden = errors.New("picket is not permitted to open ICMP sockets: give it CAP_NET_RAW, as its systemd unit does, " +
	"or run: sysctl net.ipv4.ping_group_range='0 0'")

// socket is one ICMP socket, of one family.
type socket struct {
	v6           bool
	raw          bool // SOCK_RAW: it sees the replies to every program of the machine
	conn         net.PacketConn
	err          error         // why it is not open
	retryAt      time.Duration // when to try again
	openedAt     time.Duration
	failingSince time.Duration // since when every send has failed, 0: not so
	id           uint16
	nonce        uint64
	checkedAt    time.Duration
}

// openSocket opens a socket: the kernel's own ping socket (icmp(7), net.ipv4.ping_group_range), which hears nothing but its
// own replies and needs no capability; where that is refused, a raw one, which needs CAP_NET_RAW.
func openSocket(v6 bool, nic string, now time.Duration) *socket {
	k := &socket{v6: v6, retryAt: now + reopenDelay, openedAt: now}
	var b [10]byte
	if _, err := rand.Read(b[:]); err != nil {
		k.err = fmt.Errorf("cannot generate a random number: %w", err)
		return k
	}
	k.nonce, k.id = binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint16(b[8:])
	conn, err := listenICMP(v6, unix.SOCK_DGRAM, nic)
	if isPermissionError(err) || errors.Is(err, unix.EPROTONOSUPPORT) {
		k.raw = true
		conn, err = listenICMP(v6, unix.SOCK_RAW, nic)
	}
	switch {
	case isPermissionError(err):
		k.err = errForbidden
	case err != nil:
		k.err = fmt.Errorf("cannot open an ICMP socket on %s: %w", describeNIC(nic), err)
	default:
		k.conn = conn
	}
	return k
}

func isPermissionError(err error) bool {
	return errors.Is(err, unix.EACCES) || errors.Is(err, unix.EPERM)
}

func describeNIC(nic string) string {
	if nic == "" {
		return "any interface"
	}
	return nic
}

// listenICMP makes a socket that the runtime polls. golang.org/x/net/icmp has the same, but binds to no NIC.
func listenICMP(v6 bool, kind int, nic string) (net.PacketConn, error) {
	family, proto := unix.AF_INET, unix.IPPROTO_ICMP
	var wildcard unix.Sockaddr = &unix.SockaddrInet4{}
	if v6 {
		family, proto, wildcard = unix.AF_INET6, unix.IPPROTO_ICMPV6, &unix.SockaddrInet6{}
	}
	fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, proto)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	fail := func(call string, err error) (net.PacketConn, error) {
		_ = unix.Close(fd)
		return nil, os.NewSyscallError(call, err)
	}
	if nic != "" {
		if err := unix.BindToDevice(fd, nic); err != nil {
			return fail("setsockopt SO_BINDTODEVICE", err)
		}
	}
	if kind == unix.SOCK_RAW {
		if err := filterEchoReplies(fd, v6); err != nil {
			return fail("setsockopt ICMP_FILTER", err)
		}
	}
	if err := unix.Bind(fd, wildcard); err != nil {
		return fail("bind", err)
	}
	f := os.NewFile(uintptr(fd), "icmp")
	defer f.Close()
	return net.FilePacketConn(f)
}

// filterEchoReplies lets the kernel drop everything but echo replies (raw(7), RFC 3542 3.2): a raw socket would wake this
// process for every ICMP packet that the machine receives.
func filterEchoReplies(fd int, v6 bool) error {
	if !v6 {
		const icmpFilter = 1 // linux/icmp.h
		return unix.SetsockoptInt(fd, unix.SOL_RAW, icmpFilter, ^(1 << int(ipv4.ICMPTypeEchoReply)))
	}
	f := unix.ICMPv6Filter{}
	for i := range f.Data {
		f.Data[i] = ^uint32(0)
	}
	t := int(ipv6.ICMPTypeEchoReply)
	f.Data[t/32] &^= 1 << (t % 32)
	return unix.SetsockoptICMPv6Filter(fd, unix.SOL_ICMPV6, unix.ICMPV6_FILTER, &f)
}

// needsReopen reports whether every send has failed for so long that the socket has to be replaced.
func (k *socket) needsReopen(now time.Duration) bool {
	k.checkedAt = now
	return k.conn != nil && k.failingSince != 0 && now-k.failingSince > reopenDelay
}

// send asks. An error says why the question did not leave.
func (k *socket) send(req echoRequest, nic string) error {
	if k.err != nil {
		return k.err
	}
	err := k.writeRequest(req, nic, 0)
	if err == nil {
		k.failingSince = 0
	} else if k.failingSince == 0 {
		k.failingSince = max(k.checkedAt, 1)
	}
	return err
}

// writeRequest sends one question in a packet of a length, or in the shortest one.
func (k *socket) writeRequest(req echoRequest, nic string, length int) error {
	b, err := k.marshalRequest(req.seq, length)
	if err != nil {
		return err
	}
	var to net.Addr = &net.IPAddr{IP: req.to.AsSlice(), Zone: zoneFor(req.to, nic)}
	if !k.raw {
		to = &net.UDPAddr{IP: req.to.AsSlice(), Zone: zoneFor(req.to, nic)}
	}
	_ = k.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	if _, err = k.conn.WriteTo(b, to); err == nil {
		return nil
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // the addresses in its text are known
	}
	return fmt.Errorf("cannot ping %s: %w", req.to, err)
}

// zoneFor is the scope of a link-local address.
func zoneFor(a netip.Addr, nic string) string {
	if a.Is6() && a.IsLinkLocalUnicast() {
		return nic
	}
	return ""
}

// marshalRequest is one echo request, in a packet of that length, if it needs no more. The sequence number of ICMP has 16
// bits; the whole of it is in the body.
func (k *socket) marshalRequest(seq uint64, length int) ([]byte, error) {
	headers := ipv4.HeaderLen + icmpHeaderLen
	if k.v6 {
		headers = ipv6.HeaderLen + icmpHeaderLen
	}
	body := make([]byte, 0, max(bodyLen, length-headers))
	body = append(body, magic...)
	body = binary.BigEndian.AppendUint64(body, k.nonce)
	body = binary.BigEndian.AppendUint64(body, seq)
	body = body[:cap(body)]
	m := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: int(k.id), Seq: int(uint16(seq)), Data: body}}
	if k.v6 {
		m.Type = ipv6.ICMPTypeEchoRequest // the kernel puts the checksum in (RFC 3542 3.1)
	}
	b, err := m.Marshal(nil)
	if err != nil {
		return nil, fmt.Errorf("cannot build an echo request: %w", err)
	}
	return b, nil
}

// parseReply reads a packet and returns the sequence of the question that it answers. Anybody may send such packets: one
// counts only with the nonce of this socket.
func (k *socket) parseReply(b []byte) (uint64, bool) {
	proto, reply := 1, icmp.Type(ipv4.ICMPTypeEchoReply) // protocol numbers of IANA
	if k.v6 {
		proto, reply = 58, ipv6.ICMPTypeEchoReply
	}
	m, err := icmp.ParseMessage(proto, b)
	if err != nil || m.Type != reply || m.Code != 0 {
		return 0, false
	}
	e, ok := m.Body.(*icmp.Echo)
	if !ok || len(e.Data) < bodyLen || string(e.Data[:len(magic)]) != magic || binary.BigEndian.Uint64(e.Data[8:]) != k.nonce {
		return 0, false
	}
	seq := binary.BigEndian.Uint64(e.Data[16:])
	// A ping socket's identifier is the kernel's choice, and it has looked at it already.
	return seq, e.Seq == int(uint16(seq)) && (!k.raw || e.ID == int(k.id))
}

// readLoop hands on every answer until the socket is closed.
func (k *socket) readLoop(onReply func(from netip.Addr, seq uint64)) {
	b := make([]byte, maxReplyLen)
	for {
		n, from, err := k.conn.ReadFrom(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(minTickInterval) // what the network reported (ip(7), IP_RECVERR), or a NIC that went: the next is another
			continue
		}
		if seq, ok := k.parseReply(b[:n]); ok {
			onReply(sourceAddr(from), seq)
		}
	}
}

func sourceAddr(a net.Addr) netip.Addr {
	var ip net.IP
	switch a := a.(type) {
	case *net.IPAddr:
		ip = a.IP
	case *net.UDPAddr:
		ip = a.IP
	}
	out, _ := netip.AddrFromSlice(ip)
	return out.Unmap()
}

func (k *socket) close() {
	if k.conn != nil {
		_ = k.conn.Close()
	}
}
