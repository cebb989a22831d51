package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file is the resource type of the simulated database. It follows the contract of resources.Replica in the way that
// PostgreSQL does, and in synchronous worlds it also survives the loss of the primary's disk as DRBD does.

// standbyTimeout is how long writes wait for a standby before it is removed from the in-sync set.
const standbyTimeout = 3 * time.Second

// reconcileDatabase simulates resources.Replica.Tend. It returns the status of the replica and at most one
// change of the in-sync set.
func (m *machine) reconcileDatabase(plan core.ReplicaPlan) (resources.ReplicaStatus, *inSyncChange) {
	db, v := &m.db, plan.View
	if db.unmounted {
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: "its data directory is missing"}, nil
	}
	db.running = db.running || !v.Passive
	if db.damage != "" && db.primary == nil && v.Node(v.Self).Complete && v.Accepted > db.damagedAt {
		db.damage = "" // An operator has accepted this data with accept-loss.
	}
	detached := false
	switch {
	case db.primary != nil || v.Passive:
	case !v.Deposed:
		m.followPrimary(v)
	case m.lacksConfirmation(v.Epoch):
	case m.w.now >= db.ignoresDetachUntil:
		db.upstream, db.copying, detached = nil, false, true
	}
	if m.w.opt.DRBD {
		m.tendDRBD(v)
	}
	c := resources.ReplicaStatus{Is: state.CopyReady, Primary: db.primary != nil, Score: int64(len(db.data)), Detached: detached}
	if db.hasSlot {
		c.Unreplicated = "a replication slot"
	}
	if !db.unlabelled && db.damage == "" {
		c.Position = db.data.end()
	}
	switch {
	case db.damage != "":
		c.Is, c.Why = state.CopyLost, db.damage
	case !v.Passive && v.Node(v.Self).Complete && db.data.end().Precedes(v.Stop):
		c.Is, c.Cause, c.Why = state.CopyLost, state.CauseBehindStop, "its data ends before the stop position"
	case !v.Founded:
		c.Origin = cmp.Or(db.origin, "empty")
	case !db.running:
		c.Is, c.Why = state.CopyBusy, "it does not run"
	case v.Node(v.Self).Stalled && m.hasDivergedFrom(m.w.machine(v.Owner)):
		c.Is, c.Cause, c.Why = state.CopyBusy, state.CauseResync, "it has writes that the primary lacks"
	case db.primary == nil && db.upstream == nil && v.Owner != "" && !v.Node(v.Self).Complete:
		c.Is, c.Why = state.CopyBusy, "it waits for a primary"
	}
	if p := db.primary; p != nil && v.Owner == v.Self && p.epoch == v.Epoch && !p.byHand {
		c.Lag = map[ids.Node]int64{}
		for _, n := range v.Nodes {
			if n.Name != v.Self {
				c.Lag[n.Name] = p.lag(n.Name)
			}
		}
		c.Stalled = p.findStalled(v)
		p.countStandbys(v)
		c.Confirmed = p.confirmPosition(v)
		return c, p.nextInSyncChange(plan)
	}
	return c, nil
}

func (p *primary) lag(n ids.Node) int64 { return int64(len(p.data)-p.standby(n).received) * writeSize }

// hasFailed reports whether writes should no longer wait for a standby.
func (p *primary) hasFailed(n resources.Peer) bool {
	w, s := p.m.w, p.standby(n.Name)
	isUp := n.Up || !w.opt.Async && !w.opt.DRBD && n.Silent && p.isStreamingTo(w.machine(n.Name))
	return n.Async || !isUp || n.Copy.Is == state.CopyLost || n.Copy.Is == state.CopyFailed || n.Copy.Is == state.CopyStopped ||
		w.now-s.caughtUpAt > standbyTimeout || w.opt.Async && len(p.data)-s.received > maxAsyncLag
}

