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
	backMost   = 10
	backWithin = 10 * time.Minute
)

// recentEvents are the times of what happened within backWithin.
type recentEvents []time.Time

// add notes one more, unless there were backMost already.
func (t *recentEvents) add(now time.Time) bool {
	*t = slices.DeleteFunc(*t, func(at time.Time) bool { return now.Sub(at) >= backWithin })
	if len(*t) >= backMost {
		return false
	}
	*t = append(*t, now)
	return true
}

// Changed says that addresses or interfaces of this machine have changed. Each started address that was removed is put
// back, in the background.
func Changed() {
	namespacesMu.Lock()
	defer namespacesMu.Unlock()
	for _, s := range namespaces {
		s.users++ // review gives it back
		go s.checkAll()
	}
}

// checkAll has those started addresses checked that are not where they belong.
func (s *namespace) checkAll() {
	defer func() { _ = s.close() }()
	asked := time.Now()
	all, err := s.cache.get(0)
	if err != nil {
		return // the monitors say so
	}
	first := map[netip.Addr]bool{}
	for _, list := range byLink(all) {
		for _, f := range s.beforeOwn(list) {
			first[f.addr] = true
		}
	}
	for _, a := range s.services() {
		if !a.inPlace(all[a.opt.Prefix.Addr()], asked) || first[a.opt.Prefix.Addr()] {
			a.triggerCheck()
		}
	}
}

// triggerCheck has the address checked in the background, if it is started.
func (a *Address) triggerCheck() {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	if a.announcer != nil {
		signal(a.announcer.checkNow)
	}
}

// inPlace reports whether the address is in a list that was read at since, where it was set. Of one that was set later
// the list says nothing.
func (a *Address) inPlace(found []ifAddr, since time.Time) bool {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	return a.announcer == nil || !a.announcer.began.Before(since) || slices.ContainsFunc(found, func(f ifAddr) bool {
		return f.index == a.index && f.bits == a.opt.Prefix.Bits()
	})
}

// askAnnouncer has the announcer check a started address, and returns how it is then. If the address is not started,
// the answer is otherwise.
func (a *Address) askAnnouncer(ctx context.Context, otherwise error) error {
	a.announcerMu.Lock()
	v := a.announcer
	a.announcerMu.Unlock()
	if v == nil {
		return otherwise
	}
	answer := make(chan error, 1)
	select {
	case v.monitor <- answer:
	case <-ctx.Done():
		return otherwise
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return otherwise
	}
}

// ensure puts the address back if somebody else has removed it, and behind the node's own addresses. back says that it
// was gone and has to be announced anew. Only the announcer's goroutine calls it. A stop ends that goroutine before it
// removes the address, so nothing is put back after a stop was asked for.
func (v *announcer) ensure() (back bool, err error) {
	a := v.a
	if err := v.updateLink(0); err != nil {
		return false, err
	}
	l, err := a.iface(0)
	if err != nil {
		return false, err
	}
	found, err := a.ns.find(0, a.opt.Prefix.Addr())
	if err != nil {
		return false, err
	}
	here := slices.IndexFunc(found, func(f ifAddr) bool { return f.index == l.index && f.bits == a.opt.Prefix.Bits() })
	switch {
	case here >= 0 && found[here].flags&unix.IFA_F_DADFAILED != 0:
		return false, a.duplicateError(l)
	case a.opt.MayRepair != nil && !a.opt.MayRepair():
		return false, a.checkAddress(l, 0)
	case here >= 0:
		v.reorder(l, found[here])
		return false, nil
	}
	if i := slices.IndexFunc(found, func(f ifAddr) bool { return f.index != l.index }); i >= 0 {
		return false, errors.New(a.elsewhereText(found[i]))
	}
	if v.expired() {
		return false, nil
	}
	return v.putBack(l)
}

// putBack sets the address again, unless another machine has it by now, or it is removed time and again.
func (v *announcer) putBack(l link) (bool, error) {
	a := v.a
	if !a.removals.add(time.Now()) {
		return false, fmt.Errorf("%s is no longer on %s: another program removed it more than %d times within %s, "+
			"so picket has stopped restoring it", a.opt.Prefix, l.name, backMost, kind.Restored{Within: backWithin}.Window())
	}
	// ip addr flush looks at the interface again, up to ten times (ip(8), -loops), and must not find the address.
	calm := time.NewTimer(DefaultProbeWait)
	defer calm.Stop()
	// It was this node's a moment ago, so a short probe is enough. Without a carrier nobody would hear it.
	if l.carrier {
		if err := v.probe(v.ctx, min(a.opt.ProbeWait, DefaultProbeWait)); err != nil {
			return false, err
		}
	}
	select {
	case <-calm.C:
	case <-v.ctx.Done():
	}
	if err := a.set(v.ctx, v, l); err != nil {
		return false, err
	}
	a.log.Warn("restored the virtual IP after another program removed it",
		"code", reason.ResourcePutBack, "on", l.name, "times", len(a.removals))
	if a.opt.OnRestored != nil {
		a.opt.OnRestored(kind.Restored{Interface: l.name, Times: len(a.removals), Most: backMost, Within: backWithin})
	}
	return true, nil
}

// reorder sets the address anew if the node's own traffic would leave from it although the node has an address of its
// own there. The address is served all the time.
func (v *announcer) reorder(l link, is ifAddr) {
	a := v.a
	if !is.addr.Is4() || is.secondary() {
		return // another address of the subnet is before it
	}
	all, err := a.ns.cache.get(0)
	if err != nil {
		return
	}
	how := a.configFor(l, all)
	ahead := a.ns.beforeOwn(byLink(all)[l.index])
	first := slices.ContainsFunc(ahead, func(f ifAddr) bool { return f.addr == is.addr })
	if !first && how.noRoute == (is.flags&unix.IFA_F_NOPREFIXROUTE != 0) || !a.reorders.add(time.Now()) {
		return
	}
	// Without promote_secondaries the node's own address would go with it.
	if !a.promote(l.name) {
		return
	}
	if err := a.ns.setAnew(l, a.opt.Prefix, a.withLifetime(how)); err != nil {
		a.log.Warn("failed to reorder the addresses of the interface; outgoing connections may use the virtual IP as their source",
			"code", reason.VIPUpdateFailed, "error", err)
		return
	}
	a.log.Info("reordered the addresses so that the virtual IP follows the node's own address", "on", l.name)
}
