package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// beginStop begins the ordered stop of a group, once.
func (o *owner) beginStop(l *localGroup, why reason.Reason) {
	o.raiseTimeouts(l)
	if l.state == localActive { // A stray remains a stray while it stops.
		l.state = localStopping
	}
	l.stopReason = why
	l.stopBeganAt = o.now
	l.steady = false
	if l.leftover {
		l.runner.MarkUnknown(o.now)
		l.leftover = false
	}
	o.expediteStop(l)
	o.emitRuns(l, l.runner.Stop(o.now))
}

// expediteStop has a stop be done before the machine is reset for want of a lease: to kill a service costs less than that.
func (o *owner) expediteStop(l *localGroup) {
	if l.state == localStray || endsByExpiry(l) || !o.hasReached(o.stopBy(l)) {
		return
	}
	if end := o.resetDeadline(l); end != l.expeditedTo {
		l.expeditedTo = end
		o.emitRuns(l, l.runner.ExpediteStop(o.now, end))
	}
}

// stepStop follows a stop to its end: released, or a stop that failed.
func (o *owner) stepStop(l *localGroup, phase resources.Phase) {
	switch phase {
	case resources.PhaseStopped, resources.PhaseStartFailed:
		l.state = localReleased
		o.requestRecord()
		o.reports.enqueueSince("group/"+string(l.name), l.stopBeganAt, state.Released{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.stopReason})
	case resources.PhaseStopFailed:
		o.reports.enqueue(
			"stopfailed/"+string(l.name),
			state.StopFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.runner.Failure()},
		)
		if end, ok := o.lease.Until(); (!ok || o.hasReached(end)) && !endsByExpiry(l) {
			// It runs without a lease and cannot be stopped: this machine must not live on.
			o.resetMachine(o.selfReason(reason.StopFailed, "group", string(l.name), "why", l.runner.Failure()))
			return
		}
		o.emitRuns(l, l.runner.Stop(o.now)) // for as long as the group is here
	}
}

// downtime returns how long ago the stop of a group removed its first resource. It returns 0 if that has not happened,
// or if the log format has no field for it.
func (o *owner) downtime(name ids.Group) time.Duration {
	if l := o.byName[name]; l != nil && l.firstStoppedAt != 0 && o.st.FormatEnabled(9) {
		return (o.now - l.firstStoppedAt).Round(time.Millisecond)
	}
	return 0
}

