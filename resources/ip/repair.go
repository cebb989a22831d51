package ip

import (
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

// How often within a time an address that others remove is put back. Past that its monitor fails: somebody means it,
// and a group that is restarted or moved gets a person's attention.
const (
	maxRepairs   = 10
	repairWindow = 10 * time.Minute
)

// repairLimiter are the times of what happened within repairWindow.
type repairLimiter []time.Time

// allow notes one more, unless there were maxRepairs already.
func (t *repairLimiter) allow(now time.Time) bool {
	*t = slices.DeleteFunc(*t, func(at time.Time) bool { return now.Sub(at) >= repairWindow })
	if len(*t) >= maxRepairs {
		return false
	}
	*t = append(*t, now)
	return true
}

// NotifyNetworkChange says that addresses or interfaces of this machine have changed. Each started address that was removed is put
// back, in the background.
func NotifyNetworkChange() {
	namespacesMu.Lock()
	defer namespacesMu.Unlock()
	for _, s := range namespaces {
		s.refs++ // review gives it back
		go s.checkAll()
	}
}

// checkAll has those started addresses checked that are not where they belong.
func (s *namespace) checkAll() {
	defer func() { _ = s.unref() }()
	listedAt := time.Now()
	all, err := s.cache.get(0)
	if err != nil {
		return // the monitors say so
	}
	misordered := map[netip.Addr]bool{}
	for _, list := range ipv4AddrsByLink(all) {
		for _, f := range s.vipsUsedAsSource(list) {
			misordered[f.addr] = true
		}
	}
	for _, a := range s.registeredVIPs() {
		if !a.isInPlace(all[a.opt.Prefix.Addr()], listedAt) || misordered[a.opt.Prefix.Addr()] {
			a.triggerCheck()
		}
	}
}

// triggerCheck has the address checked in the background, if it is started.
func (a *Address) triggerCheck() {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	if a.announcer != nil {
		notify(a.announcer.checkNow)
	}
}

// isInPlace reports whether the address is in a list that was read at since, where it was set. Of one that was set later
// the list says nothing.
func (a *Address) isInPlace(found []ifAddr, since time.Time) bool {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	return a.announcer == nil || !a.announcer.startedAt.Before(since) || slices.ContainsFunc(found, func(f ifAddr) bool {
		return f.index == a.ifindex && f.bits == a.opt.Prefix.Bits()
	})
}

// checkViaAnnouncer has the announcer check a started address, and returns how it is then. If the address is not started,
// the answer is otherwise.
func (a *Address) checkViaAnnouncer(ctx context.Context, fallback error) error {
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

// checkAndRepair puts the address back if somebody else has removed it, and behind the node's own addresses. back says that it
// was gone and has to be announced anew. Only the announcer's goroutine calls it. A stop ends that goroutine before it
// removes the address, so nothing is put back after a stop was asked for.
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
	if v.isExpired() {
		return false, nil
	}
	return v.restoreAddress(l)
}

// restoreAddress sets the address again, unless another machine has it by now, or it is removed time and again.
func (v *announcer) restoreAddress(l link) (bool, error) {
	a := v.addr
	if !a.removals.allow(time.Now()) {
		return false, fmt.Errorf("%s is no longer on %s: another program removed it more than %d times within %s, "+
			"so picket has stopped restoring it", a.opt.Prefix, l.name, maxRepairs, kind.Restored{Within: repairWindow}.Window())
	}
	// ip addr flush looks at the interface again, up to ten times (ip(8), -loops), and must not find the address.
	flushDelay := time.NewTimer(DefaultProbeWait)
	defer flushDelay.Stop()
	// It was this node's a moment ago, so a short probe is enough. Without a carrier nobody would hear it.
	if l.carrier {
		if err := v.probe(v.ctx, min(a.opt.ProbeWait, DefaultProbeWait)); err != nil {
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
	a.log.Warn("restored the virtual IP after another program removed it",
		"code", reason.ResourcePutBack, "on", l.name, "times", len(a.removals))
	if a.opt.OnRestored != nil {
		a.opt.OnRestored(kind.Restored{Interface: l.name, Times: len(a.removals), Most: maxRepairs, Within: repairWindow})
	}
	return true, nil
}

// moveBehindOwnAddresses sets the address anew if the node's own traffic would leave from it although the node has an address of its
// own there. The address is served all the time.
func (v *announcer) moveBehindOwnAddresses(l link, current ifAddr) {
	a := v.addr
	if !current.addr.Is4() || current.isSecondary() {
		return // another address of the subnet is before it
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
	// Without promote_secondaries the node's own address would go with it.
	if !a.enablePromoteSecondaries(l.name) {
		return
	}
	if err := a.ns.readd(l, a.opt.Prefix, a.withLifetime(config)); err != nil {
		a.log.Warn("failed to reorder the addresses of the interface; outgoing connections may use the virtual IP as their source",
			"code", reason.VIPUpdateFailed, "error", err)
		return
	}
	a.log.Info("reordered the addresses so that the virtual IP follows the node's own address", "on", l.name)
}
