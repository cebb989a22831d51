package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// This file holds the faults and checks for fencing by replication (rule 28).

// hasLapsed reports whether the database's ownership in the given epoch ended without a release or a fence.
func (w *World) hasLapsed(e ids.Epoch) bool {
	_, ok := w.clients.writtenAtLapse[e]
	return ok
}

// isFormerPrimary reports whether resource r is a database that may keep running although its epoch has ended.
func (w *World) isFormerPrimary(r ids.Resource, e ids.Epoch) bool {
	return r == dataResource && w.hasLapsed(e)
}

// recordDatabaseLapse records that the primary of g must not acknowledge any write that it accepts from now on.
func (w *World) recordDatabaseLapse(g *state.Group) {
	if !slices.ContainsFunc(g.Held, func(r state.ResourceConfig) bool { return r.ID == dataResource }) {
		return
	}
	if w.clients.writtenAtLapse == nil {
		w.clients.writtenAtLapse = map[ids.Epoch]int{}
	}
	w.clients.writtenAtLapse[g.Epoch] = w.clients.written
	if w.machine(g.Owner.Node).db.primary != nil {
		w.stats.FormerPrimaries++
	}
}

// forgetDiscardedLapses forgets the lapses that an overrule has removed from the log. The node that relied on them is off.
func (w *World) forgetDiscardedLapses() {
	g := w.ledger.head.Group(dataGroup)
	maps.DeleteFunc(w.clients.writtenAtLapse, func(e ids.Epoch, _ int) bool { return g == nil || e == g.Epoch || e > g.LastEpoch })
}

// checkFormerPrimaryAcknowledgement checks a write that is being acknowledged. A former primary may only answer for
// writes that it accepted as the owner, and that its successors have.
func (w *World) checkFormerPrimaryAcknowledgement(x write) {
	switch lacks := func(m *machine) bool {
		p := m.db.primary
		return p != nil && p.epoch > x.epoch && !p.data.contains(x) && w.ledger.head.Replica(dataResource).Accepted < uint64(x.epoch)
	}; {
	case !w.hasLapsed(x.epoch):
	case x.id > w.clients.writtenAtLapse[x.epoch]:
		w.violationf("rule 28: the primary of epoch %d acknowledges a write that it accepted after its ownership had lapsed", x.epoch)
	case slices.ContainsFunc(w.machines, lacks):
		w.violationf("LOST WRITES: the former primary of epoch %d acknowledges a write that its successor lacks", x.epoch)
	}
}

// abandonPrimary pauses the daemon of the database's owner, whose server keeps running. Sometimes a standby falls behind
// first, or cannot be reconfigured for a while.
func (w *World) abandonPrimary() {
	delay := time.Duration(0)
	for _, m := range w.machines {
		switch {
		case m.db.upstream == nil:
		case w.chance(25):
			delay = w.randomDuration(0, 2*standbyTimeout)
			m.stallReplication(delay)
		case w.chance(40):
			w.tracef("fault: the database server of %s ignores its daemon", m.name)
			m.db.ignoresDetachUntil = w.now + w.randomDuration(0, 30*time.Second)
		}
	}
	w.after(delay, func() {
		g := w.ledger.head.Group(dataGroup)
		if g == nil || g.Epoch == 0 || w.healed {
			return
		}
		if p := w.machine(g.Owner.Node).proc; p != nil && !p.paused && !p.m.frozen {
			p.pause()
			w.after(w.randomDuration(3*time.Second, 40*time.Second), p.resume)
		}
	})
}
