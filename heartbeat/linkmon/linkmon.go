// Package linkmon monitors local network interfaces. Run reports changes of an interface's carrier,
// administrative state and addresses, using rtnetlink(7) notifications rather than polling. WatchAddrConflicts
// detects address conflicts, and ManagerOf identifies the program that configures an interface.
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
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/netif"
)

// Limits of a monitor.
const (
	// MaxInterfaces is the maximum number of interfaces that one call of Run can monitor.
	MaxInterfaces = 256
	// receiveBuffer is the requested buffer size of each netlink socket, in bytes. If a burst overflows the
	// buffer anyway, the monitor subscribes again and rereads the state.
	receiveBuffer  = 1 << 20
	updateQueueLen = 256
	minBackoff     = 50 * time.Millisecond
	maxBackoff     = 2 * time.Second
)

// Event is the state of one interface. It is a snapshot rather than a transition, so two changes in quick
// succession may be reported as one event.
type Event struct {
	Interface string
	Present   bool // the interface exists
	Up        bool // administratively up (IFF_UP in netdevice(7))
	// Carrier is set if the interface can carry packets: it is up, its driver detects a link (IFF_LOWER_UP),
	// and its operational state (RFC 2863) is up, or unknown as for the loopback interface.
	Carrier bool
	Addrs   []netip.Prefix // all addresses, sorted, including tentative and duplicate ones
	// Tentative lists the IPv6 addresses that cannot be used yet because duplicate address detection (RFC 4862
	// section 5.4) is in progress. Detection takes about a second.
	Tentative []netip.Prefix
	// Duplicate lists the IPv6 addresses that cannot be used because another machine has them
	// (IFA_F_DADFAILED). The kernel does not retry them automatically.
	Duplicate []netip.Prefix
}

// EqualExcept reports whether e and o differ in nothing but the given addresses.
func (e Event) EqualExcept(o Event, ignored map[netip.Addr]bool) bool {
	for _, list := range []*[]netip.Prefix{&e.Addrs, &e.Tentative, &e.Duplicate, &o.Addrs, &o.Tentative, &o.Duplicate} {
		*list = slices.DeleteFunc(slices.Clone(*list), func(p netip.Prefix) bool { return ignored[p.Addr()] })
	}
	return e.equal(o)
}

func (e Event) equal(o Event) bool {
	return e.Interface == o.Interface && e.Present == o.Present && e.Up == o.Up &&
		e.Carrier == o.Carrier && slices.Equal(e.Addrs, o.Addrs) &&
		slices.Equal(e.Tentative, o.Tentative) && slices.Equal(e.Duplicate, o.Duplicate)
}

// Options configures Run.
type Options struct {
	// Interfaces lists the names of at most MaxInterfaces interfaces to monitor. They need not exist yet.
	Interfaces []string
	Logger     *slog.Logger
	// OnEvent is called with the initial state of every listed interface, including absent ones, and again
	// whenever a state changes. Calls are serialized and must not block.
	OnEvent func(Event)
	// OnTouch, if set, is called after the kernel has reported a change of a listed interface, even if the
	// resulting state is the same as before. That happens, for example, when an address is added and removed
	// again, or when the order of the addresses changes. Calls are serialized and must not block.
	OnTouch func()

	// Tests use ns and buffer to override the network namespace and receiveBuffer.
	ns     *netns.NsHandle
	buffer int
}

type monitor struct {
	opts        Options
	ns          netns.NsHandle
	reported    []Event // last reported states, in the order of opts.Interfaces
	indexes     []int   // interface indexes as last read; 0 if absent
	hasReported []bool  // whether each element of reported is valid

	addrs         []netif.Addr // the latest complete list of addresses, or nil before the first
	addrsOutdated bool         // the latest attempt to read that list was interrupted
}

// errSubscriptionLost means that the kernel dropped notifications or closed the socket.
var errSubscriptionLost = errors.New("the kernel's link events were interrupted")

// Run monitors the interfaces until ctx is done, and then returns nil. If a subscription fails, for example
// with ENOBUFS after a burst of changes, Run subscribes again and rereads all interfaces, so that no change is
// missed. It returns an error only if the options are invalid.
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
		bounded.Sleep(ctx, backoff)
		backoff = min(2*backoff, maxBackoff)
	}
	return nil
}

// watch subscribes to link and address notifications, and processes them until ctx is done or an error occurs.
// A notification only triggers a read of the current state from the kernel. The order between the two sockets
// therefore does not matter, and the next read makes up for a lost notification.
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
	// Deferred calls run in reverse order, so this closes the sockets first. Both channels are then drained
	// until the library's goroutines have exited.
	defer close(done)

	h, err := openReader(m.ns)
	if err != nil {
		return err
	}
	defer h.close()
	if err := m.readAll(h); err != nil {
		return err
	}
	var addrTimer <-chan time.Time // fires when pending address changes should be read
	for {
		if m.addrsOutdated && addrTimer == nil {
			addrTimer = time.After(coalesceDelay)
		}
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
			if addrTimer == nil && m.isRelevant(u.LinkIndex) && !m.isRefresh(u) {
				addrTimer = time.After(m.addrReadDelay())
			}
		}
		if !changed {
			continue
		}
		addrTimer = nil
		for range len(links) { // The read covers these notifications too. One cable can cause hundreds of them.
			<-links
		}
		if err := m.readAll(h); err != nil {
			return err
		}
		if m.opts.OnTouch != nil {
			m.opts.OnTouch()
		}
	}
}

