// Package ip implements the virtual IP (VIP) resource: an IPv4 or IPv6 address that a node adds to one of its
// interfaces, announces with gratuitous ARP or unsolicited neighbor advertisements, monitors and removes. It
// uses netlink (rtnetlink(7)) and AF_PACKET sockets (packet(7)), and runs no external programs. On a routed
// network, the announcement is left to a routing daemon or to something outside the node.
package ip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// These are the defaults for Options.
const (
	// DefaultProbeWait is how long the duplicate address probe waits for a reply. RFC 5227 1.1 specifies three
	// probes 1 to 2 s apart, and RFC 4862 5.4 a wait of 1 s, which is too slow for a failover.
	DefaultProbeWait = 40 * time.Millisecond
	// DefaultRefresh is the time between periodic announcements.
	DefaultRefresh = 10 * time.Second
	// DefaultLabel follows the interface name in the label of an address that picket adds.
	DefaultLabel = "picket"
)

// maxLabel is the maximum length of an address label in bytes: IFNAMSIZ minus the terminating NUL
// (netdevice(7)).
const maxLabel = 15

// DAD is a duplicate address detection policy. It selects how to check, before an address is used, that no
// other machine has it.
type DAD string

// These are the supported policies. The kernel's optimistic detection (RFC 4429) is deliberately not among
// them: it announces the address without the override flag, so neighbors keep sending to the previous node.
const (
	// DADProbe makes picket send a probe and wait for Options.ProbeWait, after which the address is usable
	// immediately.
	DADProbe DAD = "probe"
	// DADKernel leaves the detection to the kernel (RFC 4862 5.4). Start waits for it to finish, which takes 1
	// to 2 s. It applies only to IPv6.
	DADKernel DAD = "kernel"
	// DADOff disables the detection.
	DADOff DAD = "off"
)

// Options configures a virtual IP.
type Options struct {
	// ID identifies the resource in logs.
	ID ids.Resource
	// Prefix is the address with its prefix length, for example 192.168.60.200/24 or fd00:60::200/64.
	Prefix netip.Prefix
	// Interface is the name of the interface that gets the address. It is at most 15 bytes long.
	Interface string
	// Announce is state.AnnounceBGP or state.AnnounceNone, or empty for ARP and neighbor discovery. Unless it is
	// empty, picket sends no frames, so DAD, ProbeWait and Refresh are ignored.
	Announce string
	// BGPSocket is the control socket of the routing daemon for state.AnnounceBGP. If it is empty, the default paths of
	// BIRD and FRR are tried.
	BGPSocket string
	// DAD is the duplicate address detection policy. Empty means DADProbe.
	DAD DAD
	// Source allows the kernel to choose the address as the source of the node's outgoing connections. It
	// applies only to IPv6. By default the address is marked as deprecated (RFC 4862 5.5.4), which does not
	// affect incoming traffic, so that the node's own connections do not break when the address moves.
	Source bool
	// ProbeWait is how long Start waits for a reply from a machine that already has the address. Zero means
	// DefaultProbeWait, and a negative value disables the probe.
	ProbeWait time.Duration
	// Refresh is the time between periodic announcements. Zero means DefaultRefresh, and a negative value
	// disables them.
	Refresh time.Duration
	// Lifetime is the time, in whole seconds, after which the kernel removes the address unless a lease grant
	// extends it. Zero means that the address never expires.
	Lifetime time.Duration
	// GrantedUntil returns the CLOCK_BOOTTIME reading until which the latest lease grant allows an address with
	// a Lifetime to be added or extended.
	GrantedUntil func() time.Duration
	// MayUseInterface is kind.Node.MayUseInterface.
	MayUseInterface func(index int) bool
	// MayRepair, if set, reports whether picket may currently undo changes that other programs made to a
	// started address. It must not call methods of the Address.
	MayRepair func() bool
	// RunDir is kind.Node.RunDir.
	RunDir string
	// OnRestored, if set, is called each time the address is restored after another program removed it. It must
	// not call methods of the Address.
	OnRestored func(kind.Restored)
	// FormerMACs, if set, is called by Prepare. It returns the hardware addresses of the node that still has
	// the address and will release it before this node starts it, or none if there is no such node or it is
	// unknown.
	FormerMACs func(context.Context) []net.HardwareAddr
	// IsPeerMAC is kind.Node.IsPeerMAC.
	IsPeerMAC func(context.Context, net.HardwareAddr) bool
	// Logger receives warnings and reports of background activity. If it is nil, they are discarded.
	Logger *slog.Logger
	// Label follows "INTERFACE:" in the label of the address (ip-address(8)). Empty means DefaultLabel. If the
	// whole label would exceed 15 bytes, the address gets no label.
	Label string
}

