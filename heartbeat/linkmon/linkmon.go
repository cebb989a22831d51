// Package linkmon tells when a network interface gains or loses its carrier, its up flag or an
// address. It listens to the kernel (rtnetlink(7)) and polls nothing.
package linkmon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
)

// Bounds of a monitor.
const (
	// MaxInterfaces is the most interfaces one monitor watches.
	MaxInterfaces = 64
	// receiveBuffer is the size asked for each netlink socket's buffer, in bytes. A burst that
	// still overflows it costs a new subscription, not an event.
	receiveBuffer  = 1 << 20
	updateQueueLen = 256
	minBackoff     = 50 * time.Millisecond
	maxBackoff     = 2 * time.Second
)

// Event is the state of one interface. It describes a state, not a step: two changes in quick
// succession may be told as one event.
type Event struct {
	Interface string
	Present   bool // the interface exists
	Up        bool // it is set up by the administrator (IFF_UP, netdevice(7))
	// Carrier says that packets can pass: the interface is up, the driver sees the other end
	// (IFF_LOWER_UP) and the operational state is up or unknown (RFC 2863; lo has no state).
	Carrier bool
	Addrs   []netip.Prefix // its addresses with prefix length, sorted, those below among them
	// Tentative are IPv6 addresses that cannot be used yet: duplicate address detection goes on
	// (RFC 4862 5.4), about a second.
	Tentative []netip.Prefix
	// Duplicate are IPv6 addresses that cannot be used and will not be: another machine answered
	// for them (IFA_F_DADFAILED). The kernel does not try again by itself.
	Duplicate []netip.Prefix
}

func (e Event) equal(o Event) bool {
	return e.Interface == o.Interface && e.Present == o.Present && e.Up == o.Up &&
		e.Carrier == o.Carrier && slices.Equal(e.Addrs, o.Addrs) &&
		slices.Equal(e.Tentative, o.Tentative) && slices.Equal(e.Duplicate, o.Duplicate)
}

// Options is what a monitor needs.
type Options struct {
	// Interfaces lists the names to watch, at most MaxInterfaces. They need not exist yet.
	Interfaces []string
	Logger     *slog.Logger
	// OnEvent hears the state of every listed interface once at the start, absent ones
	// included, and then whenever it changed. Calls come one at a time and must not block.
	OnEvent func(Event)
	// OnTouch, if set, is called when somebody changed one of them, also if everything is as before by now: an address
	// that came and went, or is behind another. The same rules as for OnEvent.
	OnTouch func()

	// For tests: the network namespace (nil: the process's own) and the buffer size.
	ns     *netns.NsHandle
	buffer int
}

type monitor struct {
	opts        Options
	ns          netns.NsHandle
	reported    []Event // last told, in the order of opts.Interfaces
	indexes     []int   // interface index at that time, 0 if absent
	hasReported []bool  // told holds an event
}

// errSubscriptionLost ends one subscription: the kernel dropped events or closed the socket.
var errSubscriptionLost = errors.New("the kernel's link events were interrupted")

// Run watches until ctx ends and then returns nil. When a subscription breaks (ENOBUFS after a
// burst, for one) it subscribes anew and reads everything again, so that no change is missed.
// An error means that the options are wrong.
func Run(ctx context.Context, o Options) error {
	if o.Logger == nil || o.OnEvent == nil {
		return errors.New("linkmon: Logger and OnEvent must be set")
	}
	if n := len(o.Interfaces); n == 0 || n > MaxInterfaces {
		return fmt.Errorf("linkmon: %d interfaces given, but there must be 1 to %d", n, MaxInterfaces)
	}
	m := &monitor{opts: o, ns: netns.None()}
	if o.ns != nil {
		m.ns = *o.ns
	}
	if m.opts.buffer == 0 {
		m.opts.buffer = receiveBuffer
	}
	m.opts.Interfaces = slices.Clone(o.Interfaces)
	m.reported = make([]Event, len(o.Interfaces))
	m.indexes = make([]int, len(o.Interfaces))
	m.hasReported = make([]bool, len(o.Interfaces))
	backoff := minBackoff
	for ctx.Err() == nil {
		began := time.Now()
		err := m.watch(ctx)
		if ctx.Err() != nil {
			break
		}
		if time.Since(began) > maxBackoff {
			backoff = minBackoff
		}
		o.Logger.Warn("the subscription to link events was interrupted; subscribing again",
			"code", reason.NetworkWatchFailed, "error", err, "after", backoff)
		select {
		case <-ctx.Done():
		case <-time.After(backoff):
		}
		backoff = min(2*backoff, maxBackoff)
	}
	return nil
}

