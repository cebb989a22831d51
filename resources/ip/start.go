package ip

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources/deadline"
)

// After adding an IPv6 address, picket polls for its local route for at most localRouteTimeout, at intervals that grow from
// minLocalRoutePoll to maxLocalRoutePoll. Hundreds of starts that kept polling at realtime priority would leave no processor
// to the kernel's work queue, for which they are waiting.
const (
	minLocalRoutePoll = 200 * time.Microsecond
	maxLocalRoutePoll = 50 * time.Millisecond
	localRouteTimeout = time.Second
)

// Start adds the address to its interface and announces it. The first announcements are sent before Start
// returns.
//
// Start first checks that no other machine has the address. Depending on Options.DAD, it either sends an ARP
// probe (RFC 5227 2.1.1) or a neighbor solicitation (RFC 4862 5.4) and waits for Options.ProbeWait, or leaves
// the check to the kernel. On a conflict it returns an error that names the other machine's hardware address,
// and leaves nothing configured.
//
// If the address is already on the interface, Start adopts it, and logs a warning unless adopt is set or picket
// added the address. Start rejects the machine's own address, because a stop would remove it. The epoch is
// ignored, because neither protocol carries a fencing token.
//
// If adopt is set and repairs are not allowed, Start succeeds without adding an expiring address whose removal by another
// program has been recorded in Options.RunDir.
//
// With BGP, Start then waits until the routing daemon advertises the address. It leaves that to the first health check
// if it adopts the address, so that a restart of picket is no stricter than the resource's failure policy.
func (a *Address) Start(ctx context.Context, _ ids.Epoch, adopt bool) error {
	adopted, err := a.configure(ctx, adopt)
	if err != nil || a.opt.Announce != state.AnnounceBGP || adopt && adopted {
		return err
	}
	return a.checkRoute(ctx)
}

// configure adds or adopts the address and starts its announcer. It reports whether it has adopted the address as it was.
func (a *Address) configure(ctx context.Context, adopt bool) (bool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return false, errClosed
	}
	a.stopAnnouncing()
	l, err := a.linkForStart()
	if err != nil {
		if !adopt {
			a.recordForeignInterfaces(l)
		}
		return false, err
	}
	present, err := a.adoptExisting(l, adopt)
	if err != nil {
		return false, err
	}
	v, err := newAnnouncer(a, l)
	if err != nil {
		return false, err
	}
	if !present {
		a.endInheritance()
		if adopt && a.mustStayRemoved() {
			a.log.Warn("leaving the virtual IP absent until its group is managed again, because another program removed it",
				"code", reason.ResourceTrouble)
			v.removed = true
			a.launchAnnouncer(v)
			return true, nil
		}
		err = a.probeAndAdd(ctx, v, l)
	}
	if present && a.opt.Lifetime > 0 { // The existing address may have an infinite lifetime.
		err = a.applyLifetime(ctx, l)
		v.extendedAt = time.Now()
	}
	if err == nil {
		if err = v.announce(); err != nil && !present {
			err = errors.Join(err, a.remove(l.index, a.opt.Prefix.Bits()))
		}
	}
	if err != nil {
		v.close()
		return false, err
	}
	if v.socket == nil {
		a.log.Info("duplicate address detection is unavailable for this virtual IP, so picket has not checked whether another machine has it")
	}
	a.recordRemoval(false)
	a.launchAnnouncer(v)
	if present {
		notify(v.checkNow) // An earlier daemon process or an administrator may have configured it differently.
	}
	return present, nil
}

// launchAnnouncer completes a start.
func (a *Address) launchAnnouncer(v *announcer) {
	a.markOwned(v.link)
	v.start()
	a.announcerMu.Lock()
	a.announcer = v
	a.announcerMu.Unlock()
	a.endInheritance() // This comes last, so that no lease grant is missed.
}

// markOwned records that this process has added or adopted the address on l.
func (a *Address) markOwned(l link) {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	a.ownIfaces[l.index], a.ifindex, a.ifname = true, l.index, l.name
}

// probeAndAdd probes for the address, unless a recent Prepare found it free, and then adds it.
func (a *Address) probeAndAdd(ctx context.Context, v *announcer, l link) error {
	if free, former := a.awaitPreparedProbe(ctx); !free {
		v.preparedFormerMACs = former
		if err := v.probeForConflict(ctx, a.opt.ProbeWait); err != nil {
			return err
		}
	}
	return a.addAndWait(ctx, v, l)
}

// addAndWait adds the address and waits until the kernel accepts packets for it.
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
	if err := a.addWhenLeaseAllows(ctx, l, config); err != nil {
		return err
	}
	v.extendedAt = time.Now()
	if config.kernelDAD {
		if err := a.waitForKernelDAD(ctx, v, l, config); err != nil {
			return errors.Join(err, a.remove(l.index, a.opt.Prefix.Bits()))
		}
	}
	a.waitForLocalRoute(ctx, l)
	return nil
}

