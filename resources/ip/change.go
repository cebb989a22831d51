package ip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

// addrWriter adds and removes addresses. It builds the netlink requests itself, because the netlink library
// cannot set the metric of an address's route.
type addrWriter struct {
	socket *nl.NetlinkSocket
	pacer  grantPacer
}

// open opens the netlink socket in the network namespace of the calling thread.
func (c *addrWriter) open() error {
	s, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("cannot open a netlink socket: %w", err)
	}
	c.socket = s
	timeout := unix.NsecToTimeval(int64(netlinkTimeout))
	return s.SetSendTimeout(&timeout)
}

func (c *addrWriter) close() {
	if c.socket != nil {
		c.socket.Close()
	}
}

// execute sends a request and returns the kernel's result. The kernel handles the request and queues its
// acknowledgment within the system call that sends it (netlink_unicast_kernel in net/netlink/af_netlink.c).
//
// The netlink library would receive the result into 64 KB on the stack, which adds up to more than 100 MB for the
// goroutines of a thousand addresses.
func (c *addrWriter) execute(r *nl.NetlinkRequest) error {
	if err := c.socket.Send(r); err != nil {
		return err
	}
	return c.receiveResult(r)
}

// receiveResult returns the kernel's result for a request that has been sent.
func (c *addrWriter) receiveResult(r *nl.NetlinkRequest) error {
	for {
		var ack [unix.SizeofNlMsghdr + 4]byte // struct nlmsghdr, and the error of struct nlmsgerr (netlink(7))
		n, from, err := unix.Recvfrom(c.socket.GetFd(), ack[:], unix.MSG_DONTWAIT)
		if err != nil {
			return fmt.Errorf("the kernel did not acknowledge the request: %w", err)
		}
		sender, _ := from.(*unix.SockaddrNetlink)
		kind, seq := binary.NativeEndian.Uint16(ack[4:]), binary.NativeEndian.Uint32(ack[8:])
		if n < len(ack) || sender == nil || sender.Pid != 0 || kind != unix.NLMSG_ERROR || seq != r.Seq {
			continue
		}
		if code := int32(binary.NativeEndian.Uint32(ack[unix.SizeofNlMsghdr:])); code != 0 {
			return unix.Errno(-code)
		}
		return nil
	}
}

// executeBefore sends a request before the given CLOCK_BOOTTIME reading, or fails with deadline.ErrLate.
//
// A thread that waits in the kernel for the network configuration lock cannot be stopped by any signal, and
// its request would take effect whenever the lock is released. executeBefore therefore first waits for the lock
// with a harmless request, which removes an address from the nonexistent interface 0.
func (c *addrWriter) executeBefore(before time.Duration, r *nl.NetlinkRequest) error {
	grant := c.pacer.use(deadline.Now(), before)
	if !grant.allows(deadline.Now()) {
		return deadline.ErrLate
	}
	harmless := newAddrRequest(unix.RTM_DELADDR, unix.NLM_F_ACK, 0, netip.PrefixFrom(netip.IPv4Unspecified(), 32))
	if err := c.execute(harmless); err != nil && !errors.Is(err, unix.ENODEV) {
		return err
	}
	if !grant.allows(deadline.Now()) {
		return deadline.ErrLate
	}
	grant.requests++
	if err := deadline.Write(before, c.socket.GetFd(), r.Serialize()); err != nil {
		return err
	}
	return c.receiveResult(r)
}

// newAddrRequest builds a netlink message about the address p on the interface with the given index
// (rtnetlink(7)).
func newAddrRequest(msgType, flags, index int, p netip.Prefix) *nl.NetlinkRequest {
	family := unix.AF_INET
	if p.Addr().Is6() {
		family = unix.AF_INET6
	}
	r := nl.NewNetlinkRequest(msgType, flags)
	m := nl.NewIfAddrmsg(family)
	m.Index, m.Prefixlen = uint32(index), uint8(p.Bits())
	r.AddData(m)
	r.AddData(nl.NewRtAttr(unix.IFA_LOCAL, p.Addr().AsSlice()))
	r.AddData(nl.NewRtAttr(unix.IFA_ADDRESS, p.Addr().AsSlice()))
	return r
}

// lowestPriorityMetric is a route metric high enough that other routes to the same subnet take precedence.
const lowestPriorityMetric = 1 << 20

// infiniteLifetime is the lifetime of an address that never expires (RFC 4861 4.6.2).
const infiniteLifetime = 1<<32 - 1

// newAddRequest builds the netlink message that adds or replaces an address.
func newAddRequest(index int, p netip.Prefix, config addrConfig) *nl.NetlinkRequest {
	mode := unix.NLM_F_EXCL
	if config.replace {
		mode = unix.NLM_F_REPLACE
	}
	r := newAddrRequest(unix.RTM_NEWADDR, unix.NLM_F_CREATE|mode|unix.NLM_F_ACK, index, p)
	flags := uint32(0)
	if config.noRoute {
		flags = unix.IFA_F_NOPREFIXROUTE
	}
	if p.Addr().Is6() {
		if !config.kernelDAD {
			flags |= unix.IFA_F_NODAD
		}
	} else {
		if p.Bits() < 31 { // /31 and /32 networks have no broadcast address (RFC 3021).
			broadcast := p.Addr().As4()
			for i, m := range net.CIDRMask(p.Bits(), 32) {
				broadcast[i] |= ^m
			}
			r.AddData(nl.NewRtAttr(unix.IFA_BROADCAST, broadcast[:]))
		}
		if config.label != "" {
			r.AddData(nl.NewRtAttr(unix.IFA_LABEL, nl.ZeroTerminated(config.label)))
		}
		if config.lowPriorityRoute && !config.noRoute {
			r.AddData(nl.NewRtAttr(unix.IFA_RT_PRIORITY, nl.Uint32Attr(lowestPriorityMetric)))
		}
	}
	if deprecated := config.deprecated && p.Addr().Is6(); deprecated || config.lifetime > 0 {
		lifetimes := nl.IfaCacheInfo{IfaCacheinfo: unix.IfaCacheinfo{Valid: infiniteLifetime}}
		if config.lifetime > 0 {
			lifetimes.Valid = uint32(config.lifetime / time.Second)
		}
		if !deprecated {
			lifetimes.Prefered = lifetimes.Valid
		}
		r.AddData(nl.NewRtAttr(unix.IFA_CACHEINFO, lifetimes.Serialize()))
	}
	if flags != 0 {
		r.AddData(nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(flags)))
	}
	return r
}
