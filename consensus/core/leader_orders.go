package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// This file times the orders that the owners have yet to carry out (rule 35). Package plan lists them, and has their deadlines.

// orderTimer times the newest pending order of a group.
type orderTimer struct {
	entry uint64
	// since is when the order was applied, or when the owner last reported progress that extends its limit. workedAt is when the owner
	// last reported an operation in progress.
	since, workedAt time.Duration
}

// appliedBy returns the newest entry that an owner is known to have applied. A process that replays its log counts as up to date,
// because it is lost if it does not announce itself.
func (d *leader) appliedBy(owner ids.Incarnation) uint64 {
	if b := d.peers.view(owner.Node).Beat; owner.Node != d.opt.Self && b.Gen == owner.Gen {
		return b.Applied
	}
	return d.st.Index
}

// trackOrder starts the timer of a group if the group has a new order, and reports whether it has any.
func (d *leader) trackOrder(g *state.Group, applied uint64) bool {
	entry := plan.PendingOrder(&d.st, g, applied)
	if entry == 0 {
		delete(d.times.order, g.Name)
	} else if d.times.order[g.Name].entry != entry {
		d.times.order[g.Name] = orderTimer{entry, d.now, d.now}
	}
	return entry != 0
}

func (d *leader) orderFacts() (list []plan.OrderFact) {
	applied := make(map[ids.Incarnation]uint64, len(d.st.Nodes))
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		if _, ok := applied[g.Owner]; !ok {
			applied[g.Owner] = d.appliedBy(g.Owner)
		}
		if !d.trackOrder(g, applied[g.Owner]) {
			continue
		}
		t := d.times.order[g.Name]
		fact := plan.OrderFact{Group: g.Name, Age: d.now - t.since, Idle: d.now - max(t.since, t.workedAt), Applied: applied[g.Owner]}
		if at, ok := d.times.started[g.Owner.Node]; ok && g.Phase != state.PhaseRevoked && t.entry <= fact.Applied {
			fact.Age = min(fact.Age, d.now-at) // The owner paces its starts, and this one is waiting for its turn.
		}
		list = append(list, fact)
	}
	return list
}

// recordProgress updates the timers from an owner's renewal. The limit of a stop is extended only if the owner reports that the stop has
// been given more time.
func (d *leader) recordProgress(r Renew) {
	update := func(name ids.Group, change func(*orderTimer, *state.Group)) {
		if t, ok := d.times.order[name]; ok && d.st.Group(name) != nil && d.st.Group(name).Owner == r.Inc {
			change(&t, d.st.Group(name))
			d.times.order[name] = t
		}
	}
	for _, a := range r.Advances {
		update(a.Group, func(t *orderTimer, g *state.Group) {
			if g.Phase == state.PhaseRevoked && a.Ago >= 0 {
				t.since = max(t.since, d.now-a.Ago)
			}
		})
	}
	for _, name := range r.Working {
		update(name, func(t *orderTimer, g *state.Group) {
			if t.workedAt = d.now; g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted {
				t.since = d.now
			}
		})
	}
}
