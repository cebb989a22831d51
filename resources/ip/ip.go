// Package ip implements the service address: an IPv4 or IPv6 address that a node adds to one of its interfaces,
// announces by gratuitous ARP or unsolicited neighbour advertisements, watches and removes again. It uses netlink
// (rtnetlink(7)) and AF_PACKET (packet(7)) and starts no program.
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
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// Defaults of Options.
const (
	// DefaultProbeWait is how long the duplicate-address probe waits for an answer. RFC 5227 1.1 asks
	// for 1 to 2 s and three probes, RFC 4862 5.4 for 1 s, which no failover can afford.
	DefaultProbeWait = 40 * time.Millisecond
	// DefaultRefresh is the time between two periodic announcements.
	DefaultRefresh = 10 * time.Second
	// DefaultLabel is what follows the interface's name in the label of an address of ours.
	DefaultLabel = "picket"
)

// maxLabel is the longest address label in bytes (IFNAMSIZ less the final zero, netdevice(7)).
const maxLabel = 15

// DAD is who asks, before an address is used, whether another machine has it.
type DAD string

// The policies. The kernel's "optimistic" detection (RFC 4429) is none of them: it announces an address
// without the override flag, so that neighbours go on sending to the node that had it before.
const (
	// DADProbe: picket asks and waits ProbeWait; then the address is usable at once.
	DADProbe DAD = "probe"
	// DADKernel: the kernel asks (RFC 4862 5.4), and a start waits for the end of that, 1 to 2 s. IPv6.
	DADKernel DAD = "kernel"
	// DADOff: nobody asks.
	DADOff DAD = "off"
)

// A new IPv6 address is looked at every localRoutePollInterval, for localRouteTimeout at most, until it is served.
const (
	localRoutePollInterval = 200 * time.Microsecond
	localRouteTimeout      = time.Second
)

// dadPollInterval is the pause between two looks at an address that the kernel still asks for.
const dadPollInterval = 10 * time.Millisecond

// Options describes one service address.
type Options struct {
	// ID names the resource in log lines.
	ID ids.Resource
	// Prefix is the address with its prefix length, for example 192.168.60.200/24 or
	// fd00:60::200/64.
	Prefix netip.Prefix
	// Interface is the name of the interface that carries it, at most 15 bytes.
	Interface string
	// DAD is who asks for duplicates; empty means DADProbe.
	DAD DAD
	// Source lets the kernel choose an IPv6 address as the source of what this node sends by itself.
	// Without it the address is deprecated (RFC 4862 5.5.4), which takes nothing from its service, and
	// connections that the node opens do not break when the address moves away. IPv6 only.
	Source bool
	// ProbeWait is how long a start waits for somebody who has the address already: zero means
	// DefaultProbeWait, less than zero no probe at all.
	ProbeWait time.Duration
	// Refresh is the time between periodic announcements: zero means DefaultRefresh, less than zero none.
	Refresh time.Duration
	// Lifetime, in whole seconds, is after how long the kernel removes the address unless a grant extends it; zero:
	// never. GrantedUntil says up to when the newest grant lets it be set or extended, a reading of CLOCK_BOOTTIME.
	Lifetime     time.Duration
	GrantedUntil func() time.Duration
	// MayRepair, if set, is asked before anything is mended that others did to a started address. It must not call the
	// Address.
	MayRepair func() bool
	// OnRestored, if set, hears of each time that the address was put back. It must not call the Address.
	OnRestored func(kind.Restored)
	// FormerMACs, if set, is asked by Prepare for the hardware addresses of the machine that still has the address, and
	// gives it up before this one starts it; none where no machine has it, or it is not known.
	FormerMACs func(context.Context) []net.HardwareAddr
	// Logger receives what happens in the background; nil discards it.
	Logger *slog.Logger
	// Label follows INTERFACE: in the label of the address (ip-address(8)), DefaultLabel where empty.
	// A label that would be longer than 15 bytes in all is left away.
	Label string
}

