package ip

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/netif"
	"github.com/picket-ha/picket/resources"
)

// errNoLink indicates that no interface has the requested name.
var errNoLink = errors.New("does not exist on this node")

// netlinkTimeout bounds one netlink exchange. The kernel normally responds within microseconds, and blocks only
// while something else holds the network configuration lock (rtnl).
const netlinkTimeout = 5 * time.Second

// maxCachedLinks bounds the number of interface names for which results are cached.
const maxCachedLinks = 64

// maxDumpAttempts bounds the attempts to read an address list that keeps changing during the dump.
const maxDumpAttempts = 8

// namespace holds the state that all virtual IPs in one network namespace share. Besides the netlink sockets,
// it keeps a handle for the namespace itself, so that sockets opened later belong to it too.
type namespace struct {
	nl     *netlink.Handle
	handle netns.NsHandle
	key    string // key in namespaces
	refs   int    // guarded by namespacesMu
	cache  addressCache

	ownAddrs addressCache // only the addresses that are not virtual IPs
	changes  changeCounter

	tcpSockets sharedQuery[map[netip.Addr][]tcpSocket]
	departed   departedConnections

	// changeMu is held while addresses are changed or listed. The kernel interrupts a dump on every change, so
	// a dump that competes with a thousand starts might never complete.
	changeMu oldestFirstMutex
	writer   addrWriter
	reader   netif.AddrReader

	linksMu sync.Mutex
	links   map[string]*sharedQuery[link]

	promotedMu sync.Mutex
	// promoteCheckedAt records, by interface name, when promote_secondaries was last enabled or found enabled.
	promoteCheckedAt map[string]time.Time

	socketsMu sync.Mutex
	sockets   map[socketKey]*sharedSocket

	vipsMu sync.Mutex
	vips   []*Address // the Addresses that have not been closed
	// vipCounts holds the number of entries in vips for each address.
	vipCounts map[netip.Addr]int
}

var (
	namespacesMu sync.Mutex
	// namespaces holds the namespaces in use, keyed by their unique ID. It is guarded by namespacesMu.
	namespaces = map[string]*namespace{}
)

// link holds the attributes of a network interface that this package needs.
type link struct {
	name    string // primary name, even if it was looked up by an alternative one
	index   int
	hw      net.HardwareAddr
	up      bool
	carrier bool
	master  int  // index of the bridge, bond or VRF that it belongs to, or 0
	noARP   bool // set for an interface such as lo, a dummy or a tunnel
	// hasNeighbors is set for an Ethernet interface that uses ARP and neighbor discovery.
	hasNeighbors bool
}

// ifAddr is an address that is configured on an interface.
type ifAddr struct {
	addr     netip.Addr
	bits     int
	label    string
	flags    int // IFA_F_* flags (rtnetlink(7))
	index    int
	position int // position in the kernel's list
}

// isUsable reports whether the kernel accepts packets for the address. It does not for an IPv6 address whose
// duplicate address detection is in progress or has failed.
func (f ifAddr) isUsable() bool { return f.flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0 }

func (f ifAddr) hasLifetime() bool { return f.flags&unix.IFA_F_PERMANENT == 0 }

// openNamespace returns a reference to the network namespace of the calling thread. The caller must release it
// with unref.
func openNamespace() (*namespace, error) {
	runtime.LockOSThread() // The netlink handle and the namespace must come from the same thread.
	defer runtime.UnlockOSThread()
	ns, err := netns.Get()
	if err != nil {
		return nil, fmt.Errorf("cannot open the network namespace: %w", err)
	}
	namespacesMu.Lock()
	defer namespacesMu.Unlock()
	key := ns.UniqueId()
	if s := namespaces[key]; s != nil {
		s.refs++
		return s, ns.Close()
	}
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		ns.Close()
		return nil, fmt.Errorf("cannot open a netlink socket: %w", err)
	}
	if err := h.SetSocketTimeout(netlinkTimeout); err != nil {
		h.Close()
		ns.Close()
		return nil, fmt.Errorf("cannot set the netlink timeout: %w", err)
	}
	s := &namespace{nl: h, handle: ns, key: key, refs: 1}
	if err := errors.Join(s.writer.open(), s.reader.Open(netns.None(), netlinkTimeout), s.changes.open()); err != nil {
		return nil, errors.Join(err, s.closeHandles())
	}
	s.cache.read, s.cache.isExpensive = s.listAddrs, isLongList
	s.ownAddrs.read, s.tcpSockets.read = s.listOwnAddrs, s.listSockets
	namespaces[key] = s
	return s, nil
}

