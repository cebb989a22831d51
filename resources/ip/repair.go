package ip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/kind"
)

// An address that other programs remove is restored at most maxRepairs times within repairWindow. After that
// its health check fails, because the removal is evidently deliberate, and a restart or move of the group will
// draw an administrator's attention.
const (
	maxRepairs   = 10
	repairWindow = 10 * time.Minute
)

// repairLimiter holds the times of the repairs within the last repairWindow.
type repairLimiter []time.Time

// allow reports whether fewer than maxRepairs repairs happened within repairWindow, and if so records another
// one at now.
func (t *repairLimiter) allow(now time.Time) bool {
	*t = slices.DeleteFunc(*t, func(at time.Time) bool { return now.Sub(at) >= repairWindow })
	if len(*t) >= maxRepairs {
		return false
	}
	*t = append(*t, now)
	return true
}

// NotifyNetworkChange reports that this machine's addresses or interfaces have changed. It restores, in the
// background, every started address that has been removed.
func NotifyNetworkChange() {
	namespacesMu.Lock()
	defer namespacesMu.Unlock()
	for _, s := range namespaces {
		s.refs++ // triggerRepairsAndUnref releases this reference.
		go s.triggerRepairsAndUnref()
	}
}

// triggerRepairsAndUnref triggers a check of each started address that is missing from its interface or precedes the node's
// own addresses, or whose interface has another hardware address. It releases one reference to s.
func (s *namespace) triggerRepairsAndUnref() {
	defer func() { _ = s.unref() }()
	listedAt := time.Now()
	all, err := s.cache.get(0)
	if err != nil {
		return // The health checks report this error.
	}
	misordered := map[netip.Addr]bool{}
	for _, list := range ipv4AddrsByLink(all) {
		for _, f := range s.vipsUsedAsSource(list) {
			misordered[f.addr] = true
		}
	}
	vips := s.registeredVIPs()
	changed := s.changedHardwareAddrs(vips)
	for _, a := range vips {
		if h := a.inheritance.Load(); h != nil && !slices.ContainsFunc(all[a.opt.Prefix.Addr()], ifAddr.hasLifetime) {
			notify(h.checkNow)
		}
		if !a.isInPlace(all[a.opt.Prefix.Addr()], listedAt) || misordered[a.opt.Prefix.Addr()] || changed[a] {
			a.triggerRepairCheck()
		}
	}
}

// changedHardwareAddrs returns the started addresses whose interface no longer has the hardware address that they announce.
func (s *namespace) changedHardwareAddrs(vips []*Address) map[*Address]bool {
	changed, links := map[*Address]bool{}, map[string]link{}
	for _, a := range vips {
		a.announcerMu.Lock()
		v := a.announcer
		a.announcerMu.Unlock()
		if v == nil {
			continue
		}
		l, known := links[a.opt.Interface]
		if !known {
			l, _ = s.link(a.opt.Interface, 0) // The health checks report an error.
			links[a.opt.Interface] = l
		}
		if !bytes.Equal(l.hw, *v.announcedMAC.Load()) {
			changed[a] = true
		}
	}
	return changed
}

// triggerRepairCheck asks the announcer to check the address in the background, if the address is started.
func (a *Address) triggerRepairCheck() {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	if a.announcer != nil {
		notify(a.announcer.checkNow)
	}
}

// isInPlace reports whether found, which comes from a list read at since, shows the address on the interface to
// which it was added. It also returns true if the address is not started or was started after since, because
// the list then proves nothing about it.
func (a *Address) isInPlace(found []ifAddr, since time.Time) bool {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	return a.announcer == nil || !a.announcer.startedAt.Before(since) || slices.ContainsFunc(found, func(f ifAddr) bool {
		return f.index == a.ifindex && f.bits == a.opt.Prefix.Bits()
	})
}

// checkAndRepairViaAnnouncer asks the announcer to check and repair the address, and returns the result. It returns
// fallback if the address is not started or ctx ends first.
func (a *Address) checkAndRepairViaAnnouncer(ctx context.Context, fallback error) error {
	a.announcerMu.Lock()
	v := a.announcer
	a.announcerMu.Unlock()
	if v == nil {
		return fallback
	}
	result := make(chan error, 1)
	select {
	case v.monitorRequests <- result:
	case <-ctx.Done():
		return fallback
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fallback
	}
}