// Address is a virtual IP resource. It implements resources.Resource. All of its netlink and packet sockets
// belong to the network namespace of the thread that called New.
type Address struct {
	opt Options
	log *slog.Logger
	ns  *namespace

	granted chan struct{} // wakes a start that waits for a lease grant

	inheritance atomic.Pointer[inheritance] // set from Inherit until the address is started or stopped

	mu        sync.Mutex // serializes Start, Stop, Monitor and Close
	closed    bool
	lastCheck passedCheck
	// foreignIfaces is true for the index of each interface on which Start found the address configured by
	// something other than picket.
	foreignIfaces map[int]bool
	// background counts the goroutines of announcers and preparations until they have released their sockets.
	background sync.WaitGroup
	removals   repairLimiter // removals limits how often a removed address is restored. Only the announcer uses it.
	// reorders limits how often the address is moved behind the node's own addresses. Only the announcer uses
	// it.
	reorders repairLimiter

	// announcerMu guards the fields in this block. It is separate from mu for callers that must not wait for a
	// Stop.
	announcerMu sync.Mutex
	announcer   *announcer // nil while the address is not started
	// ownIfaces holds the indexes of the interfaces on which this process has added or adopted the address.
	ownIfaces   map[int]bool
	ifindex     int    // index of the interface that has the address
	ifname      string // ifname is the primary name of that interface. Options.Interface may be an alternative name.
	foreignLeft bool   // foreignLeft is set if the last stop left an address in place that picket did not add.

	preparation   *preparation // the latest Prepare, for use by the next Start
	preparationMu sync.Mutex
}

var (
	_ resources.Resource   = (*Address)(nil)
	_ resources.Preparer   = (*Address)(nil)
	_ resources.OwnStopper = (*Address)(nil)
)

// New validates opt and opens the netlink sockets, but does not configure anything. The caller must call Close
// to release them.
func New(opt Options) (*Address, error) {
	if err := validateOptions(&opt); err != nil {
		return nil, err
	}
	s, err := openNamespace()
	if err != nil {
		return nil, fmt.Errorf("address %s: %w", opt.Prefix.Addr(), err)
	}
	log := opt.Logger.With("resource", string(opt.ID), "address", opt.Prefix.String(), "interface", opt.Interface)
	a := &Address{opt: opt, log: log, ns: s, granted: make(chan struct{}, 1), ownIfaces: map[int]bool{}, foreignIfaces: map[int]bool{}}
	s.registerVIP(a)
	return a, nil
}

// validateOptions checks opt and fills in its defaults.
func validateOptions(opt *Options) error {
	p := opt.Prefix
	a := p.Addr()
	why, _ := nonHostReason(p)
	switch {
	case !p.IsValid():
		return errors.New("the virtual IP is missing or invalid: write it as 192.168.60.200/24")
	case a.Is4In6() || a.Zone() != "":
		return fmt.Errorf("virtual IP %s has an unsupported form: write an IPv4 address as 192.168.60.200/24 and an IPv6 address "+
			"as fd00:60::200/64", p)
	case why != "":
		return fmt.Errorf("virtual IP %s is not a host address: %s", p, why)
	case p.Bits() == 0:
		return fmt.Errorf("virtual IP %s has prefix length 0: use the prefix length of the network, such as /24", p)
	case opt.Interface == "" || len(opt.Interface) > maxLabel || strings.ContainsAny(opt.Interface, "/: \t\n"):
		return fmt.Errorf("interface name %.40q of virtual IP %s is invalid: use 1 to 15 bytes without '/', ':' or spaces", opt.Interface, p)
	}
	switch opt.Announce {
	case "":
	case state.AnnounceBGP, state.AnnounceNone:
		opt.DAD, opt.Refresh = DADOff, -1
	default:
		return fmt.Errorf("virtual IP %s: unknown announcement method %.20q: use arp, bgp or none", p, opt.Announce)
	}
	switch opt.DAD {
	case "":
		opt.DAD = DADProbe
	case DADProbe, DADOff:
	case DADKernel:
		if a.Is4() {
			return fmt.Errorf("virtual IP %s: the kernel does not perform duplicate address detection for IPv4: use dad %s", p, DADProbe)
		}
	default:
		return fmt.Errorf("virtual IP %s: unknown dad policy %.20q: use %s, %s or %s", p, string(opt.DAD), DADProbe, DADKernel, DADOff)
	}
	if opt.DAD != DADProbe {
		opt.ProbeWait = -1
	}
	if opt.Source && a.Is4() {
		return fmt.Errorf("virtual IP %s: 'source' applies only to IPv6; for IPv4, the kernel uses the first address of the subnet", p)
	}
	if opt.ProbeWait == 0 {
		opt.ProbeWait = DefaultProbeWait
	}
	if opt.Refresh == 0 {
		opt.Refresh = DefaultRefresh
	}
	if opt.Label == "" {
		opt.Label = DefaultLabel
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Describe returns a description such as "address 192.168.60.200/24 on eth0".
func (a *Address) Describe() string {
	if a.opt.Announce == state.AnnounceBGP {
		return fmt.Sprintf("address %s on %s (BGP)", a.opt.Prefix, a.opt.Interface)
	}
	return fmt.Sprintf("address %s on %s", a.opt.Prefix, a.opt.Interface)
}

// usesNeighbors reports whether picket probes for the address on l and announces it there.
func (a *Address) usesNeighbors(l link) bool { return l.hasNeighbors && a.opt.Announce == "" }

// Close stops the announcements and releases the sockets. It leaves the address in place, so that a restarted
// daemon can adopt it. After Close, Start, Stop and Monitor fail, and another Close does nothing.
func (a *Address) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return nil
	}
	a.closed = true
	a.endInheritance()
	a.stopAnnouncing()
	a.cancelPreparation()
	a.background.Wait()
	a.ns.unregisterVIP(a)
	return a.ns.unref()
}