// unref releases one reference to s, and closes its handles if that was the last one.
func (s *namespace) unref() error {
	namespacesMu.Lock()
	defer namespacesMu.Unlock()
	if s.refs--; s.refs > 0 {
		return nil
	}
	delete(namespaces, s.key)
	return s.closeHandles()
}

// closeHandles closes the sockets and the namespace handle that openNamespace opened.
func (s *namespace) closeHandles() error {
	s.nl.Close()
	s.writer.close()
	s.reader.Close()
	s.changes.close()
	return s.handle.Close()
}

// runInside calls f on a thread that is in the namespace. In the daemon every thread already is, so no switch
// occurs. Tests that use several namespaces in one process need CAP_SYS_ADMIN for the switch.
func (s *namespace) runInside(f func() error) error {
	runtime.LockOSThread()
	original, err := netns.Get()
	if err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("cannot open the network namespace: %w", err)
	}
	defer original.Close()
	if original.Equal(s.handle) {
		defer runtime.UnlockOSThread()
		return f()
	}
	if err := netns.Set(s.handle); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("cannot enter the network namespace of the address: %w", err)
	}
	err = f()
	if restoreErr := netns.Set(original); restoreErr != nil {
		// Leave the thread locked, so that it runs no other goroutine and exits with this one.
		return errors.Join(err, fmt.Errorf("cannot return to the original network namespace: %w", restoreErr))
	}
	runtime.UnlockOSThread()
	return err
}

// link looks up an interface by its primary or an alternative name (see "property" in ip-link(8)). It accepts a
// cached result up to maxAge old.
func (s *namespace) link(name string, maxAge time.Duration) (link, error) {
	s.linksMu.Lock()
	a := s.links[name]
	if a == nil {
		if s.links == nil || len(s.links) >= maxCachedLinks {
			s.links = map[string]*sharedQuery[link]{}
		}
		a = &sharedQuery[link]{read: func() (link, error) { return s.queryLink(name) }}
		s.links[name] = a
	}
	s.linksMu.Unlock()
	return a.get(maxAge)
}

func (s *namespace) queryLink(name string) (link, error) {
	defer pending.begin(time.Now())()
	nl, err := s.nl.LinkByName(name)
	var missing netlink.LinkNotFoundError
	switch {
	case errors.As(err, &missing), errors.Is(err, unix.ENODEV):
		return link{}, fmt.Errorf("%s %w", name, errNoLink)
	case err != nil:
		return link{}, fmt.Errorf("cannot look up interface %s: %w", name, err)
	}
	at := nl.Attrs()
	noARP := at.RawFlags&(unix.IFF_NOARP|unix.IFF_LOOPBACK) != 0
	return link{
		name:         at.Name,
		index:        at.Index,
		hw:           at.HardwareAddr,
		up:           at.RawFlags&unix.IFF_UP != 0,
		carrier:      at.RawFlags&unix.IFF_LOWER_UP != 0,
		master:       at.MasterIndex,
		noARP:        noARP,
		hasNeighbors: !noARP && len(at.HardwareAddr) == 6,
	}, nil
}

// isOwnMAC reports whether an interface of this machine has the hardware address hw. A machine with two
// interfaces on one segment can answer its own probe: Linux replies on either interface for all of its
// addresses (arp_ignore 0) and, with proxy_arp, for the addresses reachable through the other interface.
func (s *namespace) isOwnMAC(hw net.HardwareAddr) bool {
	links, err := s.nl.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return false
	}
	return slices.ContainsFunc(links, func(l netlink.Link) bool {
		return bytes.Equal(l.Attrs().HardwareAddr, hw) || bytes.Equal(l.Attrs().PermHWAddr, hw)
	})
}

