package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// steadyRecheckInterval is how often a steady group is visited even though no event has concerned it.
const steadyRecheckInterval = time.Second

// dirtyGroups records which of this node's groups the current event may concern. A node with hundreds of groups
// that visited each of them after every heartbeat would have no time left to renew its lease.
type dirtyGroups struct {
	all   bool
	group ids.Group // the only affected group, or ""
}

// markAffectedGroupsDirty marks the groups that an applied command may have affected.
func (o *owner) markAffectedGroupsDirty(cmd state.Command) {
	if _, tick := cmd.(state.LeaseTick); tick {
		return
	}
	g := state.AffectedGroup(cmd)
	if g == "" || (o.dirty.group != "" && o.dirty.group != g) {
		o.dirty.all = true
	}
	o.dirty.group = g
}

func (o *owner) markAllDirty() { o.dirty.all = true }

// needsVisit reports whether the current step must examine the group.
func (o *owner) needsVisit(l *localGroup) bool {
	// recheckAt is tested in every step, but does not cause one.
	return !l.steady || o.dirty.all || o.dirty.group == l.name || o.now >= l.recheckAt
}

// isSteady reports whether the group needs no attention until an event concerns it or its runner has work to
// do. That is the case if all of its resources are running, nothing is pending, and the log agrees.
func (o *owner) isSteady(l *localGroup, g *state.Group) bool {
	return l.runner.Phase() == resources.PhaseRunning && l.state == localActive && !l.leftover && !l.wasUnmanaged &&
		len(l.pendingFailures)+len(l.dropped) == 0 && g != nil && g.Owner == o.inc && g.Epoch == l.epoch && g.Phase == state.PhaseStarted &&
		g.HeldAt <= l.heldAt && g.RestartAt <= l.lastRestart && len(g.Dropped)+len(g.Added) == 0 &&
		!o.st.IsUnmanaged(g)
}

// scheduleVisit records when the group must next be visited.
func (o *owner) scheduleVisit(l *localGroup) {
	l.runnerDue = l.runner.NextTick()
	o.wakeAt(l.runnerDue)
	if l.steady = o.isSteady(l, o.st.Group(l.name)); !l.steady {
		return
	}
	l.recheckAt = o.now + steadyRecheckInterval
	if l.runnerDue >= 0 {
		l.recheckAt = min(l.recheckAt, l.runnerDue)
	}
}
