package netif

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Addr is an address that is configured on an interface.
type Addr struct {
	IP    netip.Addr
	Bits  int // prefix length
	Index int // index of the interface
	Flags int // IFA_F_* flags (rtnetlink(7))
	Label string
}

// AddrReader lists the addresses of a network namespace. It is for callers that do so after every change, because
// netlink.AddrList allocates more than a megabyte for a thousand addresses. It is not safe for concurrent use.
type AddrReader struct {
	handle     nl.SocketHandle
	lastLength int
}

// Open opens a netlink socket in ns, or in the namespace of the calling thread if ns is netns.None(). A timeout of zero
// selects the default of the netlink library.
func (r *AddrReader) Open(ns netns.NsHandle, timeout time.Duration) error {
	s, err := nl.GetNetlinkSocketAt(ns, netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("cannot open a netlink socket: %w", err)
	}
	limit := unix.NsecToTimeval(int64(cmp.Or(timeout, netlink.GetSocketTimeout())))
	if err := errors.Join(s.SetSendTimeout(&limit), s.SetReceiveTimeout(&limit)); err != nil {
		s.Close()
		return fmt.Errorf("cannot set the netlink timeout: %w", err)
	}
	r.handle.Socket = s
	return nil
}

// Close closes the socket if it is open.
func (r *AddrReader) Close() { r.handle.Close() }

// List returns the IPv4 and IPv6 addresses in the kernel's order. It fails if it cannot parse one, because an address that is
// missing from the list counts as stopped. The error wraps netlink.ErrDumpInterrupted if the addresses changed meanwhile.
func (r *AddrReader) List() ([]Addr, error) {
	request := nl.NewNetlinkRequest(unix.RTM_GETADDR, unix.NLM_F_DUMP)
	request.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: &r.handle}
	request.AddData(nl.NewIfAddrmsg(unix.AF_UNSPEC))
	list := make([]Addr, 0, r.lastLength)
	var parseErr error
	err := request.ExecuteIter(unix.NETLINK_ROUTE, unix.RTM_NEWADDR, func(message []byte) bool {
		var a Addr
		if a, parseErr = parseAddrMessage(message); a.IP.IsValid() {
			list = append(list, a)
		}
		return parseErr == nil
	})
	r.lastLength = len(list)
	return list, errors.Join(err, parseErr)
}

// parseAddrMessage parses the payload of RTM_NEWADDR. The address is invalid if it is neither IPv4 nor IPv6.
func parseAddrMessage(b []byte) (Addr, error) {
	if len(b) < unix.SizeofIfAddrmsg {
		return Addr{}, fmt.Errorf("the kernel's address message has only %d bytes", len(b))
	}
	header := nl.DeserializeIfAddrmsg(b)
	a := Addr{Bits: int(header.Prefixlen), Flags: int(header.Flags), Index: int(header.Index)}
	var local netip.Addr
	for b = b[unix.SizeofIfAddrmsg:]; len(b) >= unix.SizeofRtAttr; {
		size := int(binary.NativeEndian.Uint16(b))
		if size < unix.SizeofRtAttr || size > len(b) {
			return Addr{}, fmt.Errorf("an attribute in the kernel's address message has the invalid size %d", size)
		}
		switch kind, value := binary.NativeEndian.Uint16(b[2:]), b[unix.SizeofRtAttr:size]; {
		case kind == unix.IFA_ADDRESS:
			a.IP, _ = netip.AddrFromSlice(value)
		case kind == unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(value)
		case kind == unix.IFA_LABEL:
			a.Label = unix.ByteSliceToString(value)
		case kind == unix.IFA_FLAGS && len(value) == 4:
			a.Flags = int(binary.NativeEndian.Uint32(value))
		}
		b = b[min(len(b), (size+unix.RTA_ALIGNTO-1)&^(unix.RTA_ALIGNTO-1)):]
	}
	if len(b) > 0 {
		return Addr{}, errors.New("the kernel's address message ends within an attribute")
	}
	if local.IsValid() && local != a.IP { // On a point-to-point link, IFA_ADDRESS and the prefix length are the peer's.
		a.IP, a.Bits = local, local.BitLen()
	}
	a.IP = a.IP.Unmap()
	return a, nil
}