// watch runs one pair of subscriptions. Messages only say that something changed; the state is then read from the
// kernel. So the order between the two sockets does not matter, and the next reading makes up for a lost message.
func (m *monitor) watch(ctx context.Context) error {
	done := make(chan struct{})
	links := make(chan netlink.LinkUpdate, updateQueueLen)
	addrs := make(chan netlink.AddrUpdate, updateQueueLen)
	fail := func(err error) { m.opts.Logger.Debug("netlink subscription", "error", err) }
	var ns *netns.NsHandle
	if m.ns != netns.None() {
		ns = &m.ns
	}
	err := netlink.LinkSubscribeWithOptions(links, done, netlink.LinkSubscribeOptions{
		Namespace:         ns,
		ErrorCallback:     fail,
		ReceiveBufferSize: m.opts.buffer,
	})
	if err != nil {
		close(done)
		return fmt.Errorf("cannot subscribe to link events: %w", err)
	}
	defer drain(links)
	err = netlink.AddrSubscribeWithOptions(addrs, done, netlink.AddrSubscribeOptions{
		Namespace:         ns,
		ErrorCallback:     fail,
		ReceiveBufferSize: m.opts.buffer,
	})
	if err != nil {
		close(done)
		return fmt.Errorf("cannot subscribe to address events: %w", err)
	}
	defer drain(addrs)
	// Deferred calls run last first: the sockets close, then both channels are emptied until
	// their readers have ended.
	defer close(done)

	h, err := netlink.NewHandleAt(m.ns, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("cannot open a netlink socket: %w", err)
	}
	defer h.Close()
	if err := m.readAll(h); err != nil {
		return err
	}
	var addrTimer <-chan time.Time // when addresses are read that changed meanwhile
	for {
		changed := false
		select {
		case <-ctx.Done():
			return nil
		case <-addrTimer:
			changed = true
		case u, ok := <-links:
			if !ok {
				return errSubscriptionLost
			}
			changed = m.isRelevant(u.Attrs().Index, append(u.Attrs().AltNames, u.Attrs().Name)...)
		case u, ok := <-addrs:
			if !ok {
				return errSubscriptionLost
			}
			if addrTimer == nil && m.isRelevant(u.LinkIndex) {
				addrTimer = time.After(m.addrReadDelay())
			}
		}
		if !changed {
			continue
		}
		addrTimer = nil
		if err := m.readAll(h); err != nil {
			return err
		}
		if m.opts.OnTouch != nil {
			m.opts.OnTouch()
		}
	}
}

// If an interface has coalesceThreshold addresses, a change is read after gather, together with those that follow: the kernel
// gives the whole list only, and a thousand addresses that come one by one would have it read a thousand times.
const (
	coalesceThreshold = 64
	coalesceDelay     = 100 * time.Millisecond
)

// addrReadDelay is how long a change of addresses may wait. Links never wait.
func (m *monitor) addrReadDelay() time.Duration {
	for _, e := range m.reported {
		if len(e.Addrs) >= coalesceThreshold {
			return coalesceDelay
		}
	}
	return 0
}

func drain[T any](c <-chan T) {
	for range c {
	}
}

// isRelevant says whether a message is about a listed interface. While one is absent, a message
// about an unknown index may be about it: the two sockets are not ordered.
func (m *monitor) isRelevant(index int, names ...string) bool {
	listed := func(name string) bool { return slices.Contains(m.opts.Interfaces, name) }
	return slices.Contains(m.indexes, index) || slices.ContainsFunc(names, listed) ||
		(len(names) == 0 && slices.Contains(m.indexes, 0))
}