// If an interface has at least coalesceThreshold addresses, address changes are collected for coalesceDelay and
// read together. The kernel returns only the complete list, so adding a thousand addresses one by one would
// otherwise cause a thousand reads of it.
const (
	coalesceThreshold = 64
	coalesceDelay     = 100 * time.Millisecond
)

// addrReadDelay returns how long to wait before reading an address change. Link changes are always read
// immediately.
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

// isRelevant reports whether a notification may concern a monitored interface. Address notifications have no
// names. While a monitored interface is absent, any of them may concern it, because it can arrive before the
// link notification that reveals the new index.
func (m *monitor) isRelevant(index int, names ...string) bool {
	listed := func(name string) bool { return slices.Contains(m.opts.Interfaces, name) }
	return slices.Contains(m.indexes, index) || slices.ContainsFunc(names, listed) ||
		(len(names) == 0 && slices.Contains(m.indexes, 0))
}

// isRefresh reports whether a notification only repeats a usable address that has already been reported. The kernel
// sends one whenever the lifetime of an address is extended.
func (m *monitor) isRefresh(u netlink.AddrUpdate) bool {
	i := slices.Index(m.indexes, u.LinkIndex)
	if i < 0 || !u.NewAddr || u.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0 {
		return false
	}
	ip, _ := netip.AddrFromSlice(u.LinkAddress.IP)
	ones, _ := u.LinkAddress.Mask.Size()
	e, p := m.reported[i], netip.PrefixFrom(ip.Unmap(), ones)
	_, known := slices.BinarySearchFunc(e.Addrs, p, netip.Prefix.Compare)
	return known && !slices.Contains(e.Tentative, p) && !slices.Contains(e.Duplicate, p)
}

// readAll reads every monitored interface, and calls OnEvent for those that have changed.
//
// While addresses change continuously, the kernel may interrupt every attempt to list them. The previous list is then used, so
// that the loss of a carrier is still reported at once.
func (m *monitor) readAll(h *reader) error {
	links := make([]*netlink.LinkAttrs, len(m.opts.Interfaces))
	for i, name := range m.opts.Interfaces {
		var err error
		if links[i], err = h.readLink(name); err != nil {
			return err
		}
	}
	addrs, err := h.readAddrs()
	m.addrsOutdated = errors.Is(err, netlink.ErrDumpInterrupted) && m.addrs != nil
	if !m.addrsOutdated {
		if err != nil {
			return err
		}
		m.addrs = addrs
	}
	for i, name := range m.opts.Interfaces {
		e := newEvent(name, links[i], m.addrs)
		if m.indexes[i] = 0; e.Present {
			m.indexes[i] = links[i].Index
		}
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

// reader holds the sockets with which the state of interfaces is read.
type reader struct {
	links *netlink.Handle
	addrs interface {
		List() ([]netif.Addr, error)
		Close()
	}
}

func openReader(ns netns.NsHandle) (*reader, error) {
	links, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("cannot open a netlink socket: %w", err)
	}
	addrs := &netif.AddrReader{}
	if err := addrs.Open(ns, 0); err != nil {
		links.Close()
		return nil, err
	}
	return &reader{links, addrs}, nil
}

func (h *reader) close() {
	h.links.Close()
	h.addrs.Close()
}

// maxReadAttempts bounds the attempts at one query, which the kernel may mark as interrupted (NLM_F_DUMP_INTR).
const maxReadAttempts = 5

// readLink returns the attributes of an interface, or nil if it does not exist.
func (h *reader) readLink(name string) (_ *netlink.LinkAttrs, err error) {
	for range maxReadAttempts {
		var link netlink.Link
		link, err = h.links.LinkByName(name)
		if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing || errors.Is(err, unix.ENODEV) {
			return nil, nil
		}
		if err == nil {
			return link.Attrs(), nil
		}
	}
	return nil, fmt.Errorf("cannot read interface %s: %w", name, err)
}

// readAddrs returns the addresses of all interfaces.
func (h *reader) readAddrs() (addrs []netif.Addr, err error) {
	for range maxReadAttempts {
		if addrs, err = h.addrs.List(); err == nil {
			return addrs, nil
		}
	}
	return nil, fmt.Errorf("cannot list the addresses of this node: %w", err)
}

// newEvent returns the state of the interface that was looked up as name, which may be an alternative name. a is nil if the
// interface does not exist.
func newEvent(name string, a *netlink.LinkAttrs, addrs []netif.Addr) Event {
	if a == nil {
		return Event{Interface: name}
	}
	e := Event{Interface: name, Present: true, Up: a.Flags&net.FlagUp != 0}
	oper := a.OperState == netlink.OperUp || a.OperState == netlink.OperUnknown
	e.Carrier = e.Up && a.RawFlags&unix.IFF_LOWER_UP != 0 && oper
	for _, x := range addrs {
		if x.Index != a.Index {
			continue
		}
		p := netip.PrefixFrom(x.IP, x.Bits)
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

// CheckAddrUsable reads the state of an interface in the network namespace of the calling thread, and calls
// Event.CheckAddrUsable on it. Use it to explain why an assigned address cannot be bound. It returns nil if the
// state cannot be read.
func CheckAddrUsable(iface string, addr netip.Addr) error {
	h, err := openReader(netns.None())
	if err != nil {
		return nil
	}
	defer h.close()
	link, err := h.readLink(iface)
	if err != nil {
		return nil
	}
	addrs, err := h.readAddrs()
	if err != nil {
		return nil
	}
	return newEvent(iface, link, addrs).CheckAddrUsable(addr)
}

// CheckAddrUsable returns an error if addr cannot be used because duplicate address detection is in progress or
// has failed. Otherwise it returns nil, even if the interface does not have the address.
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