// isOnlyAddressOnLink reports whether f is the machine's own address, meaning that its interface has no other
// address of that family apart from link-local ones. Removing it would disconnect the machine. The result is
// also true if the addresses cannot be listed.
func (a *Address) isOnlyAddressOnLink(f ifAddr) bool {
	all, err := a.ns.cache.get(0)
	if err != nil {
		return true
	}
	for addr, same := range all {
		if addr == f.addr || addr.Is4() != f.addr.Is4() || addr.IsLinkLocalUnicast() {
			continue
		}
		if slices.ContainsFunc(same, func(o ifAddr) bool { return o.index == f.index }) {
			return false
		}
	}
	return true
}

// Announce sends a burst of announcements in the background, which is needed after a partition heals or a link
// comes back. It never blocks, and it does nothing unless the address is started.
func (a *Address) Announce() {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	if a.announcer != nil {
		notify(a.announcer.announceNow)
	}
}

// AnnounceOn calls Announce if name is the primary or the configured name of the address's interface.
func (a *Address) AnnounceOn(name string) {
	a.announcerMu.Lock()
	on := a.ifname
	a.announcerMu.Unlock()
	if name == a.opt.Interface || name == on {
		a.Announce()
	}
}

// stopAnnouncing stops the announcer, if there is one. Nothing is sent after it returns.
func (a *Address) stopAnnouncing() {
	a.announcerMu.Lock()
	v := a.announcer
	a.announcer = nil
	a.announcerMu.Unlock()
	if v != nil {
		v.stop()
	}
}

// usableLink looks up the configured interface. It returns an error if the interface is missing or down, or if
// the address is IPv6 and IPv6 is disabled on it. It accepts a cached result up to maxAge old.
func (a *Address) usableLink(maxAge time.Duration) (link, error) {
	l, err := a.ns.link(a.opt.Interface, maxAge)
	switch {
	case err != nil:
		return link{}, err
	case !l.up:
		return l, fmt.Errorf("%s is down", l.name)
	}
	if a.opt.Prefix.Addr().Is6() {
		if err := a.ns.checkIPv6Enabled(l.name); err != nil {
			return l, err
		}
	}
	return l, nil
}

// remove deletes the address with the prefix length bits from one interface. It succeeds if the address is
// already absent.
func (a *Address) remove(index, bits int) error {
	return a.ns.removeAddress(index, netip.PrefixFrom(a.opt.Prefix.Addr(), bits))
}

// label returns the label for the address on l. It returns "" if the label would be too long, and for IPv6
// addresses, which have no labels.
func (a *Address) label(l link) string {
	if a.opt.Prefix.Addr().Is6() {
		return ""
	}
	if s := l.name + ":" + a.opt.Label; len(s) <= maxLabel {
		return s
	}
	return ""
}

// isOurs reports whether picket added f, on any interface: either this process added or adopted it, or it has
// picket's label.
func (a *Address) isOurs(f ifAddr) bool {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	return a.ownIfaces[f.index] || strings.HasSuffix(f.label, ":"+a.opt.Label)
}

// isForeign reports whether f certainly was not added by picket: it is an IPv4 address without picket's label,
// although the label would have fit.
func (a *Address) isForeign(f ifAddr) bool {
	return !a.isOurs(f) && f.addr.Is4() && len(a.ns.linkName(f.index))+1+len(a.opt.Label) <= maxLabel
}

var errClosed = errors.New("the resource is closed")
