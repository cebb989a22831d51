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

// extendAddresses hands a new grant on to the groups whose addresses expire without one, and whose disks are registered with
// under one. This node has applied all that was committed when the grant was given: a group whose Lapse is among it
// gets none.
func (o *owner) extendAddresses() {
	at, ok := o.lease.Covers(o.st.Index)
	if !ok {
		return
	}
	var list []ids.Group
	window := lease.Reach(state.MaxLifetime)
	for _, l := range o.byName {
		g := o.st.Group(l.name)
		if l.extendedRenewal == at || !l.state.holdsGrant() || g == nil || g.Owner != o.inc || g.Epoch != l.epoch ||
			g.LapseAt != 0 || !hasExpiringResource(l) {
			continue
		}
		if l.extendedRenewal = at; o.now <= at+extensionWindow(l.held) {
			o.recordExtension(l)
		}
		list, window = append(list, l.name), min(window, extensionWindow(l.held), extensionWindow(l.dropped))
	}
	if len(list) > 0 {
		slices.Sort(list)
		o.emit(ExtendAddresses{Until: at + window, Groups: list})
	}
}

// recordExtension notes a grant that has come in time to extend a group's addresses, and tells where they were gone before it.
func (o *owner) recordExtension(l *localGroup) {
	if expired := o.expiredFor(l); expired > 0 {
		o.journal("group", 0, o.selfReason(reason.AddressesExpired, "group", string(l.name), "for", formatMillis(expired)), string(l.name), "")
	}
	l.extendedAt = o.now
}

// expiredFor is for how long an address of a running group has been past its lifetime: a lease may be longer than that.
func (o *owner) expiredFor(l *localGroup) time.Duration {
	if l.extendedAt == 0 || l.runner.Phase() != resources.PhaseRunning {
		return 0
	}
	var expired time.Duration
	for _, r := range l.held {
		if r.IP != nil && r.Lifetime() > 0 {
			expired = max(expired, o.now-l.extendedAt-r.Lifetime())
		}
	}
	return expired
}

// extensionWindow is how long after the sending of a renewal its grant may extend any address of some resources, or have this
// machine register with a disk.
func extensionWindow(list []state.ResourceConfig) time.Duration {
	window := lease.Reach(state.MaxLifetime)
	for _, r := range list {
		if t := r.Lifetime(); t > 0 {
			window = min(window, lease.Reach(t))
		}
	}
	return window
}

// hasExpiringResource reports whether a group may have something that needs a grant.
func hasExpiringResource(l *localGroup) bool {
	expiring := func(r state.ResourceConfig) bool { return r.Lifetime() > 0 }
	return slices.ContainsFunc(l.held, expiring) || slices.ContainsFunc(l.dropped, expiring)
}

// endsByExpiry reports whether all that may run of a group ends by itself, or does no harm: nobody waits for the death of
// this machine because of it.
func endsByExpiry(l *localGroup) bool {
	persists := func(r state.ResourceConfig) bool { _, ok := r.ExpiresAfter(); return !ok }
	return hasExpiringResource(l) && !slices.ContainsFunc(l.held, persists) && !slices.ContainsFunc(l.dropped, persists)
}
