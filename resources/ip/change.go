package ip

import (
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

// changer sets and removes addresses. It makes the requests itself, since the netlink library cannot give an address's
// route a metric.
type changer struct {
	sockets  map[int]*nl.SocketHandle
	deadline deadline.Timer
}

// open opens the socket in the namespace of the calling thread.
func (c *changer) open() error {
	s, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("cannot open a netlink socket: %w", err)
	}
	c.sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: s}}
	timeout := unix.NsecToTimeval(int64(netlinkTimeout))
	return errors.Join(s.SetSendTimeout(&timeout), s.SetReceiveTimeout(&timeout))
}

func (c *changer) close() {
	if c.sockets != nil {
		c.deadline.Close()
		c.sockets[unix.NETLINK_ROUTE].Close()
	}
}

// do sends a request and returns the kernel's answer.
func (c *changer) do(r *nl.NetlinkRequest) error {
	r.Sockets = c.sockets
	_, err := r.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

// doBefore sends a request before a reading of CLOCK_BOOTTIME, or fails with deadline.ErrLate. A thread that waits in
// the kernel for the lock of the network configuration cannot be stopped, not even by SIGKILL: its request would take
// effect whenever the lock is free. So a harmless request waits for the lock first. It removes an address from
// interface 0, which never exists.
func (c *changer) doBefore(before time.Duration, r *nl.NetlinkRequest) error {
	if deadline.Now()+deadline.Margin >= before {
		return deadline.ErrLate
	}
	harmless := request(unix.RTM_DELADDR, unix.NLM_F_ACK, 0, netip.PrefixFrom(netip.IPv4Unspecified(), 32))
	if err := c.do(harmless); err != nil && !errors.Is(err, unix.ENODEV) {
		return err
	}
	return c.deadline.RunBefore(before, func() error { return c.do(r) })
}

// request is a message about an address of an interface (rtnetlink(7)).
func request(kind, flags, index int, p netip.Prefix) *nl.NetlinkRequest {
	family := unix.AF_INET
	if p.Addr().Is6() {
		family = unix.AF_INET6
	}
	r := nl.NewNetlinkRequest(kind, flags)
	m := nl.NewIfAddrmsg(family)
	m.Index, m.Prefixlen = uint32(index), uint8(p.Bits())
	r.AddData(m)
	r.AddData(nl.NewRtAttr(unix.IFA_LOCAL, p.Addr().AsSlice()))
	r.AddData(nl.NewRtAttr(unix.IFA_ADDRESS, p.Addr().AsSlice()))
	return r
}

// lastMetric is the metric of a route that every other route to the same subnet precedes.
const lastMetric = 1 << 20

// forever is the lifetime of an address that does not expire (RFC 4861 4.6.2).
const forever = 1<<32 - 1

// setRequest is the message that sets an address.
func setRequest(index int, p netip.Prefix, how addrConfig) *nl.NetlinkRequest {
	once := unix.NLM_F_EXCL
	if how.replace {
		once = unix.NLM_F_REPLACE
	}
	r := request(unix.RTM_NEWADDR, unix.NLM_F_CREATE|once|unix.NLM_F_ACK, index, p)
	flags := uint32(0)
	if how.noRoute {
		flags = unix.IFA_F_NOPREFIXROUTE
	}
	if p.Addr().Is6() {
		if !how.kernelDAD {
			flags |= unix.IFA_F_NODAD
		}
	} else {
		if p.Bits() < 31 { // RFC 3021
			last := p.Addr().As4()
			for i, m := range net.CIDRMask(p.Bits(), 32) {
				last[i] |= ^m
			}
			r.AddData(nl.NewRtAttr(unix.IFA_BROADCAST, last[:]))
		}
		if how.label != "" {
			r.AddData(nl.NewRtAttr(unix.IFA_LABEL, nl.ZeroTerminated(how.label)))
		}
		if how.lastRoute && !how.noRoute {
			r.AddData(nl.NewRtAttr(unix.IFA_RT_PRIORITY, nl.Uint32Attr(lastMetric)))
		}
	}
	if shy := how.deprecated && p.Addr().Is6(); shy || how.lifetime > 0 {
		life := nl.IfaCacheInfo{IfaCacheinfo: unix.IfaCacheinfo{Valid: forever}}
		if how.lifetime > 0 {
			life.Valid = uint32(how.lifetime / time.Second)
		}
		if !shy {
			life.Prefered = life.Valid
		}
		r.AddData(nl.NewRtAttr(unix.IFA_CACHEINFO, life.Serialize()))
	}
	if flags != 0 {
		r.AddData(nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(flags)))
	}
	return r
}
