package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// extensionMargin is the final part of an extension window, in which a resource no longer attempts the extension. It equals
// deadline.Margin.
const extensionMargin = 50 * time.Millisecond

// extendExpiringResources passes a new lease grant on to the groups that need one to extend their addresses or to
// register with their disks. It does so only after this node has applied every entry that was committed when
// the lease was granted, and it skips a group whose Lapse is among those entries. See "Address expiry" in
// consensus/DESIGN.md.
func (o *owner) extendExpiringResources() {
	at, ok := o.lease.AppliedLeaseStart(o.st.Index)
	if !ok && o.deadline.inEffect() > 0 { // The newest grant may be replaced before this node catches up with it.
		at, ok = o.servingCache.leaseStart, o.servingCache.hasLease
	}
	if !ok {
		return
	}
	var list []ids.Group
	window := lease.ExtensionWindow(state.MaxLifetime)
	for _, l := range o.sortedGroups() {
		if l.extendedRenewal == at || !hasExpiringResource(l) || o.maySkipExtension(l, at) {
			continue
		}
		g := o.st.Group(l.name)
		if !l.state.holdsGrant() || g == nil || g.LapseAt != 0 || g.Owner != o.inc || g.Epoch != l.epoch {
			continue
		}
		if l.extendedRenewal = at; o.now+extensionMargin < at+extensionWindow(l.held) {
			o.recordExtension(l)
		}
		list, window = append(list, l.name), min(window, extensionWindow(l.held), extensionWindow(l.dropped))
	}
	if len(list) > 0 {
		o.emit(ExtendAddresses{Until: at + window, Groups: list})
	}
}

// InheritedAddresses returns the expiring addresses that a restarted daemon extends on ExtendAddresses before it has adopted them,
// provided that they are present. A group that was in the middle of a change has none, because it is stopped.
func (e RunEntry) InheritedAddresses() (list []state.ResourceConfig) {
	for _, r := range e.Held {
		if r.IsExpiringAddress() && len(e.Dropped) == 0 {
			list = append(list, r)
		}
	}
	return list
}

// adoptionRetryDelay is the time between two attempts to adopt an address of an unmanaged group.
const adoptionRetryDelay = 2 * time.Second

// adoptExpiringAddresses takes over the expiring addresses of an unmanaged group that an earlier process has left running. Only
// the process that has started an address announces it, and restores it after it has expired.
func (o *owner) adoptExpiringAddresses(l *localGroup, g *state.Group) {
	if !l.leftover || g.Phase != state.PhaseStarted || o.stage != lifeUp || !hasExpiringResource(l) || !o.leaseAllowsStart(l) {
		return
	}
	if !o.reachedOrWakeAt(l.nextAdoptionAt) {
		return
	}
	l.nextAdoptionAt = o.now + adoptionRetryDelay
	o.wakeAt(l.nextAdoptionAt)
	addresses := map[ids.Resource]bool{}
	for _, r := range l.held {
		addresses[r.ID] = r.IsExpiringAddress() && g.FindAdded(r.ID) == nil
	}
	o.emitRuns(l, l.runner.AdoptOnly(o.now, l.epoch, addresses))
}

// recordExtension records a lease grant that arrived in time to extend the group's addresses. If the addresses
// had already expired, it logs that.
func (o *owner) recordExtension(l *localGroup) {
	if expired := o.addressExpiredFor(l); expired > 0 {
		o.journalExpiredAddresses(l, expired)
	}
	l.extendedAt = o.now
}

// hasStartedWithoutExtension reports whether the latest start needed a lease grant in time for an extension, and has seen none. More time
// would not help such a start.
func (l *localGroup) hasStartedWithoutExtension() bool {
	return hasExpiringResource(l) && l.extendedAt < l.startedAt
}

