package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// beginOrderedStop begins the stop that the log requires. Connections are not drained if the group leaves because
// clients cannot use it here, since that would only lengthen the outage.
func (o *owner) beginOrderedStop(l *localGroup, why reason.Reason) {
	if plan.LeavesForClients(why) {
		o.beginStop(l, why)
	} else {
		o.beginPlannedStop(l, why)
	}
}

// beginPlannedStop is like beginStop, but leaves the resources running until the group's connections have drained.
func (o *owner) beginPlannedStop(l *localGroup, why reason.Reason) {
	l.state = localStopping
	if !o.isDrainingConnections(l) {
		o.beginStop(l, why)
		return
	}
	l.stopReason, l.stopBeganAt, l.drainPhase = why, o.now, drainWaiting
	l.markChanged()
}

// stopIfDrained stops the resources of a group whose connection drain has ended. The drain also ends when a resource
// fails, when address expiry begins, and when the group no longer belongs to this node.
func (o *owner) stopIfDrained(l *localGroup) {
	if l.drainPhase == drainWaiting && !o.isDrainingConnections(l) {
		o.beginStop(l, l.stopReason)
	}
}

// beginStop begins the graceful stop of a group's resources, and ends its connection drain if there is one. It is
// called once for each group.
func (o *owner) beginStop(l *localGroup, why reason.Reason) {
	if l.drainPhase == drainWaiting {
		l.drainPhase = drainDone
	}
	o.noteInterruption(l, o.isPlannedStop(l, why))
	o.raiseTimeouts(l)
	if l.state == localActive { // A stray remains a stray while it stops.
		l.state = localStopping
	}
	o.withdrawRecordedKeep(l)
	l.stopReason = why
	l.stopBeganAt = o.now
	l.markChanged()
	if l.leftover {
		l.runner.MarkUnknown(o.now)
		l.leftover = false
	}
	o.expediteStop(l)
	o.emitRuns(l, l.runner.Stop(o.now))
}

// isAwaitedBeyondLease reports whether the other nodes need this machine to be down if the group does not stop.
func (o *owner) isAwaitedBeyondLease(l *localGroup) bool {
	return l.state != localStray && !o.endsByExpiry(l) && !l.keep.allowed && !o.hasLostOwnership(l)
}

// justifiesReset reports whether the machine must be reset if the group cannot be stopped without a lease (rule 22). A reset serves only to
// let another node take over, and must not end a group that is kept.
func (o *owner) justifiesReset(l *localGroup) bool {
	gc := o.st.Config.Group(l.name)
	staysHere := gc != nil && (gc.OnStopFail == state.OnStopFailBlock || slices.Equal(gc.Nodes, []ids.Node{o.opt.Self}))
	isSpared := staysHere || slices.ContainsFunc(o.sortedGroups(), (*localGroup).mayBeKept)
	return o.isAwaitedBeyondLease(l) && (!isSpared || o.watchdog.mayFire())
}

// expediteStop hastens a stop whose lease is ending. It cancels a start that the stop would wait for (rule 6). If a watchdog is
// about to reset the machine, it also shortens the deadline of the stop, because killing a service is less disruptive.
func (o *owner) expediteStop(l *localGroup) {
	if l.state == localStray || !o.reachedOrWakeAt(o.latestStopStartTime(l)) {
		return
	}
	o.cancelPause(l)
	if !o.watchdog.mayFire() || !o.isAwaitedBeyondLease(l) {
		if l.runner.IsStarting() {
			l.markChanged()
			o.emitRuns(l, l.runner.CancelStarts(o.now))
		}
		return
	}
	if end := o.resetDeadline(l); end != l.expeditedTo {
		l.expeditedTo = end
		l.markChanged()
		o.emitRuns(l, l.runner.ExpediteStop(o.now, end))
	}
}

