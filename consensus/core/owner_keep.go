package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file keeps a group with 'on_quorum_loss: keep' running, monitored and served while its owner has no lease (rule 32).

// keepState is the part of a localGroup that concerns 'on_quorum_loss: keep'.
type keepState struct {
	// allowed is true if the log, or the record of an earlier process, lets the group run without a lease. unmanaged is true if
	// nothing may be started then.
	allowed, unmanaged bool
	// inEffect is true while the group runs without a lease.
	inEffect bool
	// servesUntil replaces the end of the lease for the health endpoint. It is a short time ahead, so that a process whose core
	// hangs, or whose machine has been suspended, does not answer 200.
	servesUntil time.Duration
	// restarts counts the restarts in place since the lease has ended, and nextRestart is when another one is allowed.
	restarts    int
	nextRestart time.Duration
}

// syncKeepSetting follows the log's decision on whether the group may be kept. The record is rewritten before the log is told that the
// permission has ended, because the next process relies on the record until it has quorum.
func (o *owner) syncKeepSetting(l *localGroup, g *state.Group) {
	allowed := o.st.IsKeptWithoutQuorum(g)
	if unmanaged := allowed && o.st.IsUnmanaged(g); allowed != l.keep.allowed || unmanaged != l.keep.unmanaged {
		l.keep.allowed, l.keep.unmanaged = allowed, unmanaged
		o.reserveRecordAction()
		o.wakeNow()
	}
	if o.st.AwaitsKeepEnded(g) {
		o.reports.enqueue("keep/"+string(l.name), state.KeepEnded{Group: l.name, Inc: o.inc, Epoch: l.epoch, Revision: o.st.Revision})
	}
}

// trackKeeping records whether the group runs without a lease, and reports whether it does. isLeaseOver tells whether any other group
// would have to be stopped now.
func (o *owner) trackKeeping(l *localGroup, isLeaseOver bool) bool {
	k := &l.keep
	if !k.allowed || l.state != localActive {
		k.inEffect, k.servesUntil = false, 0
		return false
	}
	span := o.timing.Lease - o.timing.StopBudget
	if o.reachedOrWakeAt(k.servesUntil - span/2) {
		k.servesUntil = o.now + span
		o.wakeAt(k.servesUntil - span/2)
	}
	if isLeaseOver != k.inEffect {
		k.inEffect, k.restarts, k.nextRestart = isLeaseOver, 0, 0
		l.markChanged()
		if isLeaseOver {
			o.journal("group", 0, o.selfReason(reason.KeptWithoutQuorum, "group", string(l.name)), string(l.name), "")
		}
	}
	return k.inEffect
}

// groupInLog returns the log's entry for a group on this node. A process that has started without quorum cannot read the log, so for a
// kept group the record stands in for it.
func (o *owner) groupInLog(l *localGroup) *state.Group {
	if !l.keep.inEffect || o.inc.Gen != 0 {
		return o.st.Group(l.name)
	}
	return &state.Group{Name: l.name, Owner: o.inc, Epoch: l.epoch, Phase: state.PhaseStarted, Held: l.held, HeldAt: l.heldAt,
		RestartAt: l.lastRestart, MayBeKept: true}
}

// tendKeptGroup does what the leader and the lease would otherwise arrange for a group that runs without them. It adopts the resources
// that an earlier process has left running, and restarts one that has failed. It reports whether it has acted.
func (o *owner) tendKeptGroup(l *localGroup, phase resources.Phase) bool {
	k := &l.keep
	switch {
	case !k.inEffect || k.unmanaged:
	case phase == resources.PhaseStopped && l.leftover:
		l.startedAt = o.now
		o.emitRuns(l, l.runner.Start(o.now, l.epoch, true))
		return true
	case phase == resources.PhaseRunning:
		l.leftover = false
		return o.restartFailedResource(l)
	}
	return false
}

// restartFailedResource restarts the first failed resource of a kept group whose on_fail setting allows it. No other node can take
// over, so the restart limit does not apply, but the delay between restarts grows.
func (o *owner) restartFailedResource(l *localGroup) bool {
	k, g := &l.keep, o.groupInLog(l)
	for _, r := range l.runner.Resources() {
		if r.State != resources.StateFailed || g.OnFail(r.ID) != state.OnFailRestart || g.FindAdded(r.ID) != nil {
			continue
		}
		if !o.reachedOrWakeAt(k.nextRestart) {
			return false
		}
		k.restarts++
		k.nextRestart, l.startedAt, l.pendingFailures = o.now+plan.StartRetryDelay(k.restarts), o.now, nil
		o.reports.drop("monitor/" + string(l.name)) // It would cause another restart when quorum returns.
		why := o.selfReason(reason.MonitorFailed, "resource", string(r.ID), "group", string(l.name), "why", r.Err)
		o.journal("group", 0, why, string(l.name), why.Text()+"; it is restarted there")
		l.runner.Restart(o.now, r.ID)
		o.emitRuns(l, l.runner.Tick(o.now))
		return true
	}
	return false
}
