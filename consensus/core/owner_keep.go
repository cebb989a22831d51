package core

import (
	"reflect"
	"slices"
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
	// recorded is true if the newest Record lets the next process keep the group.
	recorded bool
	// disks and added are the fields of the group in the log that the next process needs to adopt it without quorum.
	disks []state.Disk
	added []state.AddedResource
	// inEffect is true while the group runs without a lease.
	inEffect bool
	// servesUntil replaces the end of the lease for the health endpoint. It is a short time ahead, so that a process whose core
	// hangs, or whose machine has been suspended, does not answer 200.
	servesUntil time.Duration
	// restarts counts the restarts in place since the lease has ended, and nextRestart is when another one is allowed.
	restarts    int
	nextRestart time.Duration
	// failedAt is when the latest start was found to have failed, or zero.
	failedAt time.Duration
}

// syncKeepSetting follows the log's decision on whether the group may be kept. The record is rewritten before the owner reports that the
// permission has ended, because the next process relies on the record until it has quorum.
func (o *owner) syncKeepSetting(l *localGroup, g *state.Group) {
	k, now := &l.keep, keepState{}
	if o.st.IsKeptWithoutQuorum(g) && !o.watchdog.mayFire() { // A watchdog that has been removed may still be armed.
		now = keepState{allowed: true, unmanaged: o.st.IsUnmanaged(g), disks: g.Disks, added: g.Added}
	}
	if now.allowed != k.allowed || now.unmanaged != k.unmanaged || !reflect.DeepEqual(now.added, k.added) || !reflect.DeepEqual(now.disks, k.disks) {
		k.allowed, k.unmanaged, k.disks, k.added = now.allowed, now.unmanaged, now.disks, now.added
		o.reserveRecordAction()
		o.wakeNow()
	}
	if o.st.AwaitsKeepEnded(g) {
		o.reports.enqueue("keep/"+string(l.name), state.KeepEnded{Group: l.name, Inc: o.inc, Epoch: l.epoch, Revision: o.st.Revision})
	}
}

// mayBeKept reports whether the group may run without a lease, in this process and in the next.
func (l *localGroup) mayBeKept() bool { return l.keep.allowed && l.state == localActive }

// withdrawRecordedKeep rewrites the record of a group that may no longer be kept. That must precede any report that gives the
// group back, or the next process could start it while another node owns it.
func (o *owner) withdrawRecordedKeep(l *localGroup) {
	if l.keep.recorded && !l.mayBeKept() {
		o.reserveRecordAction()
	}
}

// waitsToKeepGroup reports whether the log lets a group on this node run without a lease, which a watchdog would prevent.
func (o *owner) waitsToKeepGroup() bool {
	return slices.ContainsFunc(o.sortedGroups(), func(l *localGroup) bool {
		g := o.st.Group(l.name)
		return g != nil && g.Owner == o.inc && o.st.IsKeptWithoutQuorum(g)
	})
}

// trackKeeping records whether the group runs without a lease, and reports whether it does. isLeaseOver tells whether any other group
// would have to be stopped now.
func (o *owner) trackKeeping(l *localGroup, isLeaseOver bool) bool {
	k := &l.keep
	if !l.mayBeKept() || o.hasLostOwnership(l) {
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
		RestartAt: l.lastRestart, Disks: l.keep.disks, Added: l.keep.added, MayBeKept: true}
}

// tendKeptGroup does what the leader and the lease would otherwise arrange for a group that runs without them. It adopts the resources
// that an earlier process has left running, and restarts one that has failed. It reports whether it has acted.
func (o *owner) tendKeptGroup(l *localGroup, phase resources.Phase) bool {
	k := &l.keep
	switch {
	case k.unmanaged:
	case !k.inEffect: // A quorum whose disks hang grants leases, but cannot order a restart.
		since, isPending := o.reports.pendingSince("monitor/" + string(l.name))
		return l.mayBeKept() && phase == resources.PhaseRunning && isPending && o.elapsedOrWake(since, o.timing.OwnerLostTimeout()) && o.restartFailedResource(l)
	case phase == resources.PhaseStopped && l.leftover:
		l.startedAt = o.now
		l.syncAddedResources(o.groupInLog(l))
		o.emitRuns(l, l.runner.Start(o.now, l.epoch, true))
		return true
	case phase == resources.PhaseStartFailed:
		o.retryKeptGroup(l)
		return true
	case phase == resources.PhaseRunning:
		l.leftover = false
		return o.restartFailedResource(l)
	}
	return false
}

// awaitsProofOfQuorum reports whether a group whose start has failed must not be given back yet, because it would be kept if quorum has
// just been lost. That is final, so it waits for a lease grant that is newer than the failure.
func (o *owner) awaitsProofOfQuorum(l *localGroup) bool {
	if !l.mayBeKept() {
		return false
	}
	if l.keep.failedAt == 0 {
		l.keep.failedAt = o.now
		o.wakeNow()
	}
	at, ok := o.lastGrantedRenewal()
	return !ok || at < l.keep.failedAt
}

// retryKeptGroup starts a kept group again whose start has failed. The group is given back only when the lease returns, because
// until then no other node could be granted it.
func (o *owner) retryKeptGroup(l *localGroup) {
	if !o.admitKeptRestart(l) {
		return
	}
	why := o.selfReason(reason.StartFailedHere, "group", string(l.name), "why", l.runner.Failure())
	o.journal("group", 0, why, string(l.name), why.Text()+"; it is started again there")
	l.leftover, l.keep.failedAt = false, 0
	requests := l.runner.Start(o.now, l.epoch, false)
	o.reserveRecordAction()
	o.emitRuns(l, requests)
}

// admitKeptRestart reports whether the delay since the previous restart of a kept group has passed, and if so, counts a restart.
func (o *owner) admitKeptRestart(l *localGroup) bool {
	k := &l.keep
	if !o.reachedOrWakeAt(k.nextRestart) {
		return false
	}
	k.restarts++
	k.nextRestart, l.startedAt, l.pendingFailures = o.now+min(plan.StartRetryDelay(k.restarts), maxKeptRestartDelay), o.now, nil
	o.reports.drop("monitor/" + string(l.name)) // It would cause another restart when quorum returns.
	return true
}

// maxKeptRestartDelay is short because no leader looks for the repair, and no operator command works without quorum.
const maxKeptRestartDelay = 20 * time.Second

// restartFailedResource restarts the first failed resource of a kept group whose on_fail setting allows it. No other node can take
// over, so the restart limit does not apply, but the delay between restarts grows.
func (o *owner) restartFailedResource(l *localGroup) bool {
	g := o.groupInLog(l)
	for _, r := range l.runner.Resources() {
		if r.State != resources.StateFailed || g.OnFail(r.ID) != state.OnFailRestart || l.runner.RunsWithout(r.ID) {
			continue
		}
		if !o.admitKeptRestart(l) {
			return false
		}
		why := o.selfReason(reason.MonitorFailed, "resource", string(r.ID), "group", string(l.name), "why", r.Err)
		o.journal("group", 0, why, string(l.name), why.Text()+"; it is restarted there")
		// The log may still show a resource as new that has run here.
		l.syncAddedResources(&state.Group{Added: slices.DeleteFunc(slices.Clone(l.added), func(a state.AddedResource) bool { return a.Resource == r.ID })})
		l.runner.Restart(o.now, r.ID)
		o.emitRuns(l, l.runner.Tick(o.now))
		return true
	}
	return false
}