// stepStop advances a stop. It releases the group once the stop is complete, and reports and retries a stop
// that has failed.
func (o *owner) stepStop(l *localGroup, phase resources.Phase) {
	if l.drainPhase == drainWaiting {
		return
	}
	// An operator who moves a group away from a slow start wants it served now, and the start's progress would be lost anyway.
	if l.stopReason.Code == reason.Moved && l.runner.IsStarting() && o.elapsedOrWake(l.startedAt, plan.SlowOperationThreshold) {
		o.emitRuns(l, l.runner.CancelStarts(o.now))
	}
	switch phase {
	case resources.PhaseStopped, resources.PhaseStartFailed:
		l.state = localReleased
		o.reserveRecordAction()
		o.reports.enqueueSince("group/"+string(l.name), l.stopBeganAt, state.Released{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.stopReason})
		if o.inc.Gen == 0 {
			o.stoppedUnannounced[l.name] = l.epoch
		}
		// A stop that follows a failed adoption does not pass through beginStop, which normally clears this flag.
		l.leftover = false
	case resources.PhaseStopFailed:
		if l.stopFailure == "" && o.hasLostOwnership(l) {
			o.lastScan = grantScan{} // A grant may be waiting for this stop.
			o.wakeNow()
		}
		l.stopFailure = l.runner.Failure()
		o.reports.enqueue(
			"stopfailed/"+string(l.name),
			state.StopFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.runner.Failure()},
		)
		if end, ok := o.lease.LeaseEnd(); (!ok || o.reachedOrWakeAt(end)) && o.justifiesReset(l) {
			// The group is running without a lease and cannot be stopped, so the machine must go down (rule
			// 22).
			o.resetMachine(o.selfReason(reason.StopFailed, "group", string(l.name), "why", l.runner.Failure()))
			return
		}
		o.emitRuns(l, l.runner.Stop(o.now)) // Retry for as long as the group is on this node.
	}
}

// downtime returns how long ago the stop of a group removed its first resource. It returns 0 if that has not happened.
func (o *owner) downtime(name ids.Group) time.Duration {
	if l := o.byName[name]; l != nil && l.firstStoppedAt != 0 {
		return (o.now - l.firstStoppedAt).Round(time.Millisecond)
	}
	return 0
}

// stopBeforeLeaseEnds begins to stop every group whose lease is about to end (rule 6), unless it is kept (rule 32).
// It also expedites the stops that are already in progress.
func (o *owner) stopBeforeLeaseEnds() {
	for _, l := range o.sortedGroups() {
		if !l.state.holdsGrant() {
			continue
		}
		if isOver := o.reachedOrWakeAt(o.latestStopStartTime(l)); o.trackKeeping(l, isOver) || !isOver {
			continue
		}
		if l.drainPhase == drainWaiting {
			o.beginStop(l, l.stopReason)
			continue
		}
		if l.state == localStopping {
			o.expediteStop(l)
			continue
		}
		why := o.selfReason(reason.LeaseLost)
		o.journal("lease", 0, why, string(l.name), "")
		o.beginStop(l, why)
	}
}

// latestStopStartTime returns when the stop of the group must begin unless another lease grant arrives.
func (o *owner) latestStopStartTime(l *localGroup) time.Duration {
	by := o.lease.LatestStopStart(l.grantedAt)
	if l.grace > 0 && o.st.Revision == 0 {
		by = min(by, l.grantedAt+l.grace) // The log has not been replayed yet, so the lease from the record applies.
	}
	return by
}

// isLeaseExpired reports whether the lease under which the group runs has ended.
func (o *owner) isLeaseExpired(l *localGroup) bool {
	end, ok := o.lease.LeaseEnd()
	return o.elapsedOrWake(o.latestStopStartTime(l), o.timing.StopBudget) && (!ok || o.reachedOrWakeAt(end))
}

// resetIfStopOverdue resets the machine if a group may still be running after both its lease and the time
// allowed for its stop have ended, because nothing authorizes the group to run any longer (rule 22). It reports
// whether it did so.
//
// A stop that began late because this process did not run still gets its whole budget. That is safe even if
// other nodes are waiting for this node's watchdog, because the watchdog fires independently.
func (o *owner) resetIfStopOverdue() bool {
	for _, l := range o.sortedGroups() {
		if l.state != localStopping || l.isStopped() || !o.justifiesReset(l) {
			continue
		}
		if o.reachedOrWakeAt(o.resetDeadline(l)) && o.isLeaseExpired(l) {
			o.resetMachine(o.selfReason(reason.StopTooLong, "group", string(l.name), "budget", formatMillis(o.stopAllowance(l))))
			return true
		}
	}
	return false
}

