package check

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const etherTypeIPv4 = 0x0800

// A Host is one end of a direct probe.
type Host struct {
	MAC  net.HardwareAddr `json:"mac"`
	IPv4 netip.Addr       `json:"ipv4"`
	IPv6 netip.Addr       `json:"ipv6"`
}

// Answer says which probes for an address a host has answered.
type Answer struct{ Neighbour, Echo bool }

// Any reports whether the host answered at all.
func (a Answer) Any() bool { return a.Neighbour || a.Echo }

// DirectProber sends neighbour probes and echo requests to the hardware address of one host, as a client with a stale
// neighbour cache does. It is not safe for concurrent use.
type DirectProber struct {
	// Socket comes from OpenProbeSocket.
	Socket *os.File `json:"-"`
	// From and To have the permanent addresses of the prober and of the probed host.
	From Host `json:"from"`
	To   Host `json:"to"`
	// Timeout limits the wait for the host's answer for its permanent address.
	Timeout time.Duration `json:"timeout"`
}

// OpenProbeSocket opens a packet socket in the network namespace of the calling thread, and returns it with the
// interface's hardware address. On a port of a bridge, the socket bypasses the bridge and its rules.
func OpenProbeSocket(ifname string) (*os.File, net.HardwareAddr, error) {
	ifi, err := net.InterfaceByName(ifname)
	if err != nil {
		return nil, nil, fmt.Errorf("find %s: %w", ifname, err)
	}
	program, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_HOST, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: 256},
	})
	if err != nil {
		return nil, nil, err
	}
	var filter []unix.SockFilter
	for _, i := range program {
		filter = append(filter, unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K})
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open a packet socket: %w", err)
	}
	err = errors.Join(
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: ifi.Index, Protocol: binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})}))
	if err != nil {
		unix.Close(fd)
		return nil, nil, fmt.Errorf("bind a packet socket to %s: %w", ifname, err)
	}
	return os.NewFile(uintptr(fd), ifname), ifi.HardwareAddr, nil
}

// probeBatch is the number of addresses whose replies certainly fit into a socket's receive buffer.
const probeBatch = 32

// Probe returns the host's answers for the addresses. It does not infer silence from a timeout. The probes are followed
// by one for the host's permanent address, whose reply shows that the host has processed them. Without that reply,
// the error wraps ErrNotObserved.
func (p *DirectProber) Probe(vips ...netip.Addr) (map[netip.Addr]Answer, error) {
	answers := make(map[netip.Addr]Answer)
	for batch := range slices.Chunk(vips, probeBatch) {
		for p.receive(0) != nil { // discard late replies
		}
		// The first exchange tells the host where to send echo replies.
		var frames [][]byte
		if p.To.IPv6.IsValid() {
			frames = append(frames, p.neighbourProbe(p.To.IPv6).request())
		}
		if err := p.exchange(frames, func([]byte) {}); err != nil {
			return nil, err
		}
		frames = nil
		for _, vip := range batch {
			frames = append(frames, p.neighbourProbe(vip).request(), p.echoRequest(vip))
		}
		err := p.exchange(frames, func(reply []byte) {
			for _, vip := range batch {
				a := answers[vip]
				answers[vip] = Answer{a.Neighbour || p.neighbourProbe(vip).parseReply(reply) != "", a.Echo || isEchoReply(reply, vip)}
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// exchange sends the frames and a final probe for the permanent address, and passes the other replies to handle.
func (p *DirectProber) exchange(frames [][]byte, handle func([]byte)) error {
	control := p.neighbourProbe(p.To.IPv4)
	for _, frame := range append(frames, control.request()) {
		copy(frame, p.To.MAC)
		if _, err := p.Socket.Write(frame); err != nil {
			return fmt.Errorf("%w: %w", ErrNotObserved, err)
		}
	}
	for deadline := time.Now().Add(p.Timeout); ; {
		left := time.Until(deadline)
		switch reply := p.receive(max(left, 0)); {
		case reply == nil && left <= 0:
			return fmt.Errorf("%w: %s does not answer for its permanent address", ErrNotObserved, p.To.IPv4)
		case len(reply) < 14 || !slices.Equal(reply[6:12], p.To.MAC):
		case control.parseReply(reply) != "":
			return nil
		default:
			handle(reply)
		}
	}
}

// receive returns the next frame, or nil after the timeout, a signal or an error.
func (p *DirectProber) receive(timeout time.Duration) []byte {
	fd := int(p.Socket.Fd())
	ts := unix.NsecToTimespec(int64(timeout))
	_, _ = unix.Ppoll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, &ts, nil)
	buf := make([]byte, 256)
	n, _, err := unix.Recvfrom(fd, buf, unix.MSG_DONTWAIT)
	if err != nil {
		return nil
	}
	return buf[:n]
}

func (p *DirectProber) neighbourProbe(addr netip.Addr) neighbourProbe {
	if addr.Is4() {
		return arpProbe{p.From.MAC, p.From.IPv4, addr}
	}
	return ndpProbe{p.From.MAC, p.From.IPv6, addr}
}

// echoRequest returns a frame with an echo request without data (RFC 792, RFC 4443).
func (p *DirectProber) echoRequest(vip netip.Addr) []byte {
	if vip.Is4() {
		b := slices.Concat(p.To.MAC, p.From.MAC, []byte{8, 0, 0x45, 0, 0, 28, 0, 0, 0, 0, 64, 1, 0, 0},
			p.From.IPv4.AsSlice(), vip.AsSlice(), []byte{8, 0, 0, 0, 0, 0, 0, 1})
		binary.BigEndian.PutUint16(b[24:], checksum(b[14:34]))
		binary.BigEndian.PutUint16(b[36:], checksum(b[34:]))
		return b
	}
	b := slices.Concat(p.To.MAC, p.From.MAC, []byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, 8, 58, 64},
		p.From.IPv6.AsSlice(), vip.AsSlice(), []byte{128, 0, 0, 0, 0, 0, 0, 1})
	binary.BigEndian.PutUint16(b[56:], icmpv6Checksum(b[22:54], b[54:]))
	return b
}

func isEchoReply(b []byte, from netip.Addr) bool {
	switch binary.BigEndian.Uint16(b[12:]) {
	case etherTypeIPv4:
		return len(b) > 34 && b[23] == 1 && b[34] == 0 && slices.Equal(b[26:30], from.AsSlice())
	case etherTypeIPv6:
		return len(b) > 54 && b[20] == 58 && b[54] == 129 && slices.Equal(b[22:38], from.AsSlice())
	}
	return false
}
