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
	// reopenDelay is the delay before another attempt to open a socket. It is also how long all sends on a
	// socket may fail before the socket is reopened. Reopening is necessary because a socket that is bound to a
	// NIC keeps the NIC's index, and a recreated NIC has a new one.
	reopenDelay = time.Second
	// sendTimeout limits the duration of a send, so that a full queue on a dead NIC does not delay the other
	// requests.
	sendTimeout = 20 * time.Millisecond
	// maxReplyLen is the number of bytes that are read from a reply. All relevant fields are at its start.
	maxReplyLen   = 1500
	bodyLen       = 24 // magic, socket nonce and sequence number, 8 bytes each
	icmpHeaderLen = 8
)

// magic is the prefix of every request's payload. It identifies picket's requests in a packet capture.
const magic = "picket\x00\x01"

// errForbidden means that the process is not permitted to open an ICMP socket.
var errForbidden = errors.New("picket is not permitted to open ICMP sockets: give it CAP_NET_RAW, as its systemd unit does, " +
	"or run: sysctl net.ipv4.ping_group_range='0 0'")

// socket is an ICMP socket for one address family, or the record of a failed attempt to open one.
type socket struct {
	v6           bool
	raw          bool // SOCK_RAW, which also receives replies to other programs
	conn         net.PacketConn
	err          error         // why the socket could not be opened
	retryAt      time.Duration // when to try again if err is set
	failingSince time.Duration // start of the current series of failed sends, or 0
	id           uint16
	nonce        uint64
	checkedAt    time.Duration
}

// openSocket opens an ICMP socket. It prefers a ping socket (see net.ipv4.ping_group_range in icmp(7)), which
// needs no capability and receives only its own replies. If that is not permitted, it opens a raw socket, which
// needs CAP_NET_RAW. A failure is recorded in the err field of the result.
// If from is valid, it is the source address of the requests.
func openSocket(v6 bool, nic string, from netip.Addr, now time.Duration) *socket {
	k := &socket{v6: v6, retryAt: now + reopenDelay}
	var b [10]byte
	if _, err := rand.Read(b[:]); err != nil {
		k.err = fmt.Errorf("cannot generate a random number: %w", err)
		return k
	}
	k.nonce, k.id = binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint16(b[8:])
	conn, err := listenICMP(v6, unix.SOCK_DGRAM, nic, from)
	if isPermissionError(err) || errors.Is(err, unix.EPROTONOSUPPORT) {
		k.raw = true
		conn, err = listenICMP(v6, unix.SOCK_RAW, nic, from)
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

// listenICMP creates an ICMP socket that uses the runtime's network poller. golang.org/x/net/icmp has a similar
// function, but it cannot bind the socket to a NIC.
func listenICMP(v6 bool, kind int, nic string, from netip.Addr) (net.PacketConn, error) {
	family, proto := unix.AF_INET, unix.IPPROTO_ICMP
	var local unix.Sockaddr = &unix.SockaddrInet4{}
	if v6 {
		family, proto, local = unix.AF_INET6, unix.IPPROTO_ICMPV6, &unix.SockaddrInet6{}
	}
	if from.Is4() {
		local = &unix.SockaddrInet4{Addr: from.As4()}
	} else if from.Is6() {
		local = &unix.SockaddrInet6{Addr: from.As16()}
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
	if err := unix.Bind(fd, local); err != nil {
		return fail("bind", err)
	}
	f := os.NewFile(uintptr(fd), "icmp")
	defer f.Close()
	return net.FilePacketConn(f)
}

// filterEchoReplies makes the kernel drop all packets except echo replies (raw(7), RFC 3542 section 3.2).
// Without the filter, a raw socket would wake the process for every ICMP packet that the machine receives.
func filterEchoReplies(fd int, v6 bool) error {
	if !v6 {
		const icmpFilter = 1 // ICMP_FILTER in linux/icmp.h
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

// needsReopen reports whether all sends have failed for longer than reopenDelay. It also stores now, which send
// uses as the time of a failure.
func (k *socket) needsReopen(now time.Duration) bool {
	k.checkedAt = now
	return k.conn != nil && k.failingSince != 0 && now-k.failingSince > reopenDelay
}

// send sends an echo request of minimum size, and tracks how long sends have been failing.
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

// writeRequest sends an echo request, padded so that its IP packet has at least the given length.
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
		err = op.Err // drop the addresses, which the message below makes redundant
	}
	return fmt.Errorf("cannot ping %s: %w", req.to, err)
}

// zoneFor returns nic if a is a link-local IPv6 address, which needs a zone, and "" otherwise.
func zoneFor(a netip.Addr, nic string) string {
	if a.Is6() && a.IsLinkLocalUnicast() {
		return nic
	}
	return ""
}

// marshalRequest encodes an echo request, padded so that its IP packet has at least the given length. The ICMP
// sequence field has only 16 bits, so the payload carries the full sequence number.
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
		m.Type = ipv6.ICMPTypeEchoRequest // the kernel fills in the checksum (RFC 3542 section 3.1)
	}
	b, err := m.Marshal(nil)
	if err != nil {
		return nil, fmt.Errorf("cannot build an echo request: %w", err)
	}
	return b, nil
}

// parseReply returns the sequence number of the request that the packet b answers, or false if b is not a reply
// to this socket. Any host can send echo replies, so a reply counts only if it contains the socket's nonce.
func (k *socket) parseReply(b []byte) (uint64, bool) {
	proto, reply := 1, icmp.Type(ipv4.ICMPTypeEchoReply) // IANA protocol numbers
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
	// For a ping socket, the kernel chooses the identifier and has already checked it.
	return seq, e.Seq == int(uint16(seq)) && (!k.raw || e.ID == int(k.id))
}

// readLoop calls onReply for each reply until the socket is closed.
func (k *socket) readLoop(onReply func(from netip.Addr, seq uint64)) {
	b := make([]byte, maxReplyLen)
	for {
		n, from, err := k.conn.ReadFrom(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			// The error is an ICMP error (see IP_RECVERR in ip(7)) or is caused by a removed NIC. The next read
			// may succeed.
			time.Sleep(minTickInterval)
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