// journalExpiredAddresses logs an interruption that ends now. The deadline and the lifetime can both have caused it, so the
// part that has been logged already is left out.
func (o *owner) journalExpiredAddresses(l *localGroup, span time.Duration) {
	if span = min(span, o.now-l.silenceLoggedAt); span == 0 {
		return
	}
	l.silenceLoggedAt = o.now
	o.journal("group", 0, o.selfReason(reason.AddressesExpired, "group", string(l.name), "for", formatMillis(span)), string(l.name), "")
}

// maySkipExtension reports whether the lifetimes of the group's addresses outlast the deadline of the renewal that was sent at
// the given time anyway. A deadline makes renewals more frequent, and each extension costs a system call for each address.
func (o *owner) maySkipExtension(l *localGroup, at time.Duration) bool {
	since := at - l.extendedRenewal
	return o.deadline.inEffect() > 0 && (l.steady || o.awaitsOnlyStartedEntry(l)) && l.extendedAt >= l.extendedRenewal &&
		since < o.timing.Renew-o.timing.DeadlineRenewInterval()/2 && since+o.deadline.inEffect() <= l.serving.lifetime
}

func (o *owner) hasMovableServiceDeadline() bool { return o.services.hasMovableDeadline() }

func (o *owner) enforcedDeadline() time.Duration { return o.deadline.inEffect() }

// awaitsOnlyStartedEntry reports whether the group runs, but the log does not show that yet. While many groups start, each batch
// of grants causes a renewal, which would otherwise extend the addresses of all earlier batches again.
func (o *owner) awaitsOnlyStartedEntry(l *localGroup) bool {
	g := o.st.Group(l.name)
	return l.runner.Phase() == resources.PhaseRunning && g != nil && g.Phase == state.PhaseGranted && len(g.Added) == 0
}

// silencedFor returns how long an address or a service of a running group has been past its lifetime or its deadline, or 0.
func (o *owner) silencedFor(l *localGroup) time.Duration {
	if l.runner.Phase() != resources.PhaseRunning {
		return 0
	}
	age := max(o.addressExpiredFor(l), o.services.silencedFor(l))
	if l.deadline != 0 {
		age = max(age, o.now-l.deadline)
	}
	return age
}

// addressExpiredFor returns how long an address of a running group has been past its lifetime, or 0. That can happen
// under a valid lease, because the lease may be longer than the lifetime.
func (o *owner) addressExpiredFor(l *localGroup) time.Duration {
	if l.extendedAt == 0 || l.runner.Phase() != resources.PhaseRunning {
		return 0
	}
	var expired time.Duration
	for _, r := range l.held {
		if r.IsExpiringAddress() {
			expired = max(expired, o.now-l.extendedAt-r.RenewalLifetime())
		}
	}
	return expired
}

// extensionWindow returns how long after a renewal was sent its grant may be used to extend an address, or to
// register with a disk, for all of the given resources.
func extensionWindow(list []state.ResourceConfig) time.Duration {
	window := lease.ExtensionWindow(state.MaxLifetime)
	for _, r := range list {
		if t := r.RenewalLifetime(); t > 0 {
			window = min(window, lease.ExtensionWindow(t))
		}
	}
	return window
}

// hasExpiringResource reports whether the group may be running a resource that expires without lease grants.
func hasExpiringResource(l *localGroup) bool {
	for _, list := range [][]state.ResourceConfig{l.held, l.dropped} {
		for i := range list { // slices.ContainsFunc would copy every resource in every step.
			if list[i].RenewalLifetime() > 0 {
				return true
			}
		}
	}
	return false
}

// endsByExpiry reports whether the group has an expiring resource, and every resource that it may be running
// either expires or is harmless. A failover of such a group does not need this machine to be down.
func (o *owner) endsByExpiry(l *localGroup) bool {
	if g := o.groupInLog(l); l.wasExposed || g != nil && (g.IsExposed() || g.HoldsPromisedResource()) {
		return false
	}
	persists := func(r state.ResourceConfig) bool { return !r.Proof().NeedsOnlyTime() }
	return hasExpiringResource(l) && !slices.ContainsFunc(l.held, persists) && !slices.ContainsFunc(l.dropped, persists)
}