// waitForLocalRoute waits until the kernel delivers packets to a new IPv6 address. The kernel creates the local
// route in a work queue after it has acknowledged the request: about 50 us later, or 100 ms later while
// something else holds the configuration lock. If the address were announced earlier, clients' first packets
// would be lost. After localRouteTimeout the start continues anyway, since announcements are repeated.
func (a *Address) waitForLocalRoute(ctx context.Context, l link) {
	addr := a.opt.Prefix.Addr()
	if addr.Is4() {
		return
	}
	end := time.Now().Add(localRouteTimeout)
	for poll := minLocalRoutePoll; !a.ns.hasLocalRoute(l, addr) && time.Now().Before(end); poll = min(4*poll, maxLocalRoutePoll) {
		if !bounded.Sleep(ctx, poll) {
			return
		}
	}
}

// recordForeignInterfaces records, after a start that could not use its interface, on which other interfaces
// this node has the address without picket having added it. The configuration may name the wrong interface for
// an address that the machine has always had. The index of l is 0 if the configured interface does not exist.
func (a *Address) recordForeignInterfaces(l link) {
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil {
		return // Stop reports this error.
	}
	clear(a.foreignIfaces)
	for _, f := range found {
		a.foreignIfaces[f.index] = f.index != l.index && !a.isOurs(f)
	}
}

// adoptExisting reports whether the address is already on l and can be used as it is, and if so marks it as
// owned. It removes an address that has the wrong prefix length or has not passed duplicate address detection,
// so that the caller adds it again. It returns an error if the address is on another interface or is the
// machine's own.
func (a *Address) adoptExisting(l link, adopt bool) (bool, error) {
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil {
		return false, err
	}
	clear(a.foreignIfaces)
	exists, ours := false, false // ours is set if picket added the address.
	for _, f := range found {
		switch {
		case f.index != l.index:
			a.foreignIfaces[f.index] = !a.isOurs(f)
			return false, errors.New(a.wrongInterfaceMessage(f))
		case !adopt && !a.isOurs(f) && a.isOnlyAddressOnLink(f):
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

// linkForStart is like usableLink, but also requires a carrier and rejects a bridge port.
func (a *Address) linkForStart() (link, error) {
	l, err := a.usableLink(startLinkMaxAge)
	if err != nil || !l.carrier {
		l, err = a.usableLink(0) // The link may have just come back.
	}
	switch {
	case err != nil:
		return l, err
	case !l.carrier:
		return l, fmt.Errorf("%s has no carrier", l.name)
	}
	return l, a.checkBridgePort(l)
}

// dadPollInterval is the time between checks on an address whose duplicate address detection the kernel has not
// finished.
const dadPollInterval = 10 * time.Millisecond

// waitForKernelDAD waits until the kernel has finished duplicate address detection for the new address. If the
// kernel found a duplicate, picket sends its own probe to identify the other machine.
func (a *Address) waitForKernelDAD(ctx context.Context, v *announcer, l link, config addrConfig) error {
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
			return a.missingTentativeError(ctx, v, l)
		case found[i].isUsable():
			return nil
		case found[i].flags&unix.IFA_F_DADFAILED != 0:
			if err := v.probeForConflict(ctx, DefaultProbeWait); err != nil {
				return err
			}
			return fmt.Errorf("%s is already in use by another machine on %s (reported by the kernel's duplicate address detection)",
				a.opt.Prefix.Addr(), l.name)
		}
		if err := a.extendTentative(v, l, config); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("duplicate address detection for %s on %s did not finish in time: %w", a.opt.Prefix.Addr(), l.name, ctx.Err())
		case <-t.C:
		}
	}
}

// extendTentative extends the lifetime of an address that the kernel is still examining, if a new lease grant allows that. The
// detection can take longer than the lifetime, and the announcer extends nothing in the meantime.
func (a *Address) extendTentative(v *announcer, l link, config addrConfig) error {
	if a.opt.Lifetime == 0 {
		return nil
	}
	select {
	case <-a.granted:
	default:
		return nil
	}
	now := time.Now()
	config.replace, config.extendedAt = true, v.extendedAt
	err := a.ns.addAddress(l, a.opt.Prefix, a.configWithLifetime(l, config))
	if errors.Is(err, deadline.ErrLate) {
		return nil
	}
	if err == nil {
		v.extendedAt = now
	}
	return err
}

// missingTentativeError explains why the address has disappeared during duplicate address detection. The kernel marks only a
// permanent address as a duplicate, and deletes one that has a lifetime (addrconf_dad_stop in net/ipv6/addrconf.c).
func (a *Address) missingTentativeError(ctx context.Context, v *announcer, l link) error {
	if a.opt.Lifetime == 0 {
		return fmt.Errorf("%s was removed from %s by another program during duplicate address detection", a.opt.Prefix, l.name)
	}
	expired := time.Since(v.extendedAt) >= a.opt.Lifetime-earlyExpiry
	if err := v.probeForConflict(ctx, DefaultProbeWait); err != nil {
		return err
	}
	if expired {
		return fmt.Errorf("%s expired on %s during duplicate address detection, because this node's lease was not renewed in time", a.opt.Prefix, l.name)
	}
	return fmt.Errorf("%s was removed from %s during duplicate address detection: either the kernel found it on another machine "+
		"(see dmesg), or another program removed it", a.opt.Prefix, l.name)
}