// findStalled marks and returns the failed standbys that stay in the in-sync set.
func (p *primary) findStalled(v resources.View) (stalled []ids.Node) {
	others := slices.DeleteFunc(slices.Clone(v.Nodes), func(n resources.Peer) bool { return n.Name == v.Self })
	working := slices.DeleteFunc(slices.Clone(others), func(n resources.Peer) bool { return !n.Complete || p.hasFailed(n) })
	for _, n := range others {
		s := p.standby(n.Name)
		if s.stalled = p.hasFailed(n) && v.KeepsStalled(n, len(working)); s.stalled {
			stalled = append(stalled, n.Name)
		}
	}
	return stalled
}

// countStandbys blocks or releases the writes, as min_standbys requires.
func (p *primary) countStandbys(v resources.View) {
	count := 0
	for _, n := range v.Nodes {
		if s := p.peers[n.Name]; n.Complete && s != nil && s.awaited && !s.stalled {
			count++
		}
	}
	required := max(v.Config.MinStandbys, p.m.proc.keeper.plan().View.Config.MinStandbys)
	p.blocked, p.promised = state.BlocksWrites(count, required), p.m.w.promisedStandbys(&p.m.proc.raft.st)
}

// confirmInterval is the shortest time between two positions that a running primary records.
const confirmInterval = 5 * time.Second

// confirmPosition returns resources.ReplicaStatus.Confirmed.
func (p *primary) confirmPosition(v resources.View) state.Position {
	w, reached := p.m.w, len(p.data)
	if !w.opt.Durability || w.now < p.confirmedAt+confirmInterval {
		return state.Position{}
	}
	for _, n := range v.Nodes {
		if n.Complete && n.Name != v.Self {
			reached = min(reached, p.standby(n.Name).received)
		}
	}
	p.confirmedAt = w.now
	return p.data.upTo(reached).end()
}

// stopPosition simulates resources.StopReporter for standbys that all respond.
func (p *primary) stopPosition() state.Position {
	reached := p.data
	for _, m := range p.m.w.machines {
		if s := p.peers[m.name]; s != nil && s.awaited && !m.w.opt.Async {
			reached = reached.commonPrefix(m.db.data)
		}
	}
	return reached.end()
}

// followPrimary connects a standby to the owner's primary. It destroys data only while the node is outside the in-sync set.
func (m *machine) followPrimary(v resources.View) {
	db, owner := &m.db, m.w.machine(v.Owner)
	if owner == nil || !m.w.canConnect(m, owner) || owner.frozen || m.w.opt.DRBD && v.FormerPrimary != "" {
		return
	}
	p := owner.db.primary
	if p == nil || p.byHand || p.epoch != v.Epoch || db.upstream == p {
		return
	}
	switch complete := v.Node(v.Self).Complete; {
	case db.damage == "" && p.data.extends(db.data):
	case complete:
		return
	case db.damage != "":
		m.w.tracef("%s: copies the database from %s", m.name, owner.name)
		db.data, db.copying = nil, true
	default:
		m.w.stats.Rewound++
		m.w.tracef("%s: discards %d writes that %s does not have", m.name, len(db.data)-len(db.data.commonPrefix(p.data)), owner.name)
		db.data = db.data.commonPrefix(p.data)
	}
	db.upstream, db.unlabelled, db.hasSlot = p, false, false
}

// hasDivergedFrom reports whether m can reach the primary on owner, and has writes that this primary lacks.
func (m *machine) hasDivergedFrom(owner *machine) bool {
	return owner.db.primary != nil && m.w.canConnect(m, owner) && !owner.db.primary.data.extends(m.db.data)
}

// inSyncChange is a command that changes the in-sync set, together with the primary's reaction to its commit.
type inSyncChange struct {
	cmd      state.ReplicaSet
	onCommit func()
}

