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

// extend hands a new grant on to the groups whose addresses expire without one, and whose disks are registered with
// under one. This node has applied all that was committed when the grant was given: a group whose Lapse is among it
// gets none.
func (o *owner) extend() {
	at, ok := o.lease.Covers(o.st.Index)
	if !ok {
		return
	}
	var list []ids.Group
	reach := lease.Reach(state.MaxLifetime)
	for _, l := range o.byName {
		g := o.st.Group(l.name)
		if l.extended == at || !l.state.holdsGrant() || g == nil || g.Owner != o.inc || g.Epoch != l.epoch ||
			g.LapseAt != 0 || !expires(l) {
			continue
		}
		if l.extended = at; o.now <= at+reachOf(l.held) {
			o.keep(l)
		}
		list, reach = append(list, l.name), min(reach, reachOf(l.held), reachOf(l.dropped))
	}
	if len(list) > 0 {
		slices.Sort(list)
		o.do(Extend{Until: at + reach, Groups: list})
	}
}

// keep notes a grant that has come in time to extend a group's addresses, and tells where they were gone before it.
func (o *owner) keep(l *local) {
	if gone := o.expiredFor(l); gone > 0 {
		o.journal("group", 0, o.about(reason.AddressesExpired, "group", string(l.name), "for", ms(gone)), string(l.name), "")
	}
	l.kept = o.now
}

// expiredFor is for how long an address of a running group has been past its lifetime: a lease may be longer than that.
func (o *owner) expiredFor(l *local) time.Duration {
	if l.kept == 0 || l.runner.Phase() != resources.PhaseRunning {
		return 0
	}
	var gone time.Duration
	for _, r := range l.held {
		if r.IP != nil && r.Lifetime() > 0 {
			gone = max(gone, o.now-l.kept-r.Lifetime())
		}
	}
	return gone
}

// reachOf is how long after the sending of a renewal its grant may extend any address of some resources, or have this
// machine register with a disk.
func reachOf(list []state.ResourceConfig) time.Duration {
	reach := lease.Reach(state.MaxLifetime)
	for _, r := range list {
		if t := r.Lifetime(); t > 0 {
			reach = min(reach, lease.Reach(t))
		}
	}
	return reach
}

// expires reports whether a group may have something that needs a grant.
func expires(l *local) bool {
	is := func(r state.ResourceConfig) bool { return r.Lifetime() > 0 }
	return slices.ContainsFunc(l.held, is) || slices.ContainsFunc(l.dropped, is)
}

// lapses reports whether all that may run of a group ends by itself, or does no harm: nobody waits for the death of
// this machine because of it.
func lapses(l *local) bool {
	stays := func(r state.ResourceConfig) bool { _, ok := r.ExpiresAfter(); return !ok }
	return expires(l) && !slices.ContainsFunc(l.held, stays) && !slices.ContainsFunc(l.dropped, stays)
}