// checkAndRepair restores the address if another program has removed it, and keeps it behind the node's own
// addresses. The result restored means that the address was missing and must be announced again.
//
// Only the announcer's goroutine calls checkAndRepair. A stop ends that goroutine before it removes the
// address, so the address is never restored after a stop.
func (v *announcer) checkAndRepair() (restored bool, err error) {
	a := v.addr
	if err := v.updateLink(0); err != nil {
		return false, err
	}
	l, err := a.usableLink(0)
	if err != nil {
		return false, err
	}
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil {
		return false, err
	}
	v.notePresence(found)
	pos := slices.IndexFunc(found, func(f ifAddr) bool { return f.index == l.index && f.bits == a.opt.Prefix.Bits() })
	switch {
	case pos >= 0 && found[pos].flags&unix.IFA_F_DADFAILED != 0:
		return false, a.duplicateError(l)
	case a.opt.MayRepair != nil && !a.opt.MayRepair():
		return false, a.checkAddress(l, 0)
	case pos >= 0:
		v.moveBehindOwnAddresses(l, found[pos])
		return false, nil
	}
	if i := slices.IndexFunc(found, func(f ifAddr) bool { return f.index != l.index }); i >= 0 {
		return false, errors.New(a.wrongInterfaceMessage(found[i]))
	}
	if v.isAddressExpired() {
		return false, nil
	}
	return v.restoreAddress(l)
}

// restoreAddress adds the address again, unless another machine has taken it or it has been removed too often.
func (v *announcer) restoreAddress(l link) (bool, error) {
	a := v.addr
	if !a.removals.allow(time.Now()) {
		return false, fmt.Errorf("%s is no longer on %s: another program removed it more than %d times within %s, "+
			"so picket has stopped restoring it", a.opt.Prefix, l.name, maxRepairs, kind.Restored{Within: repairWindow}.Window())
	}
	// "ip addr flush" rescans the interface up to ten times (see -loops in ip(8)). The delay keeps it from
	// finding the address again.
	flushDelay := time.NewTimer(DefaultProbeWait)
	defer flushDelay.Stop()
	// This node had the address a moment ago, so a short probe is enough. Without a carrier, no machine would
	// receive the probe.
	if l.carrier {
		if err := v.probeForConflict(v.ctx, min(a.opt.ProbeWait, DefaultProbeWait)); err != nil {
			return false, err
		}
	}
	select {
	case <-flushDelay.C:
	case <-v.ctx.Done():
	}
	if err := a.addAndWait(v.ctx, v, l); err != nil {
		return false, err
	}
	v.setRemoved(false)
	a.log.Warn("restored the virtual IP after another program removed it",
		"code", reason.ResourcePutBack, "on", l.name, "times", len(a.removals))
	if a.opt.OnRestored != nil {
		a.opt.OnRestored(kind.Restored{Interface: l.name, Times: len(a.removals), Most: maxRepairs, Within: repairWindow})
	}
	return true, nil
}

// moveBehindOwnAddresses adds the address again if the node's outgoing traffic would use it as the source
// although the node has its own address on l. The address stays reachable throughout.
func (v *announcer) moveBehindOwnAddresses(l link, current ifAddr) {
	a := v.addr
	if !current.addr.Is4() || current.isSecondary() {
		return // Only a primary IPv4 address can need reordering.
	}
	all, err := a.ns.cache.get(0)
	if err != nil {
		return
	}
	config := a.configFor(l, all)
	ahead := a.ns.vipsUsedAsSource(ipv4AddrsByLink(all)[l.index])
	first := slices.ContainsFunc(ahead, func(f ifAddr) bool { return f.addr == current.addr })
	if !first && config.noRoute == (current.flags&unix.IFA_F_NOPREFIXROUTE != 0) || !a.reorders.allow(time.Now()) {
		return
	}
	// Without promote_secondaries, removing the virtual IP would also remove the node's own address.
	if !a.enablePromoteSecondaries(l.name) {
		return
	}
	if err := a.ns.moveAddressToEnd(l, a.opt.Prefix, a.configWithLifetime(l, config)); err != nil {
		a.log.Warn("failed to reorder the addresses of the interface; outgoing connections may use the virtual IP as their source",
			"code", reason.VIPUpdateFailed, "error", err)
		return
	}
	a.log.Info("reordered the addresses so that the virtual IP follows the node's own address", "on", l.name)
}