// resetDeadline returns when the machine will be reset because of a group that is still stopping, unless a
// lease grant arrives first.
func (o *owner) resetDeadline(l *localGroup) time.Duration {
	return max(o.latestStopStartTime(l), l.stopBeganAt, o.extendedStopStart(l)) + o.stopAllowance(l)
}

// firstUnleasedGroup returns the first managed group that may be running without a lease and does not end by
// expiry, or "" if there is none.
func (o *owner) firstUnleasedGroup() ids.Group {
	for _, l := range o.sortedGroups() {
		if g := o.st.Group(l.name); !l.isStopped() && !o.endsByExpiry(l) && o.isLeaseExpired(l) && (g == nil || !o.st.IsUnmanaged(g)) {
			return l.name
		}
	}
	return ""
}

// stopAllowance returns how long a stop without a lease may take before the machine is reset. A watchdog allows only
// Timing.StopBudget. Without one, no proof depends on the time of the reset, so the group gets its own stop timeout if that is longer.
func (o *owner) stopAllowance(l *localGroup) time.Duration {
	if o.watchdog.mayFire() {
		return o.timing.StopBudget
	}
	return max(o.timing.StopBudget, l.stopTimeout)
}

// extendedStopStart returns when the runner last began to count the stop timeout, or zero if a watchdog does not allow for that.
func (o *owner) extendedStopStart(l *localGroup) time.Duration {
	if o.watchdog.mayFire() {
		return 0
	}
	return max(l.runner.StopBeganAt(), 0)
}

// releaseGroupsIfWatchdogMissing gives back the groups that cannot be started because the required watchdog could not
// be armed.
func (o *owner) releaseGroupsIfWatchdogMissing() {
	if !o.watchdog.isKnownMissing() {
		return
	}
	for _, l := range o.sortedGroups() {
		if l.state == localActive && l.isStopped() {
			o.beginStop(l, o.watchdog.failureReason())
		}
	}
}

// stopRunningGroups begins the graceful stop of every active group that may be running, and of every group whose
// connections are draining.
func (o *owner) stopRunningGroups(why reason.Reason) {
	for _, l := range o.sortedGroups() {
		if l.state == localActive && !l.isStopped() || l.drainPhase == drainWaiting {
			o.beginStop(l, why)
		}
	}
}

// stopGroupsForShutdown begins to stop, for a clean shutdown, every active group for which mustWait returns false. It reports
// whether anything may still be running.
func (o *owner) stopGroupsForShutdown(mustWait func(ids.Group) bool) bool {
	running := false
	for _, l := range o.sortedGroups() {
		if l.state == localActive && !mustWait(l.name) {
			o.beginPlannedStop(l, o.selfReason(reason.CleanStop))
		}
		running = running || !l.isStopped()
	}
	return running
}

// isStopStuck reports whether a stop has exceeded the group's stop timeout by a whole lease period. A shutdown
// does not wait any longer than that.
func (o *owner) isStopStuck() bool {
	for _, l := range o.byName {
		if l.state.hasBegunStop() && l.drainPhase != drainWaiting && !l.isStopped() && o.elapsedOrWake(l.stopBeganAt, l.stopTimeout+o.timing.Lease) {
			return true
		}
	}
	return false
}

// raiseTimeouts gives a group the timeouts of a configuration that is newer than its grant, if they are longer.
// Shorter timeouts apply only from the next grant, because operations in progress were begun with the old ones.
func (o *owner) raiseTimeouts(l *localGroup) {
	if conf := o.st.Config.Group(l.name); conf != nil {
		l.startTimeout, l.stopTimeout = max(l.startTimeout, conf.StartTimeout), max(l.stopTimeout, conf.StopTimeout)
		l.runner.ExtendTimeouts(l.startTimeout, l.stopTimeout)
	}
}

