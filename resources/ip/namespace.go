package ip

import (
	"bytes"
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
)

// errNoLink says that there is no interface of a name.
var errNoLink = errors.New("does not exist on this node")

// netlinkTimeout bounds one netlink exchange. The kernel answers within microseconds; it only waits
// where another holds the configuration lock (rtnl).
const netlinkTimeout = 5 * time.Second

// maxCachedLinks bounds the names of interfaces of which answers are kept.
const maxCachedLinks = 64

// maxDumpAttempts bounds how often an address list is asked for anew that changed while it was read.
const maxDumpAttempts = 8

// namespace is one network namespace: its netlink handle, and the namespace itself, so that sockets opened later belong
// to it too. All addresses of a namespace share one.
type namespace struct {
	nl     *netlink.Handle
	handle netns.NsHandle
	key    string // of spaces
	refs   int    // guarded by namespacesMu
	cache  addressCache

	// changeMu is held while addresses are changed or listed: the kernel interrupts a list with each change, and one
	// that a thousand starts interrupt time and again would never end.
	changeMu sync.Mutex
	writer   addrWriter

	linksMu sync.Mutex
	links   map[string]*sharedQuery[link]

	promotedMu       sync.Mutex
	promoteCheckedAt map[string]time.Time // interfaces, and when promote_secondaries was set or found so

	socketsMu sync.Mutex
	sockets   map[socketKey]*sharedSocket

	vipsMu    sync.Mutex
	vips      []*Address // not closed yet
	vipCounts map[netip.Addr]int
}

// namespaces are those in use, by the identity of their namespace.
var (
	namespacesMu sync.Mutex
	// namespaces are those in use, by their identity.
	namespaces = map[string]*namespace{}
)

// link is what is needed of an interface.
type link struct {
	name    string // the interface's own, whatever name it was looked up by
	index   int
	hw      net.HardwareAddr
	up      bool
	carrier bool
	master  int // the index of the bridge, bond or VRF that it belongs to
	// hasNeighbors says that it is an ethernet whose hosts are found by ARP and neighbour discovery.
	hasNeighbors bool
}

// ifAddr is an address on an interface.
type ifAddr struct {
	addr     netip.Addr
	bits     int
	label    string
	flags    int // IFA_F_... (rtnetlink(7))
	index    int
	position int // its position in the kernel's list
}

// isUsable reports whether the kernel serves the address: an IPv6 address is not served while duplicate
// address detection goes on, nor after it failed.
func (f ifAddr) isUsable() bool { return f.flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0 }

// openNamespace takes the network namespace of the calling thread. close gives it back.
func openNamespace() (*namespace, error) {
	runtime.LockOSThread() // the handle and the namespace must be those of one thread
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
	if err := s.writer.open(); err != nil {
		return nil, errors.Join(err, s.closeHandles())
	}
	s.cache.read, s.cache.isExpensive = s.listAddrs, isLongList
	namespaces[key] = s
	return s, nil
}

func (s *namespace) unref() error {
	namespacesMu.Lock()
	defer namespacesMu.Unlock()
	if s.refs--; s.refs > 0 {
		return nil
	}
	delete(namespaces, s.key)
	return s.closeHandles()
}

// closeHandles closes what openNamespace has opened.
func (s *namespace) closeHandles() error {
	s.nl.Close()
	s.writer.close()
	return s.handle.Close()
}

// runInside calls f on a thread that is in the namespace. In a daemon every thread is, and nothing is
// switched; tests that hold several namespaces in one process need CAP_SYS_ADMIN for the switch.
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
		// The thread stays locked: it must not serve other goroutines, and ends with this one.
		return errors.Join(err, fmt.Errorf("cannot return to the original network namespace: %w", restoreErr))
	}
	runtime.UnlockOSThread()
	return err
}

// link looks an interface up by its name, or an alternative one (ip-link(8), property). The answer is at most as old as
// age.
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
	return link{
		name:         at.Name,
		index:        at.Index,
		hw:           at.HardwareAddr,
		up:           at.RawFlags&unix.IFF_UP != 0,
		carrier:      at.RawFlags&unix.IFF_LOWER_UP != 0,
		master:       at.MasterIndex,
		hasNeighbors: at.RawFlags&(unix.IFF_NOARP|unix.IFF_LOOPBACK) == 0 && len(at.HardwareAddr) == 6,
	}, nil
}

// isOwnMAC reports whether an interface of this machine has the hardware address: with two on one segment, Linux
// answers on either for all of its addresses (arp_ignore 0), and with proxy_arp for those beyond the other.
func (s *namespace) isOwnMAC(hw net.HardwareAddr) bool {
	links, err := s.nl.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return false
	}
	return slices.ContainsFunc(links, func(l netlink.Link) bool {
		return bytes.Equal(l.Attrs().HardwareAddr, hw) || bytes.Equal(l.Attrs().PermHWAddr, hw)
	})
}