// stopBeforeLeaseEnds begins to stop everything when the lease is about to end (rule 6), and has the stops that are under way
// hurry.
func (o *owner) stopBeforeLeaseEnds() {
	for _, l := range o.sortedGroups() {
		if !l.state.holdsGrant() || !o.hasReached(o.stopBy(l)) {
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

// stopBy is when the ordered stop of a group must begin unless another grant comes.
func (o *owner) stopBy(l *localGroup) time.Duration {
	by := o.lease.StopBy(l.grantedAt)
	if l.grace > 0 && o.st.Revision == 0 {
		by = min(by, l.grantedAt+l.grace) // the log is not replayed yet: the lease is the one recorded
	}
	return by
}

// isLeaseExpired reports whether what runs of a group has no lease any more.
func (o *owner) isLeaseExpired(l *localGroup) bool {
	end, ok := o.lease.Until()
	return o.hasElapsed(o.stopBy(l), o.timing.StopBudget) && (!ok || o.hasReached(end))
}

// resetIfStopOverdue resets the machine if anything still may run at the end of its lease, and no stop that began within it
// has a part of its budget left: what it runs by then nobody stands for. A stop that began late, because this
// process did not run, has the whole budget; where others wait for a watchdog that is no risk, it strikes by itself.
func (o *owner) resetIfStopOverdue() bool {
	for _, l := range o.sortedGroups() {
		if l.state != localStopping || l.isStopped() || endsByExpiry(l) {
			continue
		}
		if o.hasReached(o.resetDeadline(l)) && o.isLeaseExpired(l) {
			o.resetMachine(o.selfReason(reason.StopTooLong, "group", string(l.name), "budget", formatMillis(o.stopAllowance(l))))
			return true
		}
	}
	return false
}

// resetDeadline is when the machine is reset for a group that it is stopping, unless a grant of the lease comes.
func (o *owner) resetDeadline(l *localGroup) time.Duration {
	return max(o.stopBy(l), l.stopBeganAt, o.extendedStopStart(l)) + o.stopAllowance(l)
}

// firstUnleasedGroup is the first group that may run here without a lease, and is not in people's hands; "" for none.
func (o *owner) firstUnleasedGroup() ids.Group {
	for _, l := range o.sortedGroups() {
		if g := o.st.Group(l.name); !l.isStopped() && !endsByExpiry(l) && o.isLeaseExpired(l) && (g == nil || !o.st.IsUnmanaged(g)) {
			return l.name
		}
	}
	return ""
}

// stopAllowance is how long an ordered stop may take beyond the end of its lease. What the reset after the stop budget is
// for is that the others, who wait for a proof of death, get one soon; where the log says that there are none, the
// group's own time counts. A watchdog knows nothing of that, and strikes.
func (o *owner) stopAllowance(l *localGroup) time.Duration {
	if o.canStopSlowly() {
		return max(o.timing.StopBudget, l.stopTimeout)
	}
	return o.timing.StopBudget
}

// extendedStopStart is when the time began that the stop of a group has which nobody waits for; zero for any other.
func (o *owner) extendedStopStart(l *localGroup) time.Duration {
	if o.canStopSlowly() {
		return max(l.runner.StopBeganAt(), 0)
	}
	return 0
}

// canStopSlowly reports whether nobody waits for a proof that this machine is dead, and no watchdog strikes.
func (o *owner) canStopSlowly() bool { return !o.watchdog.mayFire() && o.quorumLostToShutdown() }

// quorumLostToShutdown reports whether so many voters have left in order, by the log, that the others are no majority: until one of
// them is back nobody can own anything anew, and whoever is back finds in the log what this node owns.
func (o *owner) quorumLostToShutdown() bool {
	voters, remaining := 0, 0
	for _, s := range o.servers {
		if s.Voter {
			voters++
			if n := o.st.Node(s.Name); n == nil || !n.Left {
				remaining++
			}
		}
	}
	return voters > 0 && 2*remaining <= voters
}

// releaseWithoutWatchdog returns what was granted and can not be started for want of a watchdog.
func (o *owner) releaseWithoutWatchdog() {
	if !o.watchdog.isKnownMissing() {
		return
	}
	for _, l := range o.sortedGroups() {
		if l.state == localActive && l.isStopped() {
			o.beginStop(l, o.watchdog.failureReason())
		}
	}
}

// stopRunning begins the ordered stop of everything that runs here.
func (o *owner) stopRunning(why reason.Reason) {
	for _, l := range o.sortedGroups() {
		if l.state == localActive && !l.isStopped() {
			o.beginStop(l, why)
		}
	}
}

// stopAll begins the clean stop of every group that need not wait for another one. It reports whether anything still
// runs.
func (o *owner) stopAll(mustWait func(ids.Group) bool) bool {
	running := false
	for _, l := range o.sortedGroups() {
		if l.state == localActive && !mustWait(l.name) {
			o.beginStop(l, o.selfReason(reason.CleanStop))
		}
		running = running || !l.isStopped()
	}
	return running
}

// isStopStuck reports whether a stop has taken all of its group's time and more: whatever still runs then is not waited for.
func (o *owner) isStopStuck() bool {
	for _, l := range o.byName {
		if l.state.hasBegunStop() && !l.isStopped() && o.hasElapsed(l.stopBeganAt, l.stopTimeout+o.timing.Lease) {
			return true
		}
	}
	return false
}

// raiseTimeouts gives a group that runs the longer times of a configuration that came after its grant. Shorter ones count from
// its next grant on: what is under way was begun with the others.
func (o *owner) raiseTimeouts(l *localGroup) {
	if conf := o.st.Config.Group(l.name); conf != nil {
		l.startTimeout, l.stopTimeout = max(l.startTimeout, conf.StartTimeout), max(l.stopTimeout, conf.StopTimeout)
		l.runner.ExtendTimeouts(l.startTimeout, l.stopTimeout)
	}
}

// StopProgress says that the time for the stop of a group began so long ago: after the start that it had to wait for, or anew
// since it gets on (resources.ErrAdvancing). The leader, who fences a silent owner when it is over, counts it from there.
type StopProgress struct {
	Group ids.Group     `json:"group"`
	Ago   time.Duration `json:"ago"`
}

// stopProgress lists the stops that go with every renewal.
func (o *owner) stopProgress() []StopProgress {
	var out []StopProgress
	for _, l := range o.sortedGroups() {
		if at := l.runner.StopBeganAt(); l.state == localStopping && at > l.stopBeganAt {
			out = append(out, StopProgress{l.name, o.now - at})
		}
	}
	return out
}

// stopStrays stops what may have been left running on this boot. It is done only where no record of this boot exists: a
// record says exactly what may run (rule 5). Of a group that this boot owns by the log that is what the log says that it
// holds, which may be something else by now, and what is configured. Of any other one nothing was started here: what
// runs is somebody else's, unless it is shown to be the group's own.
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
		} else if own != nil && own.Unmanaged || o.st.Node(o.opt.Self).Maintenance {
			continue // what runs of it is in people's hands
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
			o.stopStray(runEntryFor(g), resources.RightOwner) // dropped from the configuration while it was owned
		}
	}
}

// stopStray stops, verified, what a group may have left running, once for each group.
func (o *owner) stopStray(e RunEntry, right resources.StopRight) {
	if _, ok := o.byName[e.Group]; ok {
		return
	}
	e.Epoch = 0
	l := newLocalGroup(e, o.now, true)
	l.state, l.right = localStray, right
	o.put(l)
	o.beginStop(l, o.selfReason(reason.CleanStop))
}

// mergeResources is the resources of both lists; where they share an id, as the first has it.
func mergeResources(a, b []state.ResourceConfig) []state.ResourceConfig {
	out := slices.Clone(a)
	for _, r := range b {
		if !slices.ContainsFunc(a, func(x state.ResourceConfig) bool { return x.ID == r.ID }) {
			out = append(out, r)
		}
	}
	return out
}