// findAddrs returns every occurrence of the given addresses on any interface. It accepts a cached list up to
// maxAge old.
func (s *namespace) findAddrs(maxAge time.Duration, want ...netip.Addr) ([]ifAddr, error) {
	all, err := s.cache.get(maxAge)
	if err != nil {
		return nil, fmt.Errorf("cannot list the addresses of this node: %w", err)
	}
	var out []ifAddr
	for _, a := range want {
		out = append(out, all[a]...)
	}
	return out, nil
}

// listAddrs reads all addresses of the namespace from the kernel, which offers no narrower query
// (rtnetlink(7)).
func (s *namespace) listAddrs() (map[netip.Addr][]ifAddr, error) {
	defer pending.begin(time.Now())()
	s.changeMu.lock(time.Now())
	defer s.changeMu.unlock()
	list, err := completeDump(s.reader.List)
	if err != nil {
		return nil, err
	}
	out := make(map[netip.Addr][]ifAddr, len(list))
	for i, a := range list {
		out[a.IP] = append(out[a.IP], ifAddr{addr: a.IP, bits: a.Bits, label: a.Label, flags: a.Flags, index: a.Index, position: i})
	}
	return out, nil
}

// completeDump repeats a netlink dump that a concurrent change has interrupted. If every attempt is interrupted, the
// error wraps [resources.ErrUnsure], because changes to other addresses are not a failure of a virtual IP.
func completeDump[T any](dump func() ([]T, error)) ([]T, error) {
	for range maxDumpAttempts {
		if list, err := dump(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return list, err
		}
	}
	return nil, fmt.Errorf("%w: %w", resources.ErrUnsure, netlink.ErrDumpInterrupted)
}

// listOwnAddrs returns the addresses that are not virtual IPs. Only they affect the configuration of a virtual IP, so
// the extensions of a thousand lifetimes need not each search a thousand addresses.
func (s *namespace) listOwnAddrs() (map[netip.Addr][]ifAddr, error) {
	all, err := s.cache.get(sharedResultMaxAge)
	own := map[netip.Addr][]ifAddr{}
	for addr, found := range all {
		if !s.isVIP(addr) {
			own[addr] = found
		}
	}
	return own, err
}

// linkName returns the name of an interface, or a placeholder such as "interface 7" if the lookup fails because
// the interface has vanished.
func (s *namespace) linkName(index int) string {
	l, err := s.nl.LinkByIndex(index)
	if err != nil {
		return fmt.Sprintf("interface %d", index)
	}
	return l.Attrs().Name
}

// addrConfig holds the settings with which an address is added.
type addrConfig struct {
	label string // IPv4 only
	// kernelDAD leaves duplicate address detection to the kernel. Otherwise the address is usable immediately
	// (IFA_F_NODAD). It applies only to IPv6.
	kernelDAD bool
	// deprecated sets the preferred lifetime to zero (RFC 4862 5.5.4). The address receives traffic as usual,
	// but is not chosen as a source while another address is available (RFC 6724 5, rule 3). It applies only to
	// IPv6; for IPv4, the kernel uses the first address of the subnet.
	deprecated bool
	// noRoute omits the route to the subnet (IFA_F_NOPREFIXROUTE), because another address provides it.
	noRoute bool
	// lowPriorityRoute gives the route to the subnet the metric lowestPriorityMetric. It applies only to IPv4.
	lowPriorityRoute bool
	// lifetime is the time, in whole seconds, after which the kernel removes the address. Zero means never. An
	// address with a lifetime is added before the CLOCK_BOOTTIME reading notAfter or not at all.
	lifetime, notAfter time.Duration
	// replace updates an existing address, which resets its lifetime.
	replace bool
	// extendedAt, if set, is when the lifetime was last reset. The request precedes all that were made since then.
	extendedAt time.Time
}

// applyChange sends a request that adds or removes an address. It enforces config.notAfter if the address has a
// lifetime.
func (s *namespace) applyChange(r *nl.NetlinkRequest, config addrConfig) error {
	now := time.Now()
	defer pending.begin(now)()
	s.changeMu.lock(cmp.Or(config.extendedAt, now))
	defer s.changeMu.unlock()
	if config.lifetime > 0 {
		return s.writer.executeBefore(config.notAfter, r)
	}
	return s.writer.execute(r)
}