// findAddrs lists where any of the given addresses is configured, on all interfaces. The list is at most as old as age.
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

// listAddrs asks the kernel for all addresses of the namespace. It answers no smaller question (rtnetlink(7)).
func (s *namespace) listAddrs() (map[netip.Addr][]ifAddr, error) {
	defer pending.begin(time.Now())()
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	var list []netlink.Addr
	var err error
	for range maxDumpAttempts {
		if list, err = s.nl.AddrList(nil, netlink.FAMILY_ALL); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	out := make(map[netip.Addr][]ifAddr, len(list))
	for i, a := range list {
		addr, ok := netip.AddrFromSlice(a.IP)
		if !ok {
			continue
		}
		addr = addr.Unmap()
		bits, _ := a.Mask.Size()
		out[addr] = append(out[addr], ifAddr{addr: addr, bits: bits, label: a.Label, flags: a.Flags, index: a.LinkIndex, position: i})
	}
	return out, nil
}

// linkName is the name of an interface, or "interface 7" where it vanished meanwhile.
func (s *namespace) linkName(index int) string {
	l, err := s.nl.LinkByIndex(index)
	if err != nil {
		return fmt.Sprintf("interface %d", index)
	}
	return l.Attrs().Name
}

// addrConfig is how an address is configured.
type addrConfig struct {
	label string // IPv4
	// kernelDAD leaves duplicate address detection to the kernel; otherwise the address is usable at once
	// (IFA_F_NODAD). IPv6.
	kernelDAD bool
	// deprecated gives the address a preferred lifetime of zero (RFC 4862 5.5.4): it is served as any other, and the
	// node's own traffic does not leave from it while there is another (RFC 6724 5, rule 3). IPv6; of IPv4 the first
	// address of a subnet is used.
	deprecated bool
	// noRoute adds no route to the subnet (IFA_F_NOPREFIXROUTE): another address has it.
	noRoute bool
	// lowPriorityRoute gives the route to the subnet the last metric. IPv4.
	lowPriorityRoute bool
	// lifetime is the time after which the kernel removes the address, in whole seconds; 0: never. Such an address is
	// set before a reading of CLOCK_BOOTTIME, or not at all. replace extends one that is there.
	lifetime, notAfter time.Duration
	replace            bool
}

// applyChange has the kernel set or remove an address.
func (s *namespace) applyChange(r *nl.NetlinkRequest, config addrConfig) error {
	defer pending.begin(time.Now())()
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	if config.lifetime > 0 {
		return s.writer.executeBefore(config.notAfter, r)
	}
	return s.writer.execute(r)
}

// add configures an address; that it is there already is success.
func (s *namespace) add(l link, p netip.Prefix, config addrConfig) error {
	err := s.applyChange(newAddRequest(l.index, p, config), config)
	switch {
	case err == nil, errors.Is(err, unix.EEXIST):
		return nil
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("cannot add %s to %s: %w: picket must run as root or with CAP_NET_ADMIN", p, l.name, err)
	}
	return fmt.Errorf("cannot add %s to %s: %w", p, l.name, err)
}

// hasLocalRoute reports whether the kernel takes packets to the address for itself. The interface is named, so
// that the routes of its VRF are asked where it has one.
func (s *namespace) hasLocalRoute(l link, a netip.Addr) bool {
	routes, err := s.nl.RouteGetWithOptions(a.AsSlice(), &netlink.RouteGetOptions{OifIndex: l.index})
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

// remove deletes an address; that it, or its interface, is not there is success.
func (s *namespace) remove(index int, p netip.Prefix) error {
	err := s.applyChange(newAddrRequest(unix.RTM_DELADDR, unix.NLM_F_ACK, index, p), addrConfig{})
	switch {
	case err == nil, errors.Is(err, unix.EADDRNOTAVAIL), errors.Is(err, unix.ENODEV):
		return nil
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("cannot remove %s from %s: %w: picket must run as root or with CAP_NET_ADMIN", p, s.linkName(index), err)
	}
	return fmt.Errorf("cannot remove %s from %s: %w", p, s.linkName(index), err)
}

// checkIPv6Enabled says why an interface takes no IPv6 address, or nil.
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

// isRouter reports whether the node forwards IPv6 packets that come in by an interface: its neighbours
// are told in each advertisement, and stop using a router that says it is none (RFC 4861 7.2.5).
func (s *namespace) isRouter(name string) bool {
	forwarding := false
	_ = s.runInside(func() error {
		b, err := os.ReadFile("/proc/sys/net/ipv6/conf/" + name + "/forwarding")
		forwarding = err == nil && strings.TrimSpace(string(b)) != "0"
		return nil
	})
	return forwarding
}

// enablePromoteSecondaries sets promote_secondaries of an interface and reports whether that changed it. It looks again after sharedResultMaxAge.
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