// readAll reads every listed interface and tells what changed.
func (m *monitor) readAll(h *netlink.Handle) error {
	for i, name := range m.opts.Interfaces {
		e, index, err := readInterface(h, name)
		if err != nil {
			return err
		}
		m.indexes[i] = index
		if m.hasReported[i] && m.reported[i].equal(e) {
			continue
		}
		m.reported[i], m.hasReported[i] = e, true
		clone := e
		clone.Addrs, clone.Tentative, clone.Duplicate = slices.Clone(e.Addrs), slices.Clone(e.Tentative), slices.Clone(e.Duplicate)
		m.opts.OnEvent(clone)
	}
	return nil
}

// readInterface returns the state of one interface. An interface that vanishes meanwhile is absent; a
// listing that the kernel marks as interrupted (NLM_F_DUMP_INTR) is repeated a few times.
func readInterface(h *netlink.Handle, name string) (Event, int, error) {
	absent := Event{Interface: name}
	var err error
	for range 5 {
		var link netlink.Link
		link, err = h.LinkByName(name)
		if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing || errors.Is(err, unix.ENODEV) {
			return absent, 0, nil
		}
		if err != nil {
			continue
		}
		var addrs []netlink.Addr
		addrs, err = h.AddrList(link, netlink.FAMILY_ALL)
		if errors.Is(err, unix.ENODEV) {
			return absent, 0, nil
		}
		if err != nil {
			continue
		}
		e := newEvent(link.Attrs(), addrs)
		e.Interface = name // which may be an alternative name of it
		return e, link.Attrs().Index, nil
	}
	return absent, 0, fmt.Errorf("cannot read interface %s: %w", name, err)
}

func newEvent(a *netlink.LinkAttrs, addrs []netlink.Addr) Event {
	e := Event{Interface: a.Name, Present: true, Up: a.Flags&net.FlagUp != 0}
	oper := a.OperState == netlink.OperUp || a.OperState == netlink.OperUnknown
	e.Carrier = e.Up && a.RawFlags&unix.IFF_LOWER_UP != 0 && oper
	for _, x := range addrs {
		if x.IPNet == nil {
			continue
		}
		ip, ok := netip.AddrFromSlice(x.IP)
		if !ok {
			continue
		}
		ones, _ := x.Mask.Size()
		p := netip.PrefixFrom(ip.Unmap(), ones)
		e.Addrs = append(e.Addrs, p)
		switch {
		case x.Flags&unix.IFA_F_DADFAILED != 0:
			e.Duplicate = append(e.Duplicate, p)
		case x.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_OPTIMISTIC) == unix.IFA_F_TENTATIVE:
			e.Tentative = append(e.Tentative, p)
		}
	}
	for _, list := range [][]netip.Prefix{e.Addrs, e.Tentative, e.Duplicate} {
		slices.SortFunc(list, netip.Prefix.Compare)
	}
	return e
}

// CheckAddrUsable says why an address that is on an interface cannot be bound, in the network namespace of
// the calling thread: nil where nothing of the kind is known.
func CheckAddrUsable(iface string, addr netip.Addr) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil
	}
	defer h.Close()
	e, _, err := readInterface(h, iface)
	if err != nil {
		return nil
	}
	return e.CheckAddrUsable(addr)
}

// CheckAddrUsable says why an address of the event's interface cannot be used: duplicate address detection
// goes on or has failed. nil: nothing is known against it.
func (e Event) CheckAddrUsable(addr netip.Addr) error {
	matches := func(p netip.Prefix) bool { return p.Addr() == addr }
	if i := slices.IndexFunc(e.Duplicate, matches); i >= 0 {
		return fmt.Errorf("another machine on %s also has the address %s (duplicate address detection failed): "+
			"change the address of one of them, then run on this node: ip addr del %s dev %s; ip addr add %s dev %s",
			e.Interface, addr, e.Duplicate[i], e.Interface, e.Duplicate[i], e.Interface)
	}
	if slices.ContainsFunc(e.Tentative, matches) {
		return fmt.Errorf("%s on %s is tentative: duplicate address detection is still in progress", addr, e.Interface)
	}
	return nil
}