// StopProgress reports that the timeout of a group's stop began Ago before the renewal, which is later than the
// Revoke. Either the stop had to wait for a start to finish or for connections to drain, or its timeout was restarted
// because it is making progress (resources.ErrAdvancing). The leader, which fences an owner that reports nothing within
// the timeout, counts from that time.
type StopProgress struct {
	Group ids.Group     `json:"group"`
	Ago   time.Duration `json:"ago"`
}

// stopProgress lists the stops whose timeout began later than the stop itself. The list is sent with every
// renewal.
func (o *owner) stopProgress() []StopProgress {
	var out []StopProgress
	for _, l := range o.sortedGroups() {
		switch at := l.runner.StopBeganAt(); {
		case l.state != localStopping:
		case l.drainPhase == drainWaiting:
			out = append(out, StopProgress{l.name, 0})
		case at > l.stopBeganAt || l.drainPhase == drainDone:
			out = append(out, StopProgress{l.name, o.now - max(at, l.stopBeganAt)})
		}
	}
	return out
}

// stopStrays stops whatever may have been left running on this boot. It does nothing if a record of this boot
// exists, because a record lists exactly what may be running (rule 5).
//
// For a group that the log assigns to this boot, it stops both the resources that the log lists as held and the
// configured ones, which may differ by now. picket has started no other group on this boot, so for those groups
// it stops a running resource only if the resource can be shown to belong to the group.
func (o *owner) stopStrays() {
	if o.opt.HasRecord {
		return
	}
	for i := range o.st.Config.Groups {
		g := &o.st.Config.Groups[i]
		right, held, dropped := resources.RightUnlisted, g.Resources, []state.ResourceConfig(nil)
		if slices.Contains(g.Nodes, o.opt.Self) {
			right = resources.RightListed
		}
		own := o.st.Group(g.Name)
		if own != nil && own.Epoch != 0 && own.Owner.SameBoot(o.inc) {
			right, held, dropped = resources.RightOwner, mergeResources(own.Held, held), own.Dropped
		} else if o.st.Restrictions(o.st.Node(o.opt.Self), own).Forbids(state.ActManage) {
			continue // An operator is responsible for the group's resources.
		}
		o.stopStray(RunEntry{
			Group:    g.Name,
			Held:     held,
			Dropped:  dropped,
			Parallel: g.Parallel,
			Start:    g.StartTimeout,
			Stop:     g.StopTimeout,
		}, right)
	}
	for i := range o.st.Groups {
		if g := &o.st.Groups[i]; g.Epoch != 0 && g.Owner.SameBoot(o.inc) {
			// The group was removed from the configuration while this boot owned it.
			o.stopStray(runEntryFor(g), resources.RightOwner)
		}
	}
}

// stopStray adds a group as a stray, unless the group is already present.
func (o *owner) stopStray(e RunEntry, right resources.StopRight) {
	if _, ok := o.byName[e.Group]; ok {
		return
	}
	e.Epoch = 0
	l := newLocalGroup(e, o.now, true)
	l.state, l.right = localStray, right
	o.put(l)
	o.wakeNow()
}

// stepStray begins the stop of a stray when it is its turn, repeats a stop that has failed, and removes a stray that is stopped.
func (o *owner) stepStray(l *localGroup, phase resources.Phase) {
	switch {
	case l.leftover:
		if o.admitStray() {
			l.grantedAt = o.now
			o.beginStop(l, o.selfReason(reason.CleanStop))
		}
	case phase == resources.PhaseStopped:
		o.removeGroup(l.name)
	case phase == resources.PhaseStopFailed:
		l.stopFailure = l.runner.Failure()
		o.emitRuns(l, l.runner.Stop(o.now))
	}
}

// mergeResources returns the resources of both lists. If an ID appears in both, the entry from a is used.
func mergeResources(a, b []state.ResourceConfig) []state.ResourceConfig {
	out := slices.Clone(a)
	for _, r := range b {
		if !slices.ContainsFunc(a, func(x state.ResourceConfig) bool { return x.ID == r.ID }) {
			out = append(out, r)
		}
	}
	return out
}