// Address is a service address; it implements resources.Resource. All of its netlink and packet
// sockets live in the network namespace of the thread that called New.
type Address struct {
	opt Options
	log *slog.Logger
	ns  *namespace

	mu            sync.Mutex // serialises Start, Stop, Monitor and Close
	closed        bool
	foreignIfaces map[int]bool   // indexes of interfaces on which Start found somebody else's address
	background    sync.WaitGroup // goroutines of announcers, until their sockets are closed
	removals      repairLimiter  // when others removed the address; used by the announcer, like reorders
	reorders      repairLimiter  // when it was set behind the node's own addresses

	announcerMu sync.Mutex   // guards the fields below for callers that must not wait for a Stop
	announcer   *announcer   // nil while the address is not announced
	ownIfaces   map[int]bool // indexes of interfaces on which this process has set or taken the address
	ifindex     int          // the index of the interface that has it
	ifname      string       // that one's own name, where Options has another
	foreignLeft bool         // the newest stop has left an address that others had set

	preparation   *preparation // the newest Prepare, used by the next Start
	preparationMu sync.Mutex
}

var (
	_ resources.Resource   = (*Address)(nil)
	_ resources.Preparer   = (*Address)(nil)
	_ resources.OwnStopper = (*Address)(nil)
)

// New checks the options and opens the netlink socket; nothing is configured yet. Close frees it.
func New(opt Options) (*Address, error) {
	if err := validateOptions(&opt); err != nil {
		return nil, err
	}
	s, err := openNamespace()
	if err != nil {
		return nil, fmt.Errorf("address %s: %w", opt.Prefix.Addr(), err)
	}
	log := opt.Logger.With("resource", string(opt.ID), "address", opt.Prefix.String(), "interface", opt.Interface)
	a := &Address{opt: opt, log: log, ns: s, ownIfaces: map[int]bool{}, foreignIfaces: map[int]bool{}}
	s.register(a)
	return a, nil
}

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

// Describe names the resource: "address 192.168.60.200/24 on eth0".
func (a *Address) Describe() string {
	return fmt.Sprintf("address %s on %s", a.opt.Prefix, a.opt.Interface)
}

// Close ends the announcements and frees the sockets. It leaves the address where it is: a daemon
// that restarts adopts it. Later calls on the Address fail; a second Close does nothing.
func (a *Address) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return nil
	}
	a.closed = true
	a.stopAnnouncing()
	a.cancelPreparation()
	a.background.Wait()
	a.ns.unregister(a)
	return a.ns.unref()
}

// Start adds the address to its interface and announces it. Before that it asks whether another machine has the address
// (an ARP probe, RFC 5227 2.1.1, or a neighbour solicitation, RFC 4862 5.4) and waits ProbeWait for an answer, or lets
// the kernel ask (DAD). A conflict is an error that names the other's hardware address, and nothing is configured then.
// An address that is on the interface already is taken over; that is logged unless adopt is set or picket set it. The
// machine's own address is refused, since a stop would remove it. The first announcements are sent before Start
// returns. The epoch plays no part: neither protocol carries a fencing token.
func (a *Address) Start(ctx context.Context, _ ids.Epoch, adopt bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return errClosed
	}
	a.stopAnnouncing()
	l, err := a.linkForStart()
	if err != nil {
		if !adopt {
			a.recordForeignInterfaces(l)
		}
		return err
	}
	present, err := a.adoptExisting(l, adopt)
	if err != nil {
		return err
	}
	v, err := newAnnouncer(a, l)
	if err != nil {
		return err
	}
	if !present {
		err = a.probeAndAdd(ctx, v, l)
	}
	if present && a.opt.Lifetime > 0 { // whoever set it may have set it for ever
		err = a.applyLifetime(ctx, l)
	}
	v.extendedAt = time.Now()
	if err == nil {
		if err = v.announce(); err != nil && !present {
			err = errors.Join(err, a.remove(l.index, a.opt.Prefix.Bits()))
		}
	}
	if err != nil {
		v.close()
		return err
	}
	a.markOwned(l)
	v.start()
	if present {
		notify(v.checkNow) // another life of the daemon, or an administrator, may have set it otherwise
	}
	a.announcerMu.Lock()
	a.announcer = v
	a.announcerMu.Unlock()
	return nil
}

// markOwned notes that this process has the address on that interface.
func (a *Address) markOwned(l link) {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	a.ownIfaces[l.index], a.ifindex, a.ifname = true, l.index, l.name
}

// probeAndAdd probes for the address, unless Prepare has just done so, and adds it.
func (a *Address) probeAndAdd(ctx context.Context, v *announcer, l link) error {
	if free, former := a.awaitPreparation(ctx); !free {
		v.preparedFormerMACs = former
		if err := v.probe(ctx, a.opt.ProbeWait); err != nil {
			return err
		}
	}
	return a.addAndWait(ctx, v, l)
}