// addAddress adds an address to l. It succeeds if the address is already present.
func (s *namespace) addAddress(l link, p netip.Prefix, config addrConfig) error {
	err := s.applyChange(newAddRequest(l.index, p, config), config)
	switch {
	case err == nil, errors.Is(err, unix.EEXIST):
		return nil
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("cannot add %s to %s: %w: picket must run as root or with CAP_NET_ADMIN", p, l.name, err)
	}
	return fmt.Errorf("cannot add %s to %s: %w", p, l.name, err)
}

// hasLocalRoute reports whether the kernel delivers packets for a locally. The query names the interface, so
// that the routes of its VRF are used if it has one.
func (s *namespace) hasLocalRoute(l link, a netip.Addr) bool {
	routes, err := s.nl.RouteGetWithOptions(a.AsSlice(), &netlink.RouteGetOptions{OifIndex: l.index})
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

// removeAddress deletes an address. It succeeds if the address or its interface does not exist.
func (s *namespace) removeAddress(index int, p netip.Prefix) error {
	err := s.applyChange(newAddrRequest(unix.RTM_DELADDR, unix.NLM_F_ACK, index, p), addrConfig{})
	switch {
	case err == nil, errors.Is(err, unix.EADDRNOTAVAIL), errors.Is(err, unix.ENODEV):
		return nil
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("cannot remove %s from %s: %w: picket must run as root or with CAP_NET_ADMIN", p, s.linkName(index), err)
	}
	return fmt.Errorf("cannot remove %s from %s: %w", p, s.linkName(index), err)
}

// checkIPv6Enabled returns an error if the interface cannot have IPv6 addresses.
func (s *namespace) checkIPv6Enabled(name string) error {
	sysctl := "net.ipv6.conf." + strings.ReplaceAll(name, ".", "/") + ".disable_ipv6"
	return s.runInside(func() error {
		off, err := os.ReadFile("/proc/sys/net/ipv6/conf/" + name + "/disable_ipv6")
		switch {
		case errors.Is(err, os.ErrNotExist):
			return fmt.Errorf("IPv6 is not available on %s: the kernel was booted with ipv6.disable=1, or the interface's MTU is below 1280",
				name)
		case err != nil:
			return fmt.Errorf("cannot determine whether IPv6 is enabled on %s: %w", name, err)
		case strings.TrimSpace(string(off)) != "0":
			return fmt.Errorf("IPv6 is disabled on %s: enable it with: sysctl -w %s=0", name, sysctl)
		}
		return nil
	})
}

// isRouter reports whether the node forwards IPv6 packets that arrive on the interface. Every neighbor
// advertisement must state this correctly, because neighbors stop using a router that advertises itself without
// the router flag (RFC 4861 7.2.5).
func (s *namespace) isRouter(name string) bool {
	forwarding := false
	_ = s.runInside(func() error {
		b, err := os.ReadFile("/proc/sys/net/ipv6/conf/" + name + "/forwarding")
		forwarding = err == nil && strings.TrimSpace(string(b)) != "0"
		return nil
	})
	return forwarding
}

// enablePromoteSecondaries enables promote_secondaries on an interface and reports whether that changed the
// setting. It skips the check if it succeeded within sharedResultMaxAge.
func (s *namespace) enablePromoteSecondaries(name string) (changed bool, err error) {
	file := "/proc/sys/net/ipv4/conf/" + name + "/promote_secondaries"
	s.promotedMu.Lock()
	defer s.promotedMu.Unlock()
	if time.Since(s.promoteCheckedAt[name]) < sharedResultMaxAge {
		return false, nil
	}
	err = s.runInside(func() error {
		value, err := os.ReadFile(file)
		if err != nil || strings.TrimSpace(string(value)) != "0" {
			return err
		}
		changed = true
		return os.WriteFile(file, []byte("1\n"), 0o644)
	})
	if err == nil {
		if s.promoteCheckedAt == nil || len(s.promoteCheckedAt) >= maxCachedLinks {
			s.promoteCheckedAt = map[string]time.Time{}
		}
		s.promoteCheckedAt[name] = time.Now()
	}
	return changed && err == nil, err
}