// nextInSyncChange returns the next change of the in-sync set, or nil. Writes wait for a node before it is added, and until its
// removal has been committed.
func (p *primary) nextInSyncChange(plan core.ReplicaPlan) *inSyncChange {
	w, v := p.m.w, plan.View
	intact := p.m.db.damage == ""
	if intact && !v.Node(v.Self).Complete {
		return &inSyncChange{plan.IncludeEntry(v.Self, v), func() {}}
	}
	for _, n := range v.Nodes {
		if n.Name == v.Self {
			continue
		}
		s := p.standby(n.Name)
		switch failed := p.hasFailed(n); {
		case s.stalled:
		case failed && (n.Complete || s.awaited) && intact:
			return &inSyncChange{plan.ExcludeEntry(n.Name, "it does not keep up", p.lag(n.Name)), func() {
				s.awaited = false
				p.countStandbys(v)
			}}
		case failed || n.Complete || n.Copy.Is != state.CopyReady || !p.isStreamingTo(w.machine(n.Name)) || !v.Node(v.Self).Complete:
		case !s.awaited:
			s.awaited, s.barrier = true, len(p.data)
		case s.received >= s.barrier:
			return &inSyncChange{plan.IncludeEntry(n.Name, v), func() {}}
		}
	}
	return nil
}

// promote simulates resources.Replica.Start. It returns the reason why the promotion failed, or an empty string
// on success.
func (p *process) promote(a core.Run) string {
	m, db := p.m, &p.m.db
	plan := p.keeper.plan()
	if a.Request.Adopt && db.primary != nil && !db.primary.byHand {
		return ""
	}
	if err := plan.CheckPromotion("the database"); err != nil {
		return err.Error()
	}
	if other := plan.OtherPrimary(); other != "" && db.primary == nil {
		return string(other) + " is still a primary"
	}
	if db.damage != "" || db.hung || db.unmounted || db.data.end().Precedes(plan.View.Stop) {
		return "its data is not usable"
	}
	if m.w.opt.Detach && plan.View.Epoch != a.Request.Epoch {
		return "its ownership has ended"
	}
	if !m.w.hasLapsed(a.Request.Epoch) {
		m.w.checkDatabasePromotion(p)
	}
	m.stopBeingPrimary()
	primary := m.becomePrimary(a.Request.Epoch, false)
	for _, n := range plan.View.Nodes {
		if n.Complete && n.Name != m.name || p.keeper.hasPendingInSyncAddition(n.Name) {
			primary.standby(n.Name).awaited = true
		}
	}
	primary.countStandbys(plan.View)
	p.keeper.wake()
	return ""
}

// demote simulates resources.Replica.Stop. An asynchronous primary sends as many writes as it can, and requests
// the removal of the standbys that lack the rest from the in-sync set, without waiting for the commit.
func (p *process) demote() {
	w, plan := p.m.w, p.keeper.plan()
	if primary := p.m.db.primary; primary != nil && !primary.byHand && plan.View.Epoch == primary.epoch {
		w.clients.switchover, w.clients.demotedBy = primary.epoch, p
		for _, n := range plan.View.Nodes {
			switch m := w.machine(n.Name); {
			case p.keeper.hasPendingInSyncAddition(n.Name):
				p.keeper.commit(plan.ExcludeEntry(n.Name, "the primary stopped while it was being added", 0), 0, func(bool) {})
			case m == p.m || !n.Complete || !w.opt.Async:
			case primary.isStreamingTo(m) && !m.db.copying && w.chance(80):
				m.db.data = primary.data.upTo(len(primary.data))
			default:
				p.keeper.commit(plan.ExcludeEntry(n.Name, "it did not confirm all writes", 0), 0, func(bool) {})
			}
		}
		if cmd, needed := plan.StopEntry(primary.stopPosition()); needed && w.opt.Durability {
			p.keeper.commit(cmd, 0, func(bool) {})
		}
	}
	p.m.stopBeingPrimary()
	p.keeper.wake()
}