// addAndWait adds the address, and returns when it is served.
func (a *Address) addAndWait(ctx context.Context, v *announcer, l link) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%s was not added to %s: %w", a.opt.Prefix, l.name, err)
	}
	if a.opt.Prefix.Addr().Is4() {
		a.enablePromoteSecondaries(l.name)
	}
	all, err := a.ns.cache.get(sharedResultMaxAge)
	if err != nil {
		return fmt.Errorf("cannot list the addresses of this node: %w", err)
	}
	config := a.configFor(l, all)
	a.markOwned(l)
	if err := a.addWhenGranted(ctx, l, config); err != nil {
		return err
	}
	if config.kernelDAD {
		if err := a.waitForKernelDAD(ctx, v, l); err != nil {
			return errors.Join(err, a.remove(l.index, a.opt.Prefix.Bits()))
		}
	}
	a.waitForLocalRoute(ctx, l)
	return nil
}

// waitForLocalRoute waits until the kernel delivers packets to a new IPv6 address. It makes the route for that in a work queue
// after it has answered, some 50 us later, or 100 ms while another holds the configuration lock. What clients send
// after an earlier announcement would be lost. After localRouteTimeout the start goes on: announcements are repeated.
func (a *Address) waitForLocalRoute(ctx context.Context, l link) {
	addr := a.opt.Prefix.Addr()
	if addr.Is4() {
		return
	}
	t := time.NewTicker(localRoutePollInterval)
	defer t.Stop()
	for end := time.Now().Add(localRouteTimeout); !a.ns.hasLocalRoute(l, addr) && time.Now().Before(end); {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// waitForKernelDAD waits until the kernel has asked for duplicates of the new address. If it found one, picket asks too, to learn
// whose it is.
func (a *Address) waitForKernelDAD(ctx context.Context, v *announcer, l link) error {
	t := time.NewTicker(dadPollInterval)
	defer t.Stop()
	for {
		found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
		if err != nil {
			return err
		}
		i := slices.IndexFunc(found, func(f ifAddr) bool { return f.index == l.index })
		switch {
		case i < 0:
			return fmt.Errorf("%s was removed from %s by another program during duplicate address detection", a.opt.Prefix, l.name)
		case found[i].isUsable():
			return nil
		case found[i].flags&unix.IFA_F_DADFAILED != 0:
			if err := v.probe(ctx, DefaultProbeWait); err != nil {
				return err
			}
			return fmt.Errorf("%s is already in use by another machine on %s (reported by the kernel's duplicate address detection)",
				a.opt.Prefix.Addr(), l.name)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("duplicate address detection for %s on %s did not finish in time: %w", a.opt.Prefix.Addr(), l.name, ctx.Err())
		case <-t.C:
		}
	}
}

// recordForeignInterfaces remembers, after a start that could not use its interface, where else this node has the address: the
// cluster file may name the wrong interface for an address that this machine has had all along. l has index 0 if there
// is no such interface.
func (a *Address) recordForeignInterfaces(l link) {
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil {
		return // the stop will say so
	}
	clear(a.foreignIfaces)
	for _, f := range found {
		a.foreignIfaces[f.index] = f.index != l.index && !a.isOurs(f)
	}
}

// adoptExisting reports whether the address is on the interface already and may be taken as it is.
func (a *Address) adoptExisting(l link, adopt bool) (bool, error) {
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil {
		return false, err
	}
	clear(a.foreignIfaces)
	exists, ours := false, false // whether it is there, and whether picket has set it
	for _, f := range found {
		switch {
		case f.index != l.index:
			a.foreignIfaces[f.index] = !a.isOurs(f)
			return false, errors.New(a.wrongInterfaceMessage(f))
		case !adopt && !a.isOurs(f) && a.isMachineAddress(f):
			a.foreignIfaces[f.index] = true
			return false, fmt.Errorf("%[1]s is already on interface %[2]s of this node, but picket did not add it: "+
				"remove it (ip addr del %[1]s dev %[2]s) and delete it from this node's network configuration, "+
				"or correct the address in the cluster configuration",
				f.prefix(), l.name)
		case f.bits != a.opt.Prefix.Bits():
			a.log.Warn("the virtual IP is present with a different prefix length; adding it again",
				"code", reason.VIPReconfigured, "found", f.bits)
			if err := a.remove(f.index, f.bits); err != nil {
				return false, err
			}
		case !f.isUsable():
			a.log.Warn("the virtual IP is present but has not passed duplicate address detection; adding it again",
				"code", reason.VIPReconfigured)
			if err := a.remove(f.index, f.bits); err != nil {
				return false, err
			}
		default:
			exists, ours = true, adopt || a.isOurs(f)
		}
	}
	if exists {
		if !ours {
			a.log.Warn("the virtual IP is already on the interface and is now managed by picket; make sure that nothing else configures it at boot",
				"code", reason.ResourceAlreadyActive)
		}
		a.markOwned(l)
	}
	return exists, nil
}

// isMachineAddress reports whether an address is the machine's own: its interface has no other of that family. To
// remove it would cut the machine off.
func (a *Address) isMachineAddress(f ifAddr) bool {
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

// Monitor checks that the interface exists and is up, and that it has the address and serves it. One that somebody else
// has removed is put back (repair.go). A lost carrier is no failure of the address: only the leader knows whether another
// node is better off.
func (a *Address) Monitor(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return errClosed
	}
	maxAge := a.ns.cache.monitorMaxAge()
	l, err := a.usableLink(maxAge)
	if err != nil {
		return err
	}
	if maxAge > 0 && a.checkAddress(l, maxAge) == nil {
		return nil
	}
	return a.checkViaAnnouncer(ctx, a.checkAddress(l, 0)) // the address may be younger than the list
}

// checkAddress says what is wrong with the address on its interface. The list it uses is at most as old as age.
func (a *Address) checkAddress(l link, maxAge time.Duration) error {
	found, err := a.ns.findAddrs(maxAge, a.opt.Prefix.Addr())
	if err != nil {
		return err
	}
	for _, f := range found {
		if f.index != l.index || f.bits != a.opt.Prefix.Bits() {
			continue
		}
		if f.flags&unix.IFA_F_DADFAILED != 0 {
			return a.duplicateError(l)
		}
		return nil
	}
	return fmt.Errorf("%s is no longer on %s", a.opt.Prefix, l.name)
}

func (a *Address) duplicateError(l link) error {
	return fmt.Errorf("%s on %s is unusable because another machine has the address (duplicate address detection failed)",
		a.opt.Prefix, l.name)
}

// Announce sends a burst of announcements in the background, as after a partition healed or a link came back. It never
// blocks, and does nothing while the address is not started.
func (a *Address) Announce() {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	if a.announcer != nil {
		notify(a.announcer.announceNow)
	}
}

// AnnounceOn announces if the address is on that interface, by the interface's own name or the one in Options.
func (a *Address) AnnounceOn(name string) {
	a.announcerMu.Lock()
	on := a.ifname
	a.announcerMu.Unlock()
	if name == a.opt.Interface || name == on {
		a.Announce()
	}
}

// stopAnnouncing ends the announcements: nothing is sent after it returns.
func (a *Address) stopAnnouncing() {
	a.announcerMu.Lock()
	v := a.announcer
	a.announcer = nil
	a.announcerMu.Unlock()
	if v != nil {
		v.stop()
	}
}

// linkForStart looks the interface up and says what keeps an address from being started on it.
func (a *Address) linkForStart() (link, error) {
	l, err := a.usableLink(startLinkMaxAge)
	if err != nil || !l.carrier {
		l, err = a.usableLink(0) // it may just have come back
	}
	switch {
	case err != nil:
		return l, err
	case !l.carrier:
		return l, fmt.Errorf("%s has no carrier", l.name)
	}
	return l, a.checkBridgePort(l)
}

// usableLink looks the interface up and says what keeps it from having the address. The answer is at most as old as age.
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

// remove deletes the address from one interface; that it was not there is success.
func (a *Address) remove(index, bits int) error {
	return a.ns.remove(index, netip.PrefixFrom(a.opt.Prefix.Addr(), bits))
}

// label is the address label, or empty where it would not fit. IPv6 addresses have none.
func (a *Address) label(l link) string {
	if a.opt.Prefix.Addr().Is6() {
		return ""
	}
	if s := l.name + ":" + a.opt.Label; len(s) <= maxLabel {
		return s
	}
	return ""
}

// isOurs reports whether picket set an address, on whichever interface: this process did, or it has our label.
func (a *Address) isOurs(f ifAddr) bool {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	return a.ownIfaces[f.index] || strings.HasSuffix(f.label, ":"+a.opt.Label)
}

// isForeign reports whether an address is certainly somebody else's: it lacks our label although that would have fit.
func (a *Address) isForeign(f ifAddr) bool {
	return !a.isOurs(f) && f.addr.Is4() && len(a.ns.linkName(f.index))+1+len(a.opt.Label) <= maxLabel
}

var errClosed = errors.New("the resource is closed")
