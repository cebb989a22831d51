package core

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// owner runs the groups that the log assigns to this node, as long as it holds a lease, and stops all others.
type owner struct {
	*shared
	reports  *reportQueue
	watchdog *watchdog
	deadline *addressDeadline
	services *serviceDeadlines
	lease    lease.Owner
	// renewedWith is the leader and term for which the newest renewal was sent.
	renewedWith Leadership
	groupSet
	allDirty       bool // the current step must visit every group
	pacing         pacing
	recordPos      int // 1-based position of this step's Record among its actions, or 0
	disks          diskClaims
	lastScan       grantScan
	servingCache   servingCache
	timedOutStarts map[ids.Group]int // number of consecutive starts of each group that timed out on this node
	// declined holds, for each group, the latest grant that this node has given back without adopting it. That is final (rule 3).
	declined map[ids.Group]ids.Epoch
	// stoppedUnannounced holds the ownerships whose stop was complete before this process had applied its own announcement.
	stoppedUnannounced map[ids.Group]ids.Epoch
	// streakLeader is the leader and term at the previous step of the current streak of renewals.
	streakLeader Leadership
	// lastRecord holds the entries of the newest Record that was not optional. inconclusiveChanged is set if the current step has
	// changed a group's inconclusive health checks.
	lastRecord          []RunEntry
	inconclusiveChanged bool
}

// grantScan identifies the state and the incarnation for which the owner last looked for new grants.
type grantScan struct {
	index uint64
	inc   ids.Incarnation
}

func newOwner(s *shared, r *reportQueue) *owner {
	o := &owner{shared: s, reports: r, groupSet: groupSet{byName: map[ids.Group]*localGroup{}}, timedOutStarts: map[ids.Group]int{}}
	o.declined, o.stoppedUnannounced, o.lastRecord = map[ids.Group]ids.Epoch{}, map[ids.Group]ids.Epoch{}, s.opt.Record
	o.watchdog, o.disks = newWatchdog(s, o), diskClaims{shared: s, reports: r, activeGroup: o.activeGroup, groupInLog: o.groupInLog, record: o.reserveRecordAction}
	o.disks.history.releasedAt = map[groupClaim]uint64{}
	for _, e := range s.opt.Record {
		l := newLocalGroup(e, s.now, true)
		l.grace, l.diskKeys = e.Grace, recordedDiskKeys(e)
		l.keep = keepState{allowed: e.Keep, recorded: e.Keep, unmanaged: e.Unmanaged, disks: e.Disks, added: e.Added}
		o.put(l)
	}
	o.deadline = newAddressDeadline(o, r)
	o.services = newServiceDeadlines(s, o.deadline, r, o.sortedGroups())
	return o
}

func (o *owner) applyTiming() {
	t := o.timing
	if o.deadline.inEffect() > 0 {
		t.Renew = t.DeadlineRenewInterval()
	}
	o.lease.SetConfig(lease.Config{Renew: t.Renew, Retry: t.Retry, Lease: t.Lease, Budget: t.StopBudget})
}

// beginStep resets the owner's per-step state. A step that begins late shows that the node is slow, however
// fast its newest renewal was, so the delay counts as renewal latency.
func (o *owner) beginStep(late time.Duration) {
	o.recordPos, o.pacing.startsLeft, o.pacing.monitorsLeft, o.pacing.straysLeft = 0, nil, -1, -1
	o.inconclusiveChanged = false
	o.pacing.renewalLatency = max(o.pacing.renewalLatency, late)
}

// step renews the lease and brings the groups on this node in line with the log.
func (o *owner) step() {
	o.syncWithLog()
	o.reportFormerGroupsStopped()
	o.watchdog.step()
	o.renewLease()
	o.trackAppliedLease()
	o.deadline.step(o.servingCache.leaseStart, o.servingCache.hasLease)
	o.services.step(o.servingCache.leaseStart, o.servingCache.hasLease)
	o.extendExpiringResources()
	o.wakeAt(o.lease.Deadlines()...)
	o.stopBeforeLeaseEnds()
	o.releaseGroupsIfWatchdogMissing()
	if o.resetIfStopOverdue() {
		return
	}
	for _, l := range o.sortedGroups() {
		if !o.needsVisit(l) {
			o.wakeAt(l.runnerDue)
			continue
		}
		o.stopIfDrained(l)
		o.noteInconclusiveChecks(l)
		throttled := l.isMonitorDue(o.now) && !o.admitMonitor(l)
		if throttled && !o.hasPendingRestartOrChange(l) {
			o.updateServing(l)
			continue
		}
		before := l.progress()
		if !throttled {
			o.emitRuns(l, l.runner.Tick(o.now))
		}
		o.stepGroup(l)
		if o.resetting {
			return
		}
		o.updateServing(l)
		o.noteInconclusiveChecks(l) // The tick may have ended a health check that is overdue.
		advanced := l.progress() != before
		if advanced {
			o.wakeNow()
		}
		if !throttled {
			o.scheduleVisit(l, advanced)
		}
	}
	o.allDirty = false
	o.disks.step()
}

// mustStop reports whether the log requires the group's owner to stop it. That includes a group whose stop has
// failed, because the failed attempt may have been made by an earlier process. It does not include a group
// whose failed health check is handled by fencing the owner.
func mustStop(g *state.Group) bool {
	return g.Phase == state.PhaseRevoked || g.Phase == state.PhaseStopFailed && g.Why.Code == reason.StopFailed
}

// syncWithLog adopts new grants, and begins to stop the groups that are revoked or no longer belong to this
// boot. It removes such a group once it is stopped.
func (o *owner) syncWithLog() {
	o.adoptNewGrants()
	for _, l := range o.sortedGroups() {
		if !o.needsVisit(l) {
			continue
		}
		name, g := l.name, o.st.Group(l.name)
		mine := g != nil && g.Epoch == l.epoch && g.Epoch != 0 && g.Owner.SameBoot(o.inc)
		switch {
		case l.state == localStray:
		case mine && mustStop(g) && g.Owner == o.inc && l.state == localActive:
			o.beginOrderedStop(l, g.Why)
		case mine, l.keep.inEffect && o.inc.Gen == 0: // Without quorum, a new process has only its record.
		case l.isStopped():
			o.removeGroup(name)
			if l.recorded {
				o.reserveRecordAction()
			}
		case o.stage >= lifeUp && l.state == localActive:
			o.beginStop(l, o.selfReason(reason.RefusedNotOwner, "group", string(name), "epoch", fmt.Sprint(l.epoch)))
		}
	}
}

// adoptNewGrants creates a localGroup for every grant to this exact incarnation that has none yet. It scans the
// state only if there may be such a grant: after a new entry, or after the localGroup of an earlier epoch has
// been removed or has failed to stop.
func (o *owner) adoptNewGrants() {
	at := grantScan{o.st.Index, o.inc}
	if o.lastScan == at && !o.allDirty {
		return
	}
	o.lastScan = at
	var unfinished *state.UnfinishedStops
	for i := range o.st.Groups {
		g := &o.st.Groups[i]
		if g.Epoch == 0 || o.inc.Gen == 0 || g.Owner.Gen != o.inc.Gen || g.Owner != o.inc || o.declined[g.Name] >= g.Epoch {
			continue
		}
		l := o.byName[g.Name]
		if l != nil && l.epoch == g.Epoch {
			continue
		}
		if unfinished == nil {
			unfinished = o.unfinishedStops()
		}
		if blocker := unfinished.Blocking(g.Name, g.Held); blocker != nil {
			o.declineIfStopFailed(g, o.byName[blocker.Group])
		} else if l == nil || l.isStopped() {
			o.adoptGrant(g)
		}
	}
}

func (o *owner) adoptGrant(g *state.Group) {
	e := runEntryFor(g)
	e.Dropped = nil // These belong to a configuration under which this node started nothing.
	l := newLocalGroup(e, o.now, false)
	l.heldAt, l.wasFoundStopped = g.HeldAt, g.Phase == state.PhaseStarted
	o.put(l)
	o.prepareGrantedGroup(g)
	o.disks.requestDiskIdentities(l)
	l.syncAddedResources(g)
}

// removeGroup removes a group that has completely stopped. It requests another step, because the code that
// depends on the removal runs earlier in a step.
func (o *owner) removeGroup(g ids.Group) {
	o.drop(g)
	o.lastScan = grantScan{}
	o.wakeNow()
}

// runEntryFor returns a RunEntry with the resources that the group's owner may be running according to the log.
func runEntryFor(g *state.Group) RunEntry {
	return RunEntry{
		Group:    g.Name,
		Epoch:    g.Epoch,
		Held:     g.Held,
		Dropped:  g.Dropped,
		Parallel: g.HeldParallel,
		Start:    g.HeldStart,
		Stop:     g.HeldStop,
	}
}

// renewLease sends a renewal if one is due. It ends the streak of renewals when this node holds no grant.
func (o *owner) renewLease() {
	var newest time.Duration
	need := false
	for _, l := range o.sortedGroups() {
		if l.state.holdsGrant() {
			need = true
			newest = max(newest, o.watchdog.minRenewalTimeForStart(l.grantedAt), l.keep.failedAt)
		}
	}
	if !need || o.inc.Gen == 0 || (o.wantsWatchdog() && !o.watchdog.isArmed() && !o.mayBeRunning()) {
		o.lease.EndStreak() // The first renewal of a streak must be sent after the watchdog is armed (rule 7).
		return
	}
	current := Leadership{o.leader, o.term}
	if o.lease.IsStreakStale(o.now) && o.mayBeginNewStreak(current) {
		o.lease.EndStreak()
	}
	o.streakLeader = current
	due := o.lease.IsRenewalDue(o.now) || o.inHeartbeatStep && o.lease.IsRenewalDueWithin(o.now, o.timing.Interval/2)
	due = due || o.deadline.inEffect() > 0 && o.renewedWith != current
	if o.leader == "" || !(due || (o.lease.NeedsRenewalSince(newest) && o.lease.NumUnanswered() < maxFreshRenewals)) {
		return
	}
	o.renewedWith = current
	activities := o.activities()
	o.emit(Send{o.leader, Message{Renew: &Renew{
		Inc:      o.inc,
		Renewal:  o.lease.BeginRenewal(o.now),
		Applied:  o.st.Index,
		Advances: o.stopProgress(),
		Working:  o.workingGroups(),
		Doings:   activities,
	}}})
	o.announceUnansweredChecks(activities)
}

// mayBeginNewStreak reports whether a stale streak may end. The leader ignores such a streak, so that an owner which receives
// no lease grants becomes lost (rule 20). That is pointless if the node runs nothing as an owner. It is also wrong if the node has
// just learned of a leader, which shows that the lack of a leader was the cause.
func (o *owner) mayBeginNewStreak(current Leadership) bool {
	return !o.mayBeRunningAsOwner() || o.leader != "" && current != o.streakLeader
}

// lastGrantedRenewal returns when the newest granted renewal was sent, and false if none has been granted.
func (o *owner) lastGrantedRenewal() (time.Duration, bool) { return o.lease.LeaseStart() }

// stepGroup takes the next action for one group, based on its state and the phase of its runner.
func (o *owner) stepGroup(l *localGroup) {
	phase := l.runner.Phase()
	g := o.st.Group(l.name)
	if o.inc.Gen != 0 && g != nil && g.Owner == o.inc && g.Epoch == l.epoch {
		o.syncKeepSetting(l, g)
	}
	o.observeUnmanagedGroup(l)
	switch {
	case l.state == localStray:
		o.stepStray(l, phase)
	case l.state.hasReturnedGrant():
	case l.state == localStopping:
		o.stepStop(l, phase)
	case o.stopIfHalfChanged(l):
	case o.tendKeptGroup(l, phase):
	case g == nil || g.Owner != o.inc || g.Epoch != l.epoch:
	case o.applyConfigChange(l, g, phase):
	case phase == resources.PhaseStopped && o.st.IsUnmanaged(g):
		o.adoptExpiringAddresses(l, g)
	case phase == resources.PhaseStopped:
		if o.stage == lifeUp && o.leaseAllowsStart(l) && o.areDisksAvailable(l, g) && o.admitStart(l) {
			o.startGroup(l)
		}
	case phase == resources.PhaseStartFailed && o.awaitsProofOfQuorum(l):
	case phase == resources.PhaseStartFailed: // Everything that may have been running is verified to be stopped.
		l.leftover, l.state = false, localStartFailed
		if l.runner.StartTimedOut() && !l.hasStartedWithoutExtension() {
			o.timedOutStarts[l.name] = min(o.timedOutStarts[l.name]+1, maxStartExtensions)
		}
		f := state.StartFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.runner.Failure(), Resource: l.runner.FailedResource(), At: l.heldAt}
		o.reports.enqueue("group/"+string(l.name), f)
	case phase == resources.PhaseStopFailed:
		l.state, l.stopBeganAt = localStopping, o.now
		l.stopReason = o.selfReason(reason.StopFailed, "group", string(l.name), "why", l.runner.Failure())
		o.stepStop(l, phase)
	case phase == resources.PhaseRunning:
		l.leftover, l.wasFoundStopped = false, false
		delete(o.timedOutStarts, l.name)
		if g.Phase == state.PhaseGranted {
			o.reports.enqueue("started/"+string(l.name), state.Started{Group: l.name, Inc: o.inc, Epoch: l.epoch})
		} else if l.hasRestarted(g) && !l.mayBeFailing(g) {
			o.reports.enqueue("started/"+string(l.name),
				state.Started{Group: l.name, Inc: o.inc, Epoch: l.epoch, Restart: g.RestartAt})
		}
		o.services.reportCoverage(l, g)
		o.restartIfOrdered(l, g)
		o.stepAddedResources(l, g)
	}
	o.withdrawRecordedKeep(l)
	o.reportRemovedResourcesStopped(l, g)
	o.reportFailures(l, g)
}

// leaseAllowsStart reports whether the lease and the watchdog allow a resource of the group to be started. The
// lease must be valid (rule 6), and its renewal must have been sent after the grant was applied and after the
// watchdog was armed (rule 7).
func (o *owner) leaseAllowsStart(l *localGroup) bool {
	return o.watchdog.allowsStart(l.leftover) && o.lease.MayStart(o.now, o.watchdog.minRenewalTimeForStart(l.grantedAt), o.st.Index)
}

// maxStartExtensions limits how many times the start timeout of a group is quadrupled. After a start has timed
// out, the next start on the same node gets four times as long, because a database that needs a long recovery
// would otherwise be interrupted forever. The first start gets only the configured time, so that a group that
// hangs is soon tried on another node.
const maxStartExtensions = 2

// startGroup records that the group may be running (rule 5), and starts it.
func (o *owner) startGroup(l *localGroup) {
	g := o.st.Group(l.name)
	l.lastRestart, l.startedAt = g.RestartAt, o.now // A start also satisfies any pending order to restart.
	l.syncAddedResources(g)
	l.runner.SetStartTimeoutFactor(1 << (2 * o.timedOutStarts[l.name]))
	reqs := l.runner.Start(o.now, l.epoch, l.leftover)
	o.reserveRecordAction()
	o.emitRuns(l, reqs)
}

// reserveRecordAction reserves a place for a Record among this step's actions, which fillRecordAction completes at the end
// of the step. All later actions wait for that Record, so one is enough for everything that the step starts.
func (o *owner) reserveRecordAction() {
	if o.recordPos == 0 {
		o.emit(Record{})
		o.recordPos = len(o.actions)
	}
}

// fillRecordAction completes the Record that reserveRecordAction has reserved, if any. It lists every group that holds a
// grant and is not verified to be stopped.
func (o *owner) fillRecordAction() {
	if o.recordPos == 0 {
		o.recordInconclusiveChecks()
		return
	}
	var out []RunEntry
	for _, l := range o.sortedGroups() {
		l.keep.recorded = l.mayBeKept()
		if l.recorded = l.state.holdsGrant() && !l.isStopped(); l.recorded {
			grace := o.timing.Lease - o.timing.StopBudget
			if l.grace > 0 && o.st.Revision == 0 {
				grace = l.grace
			}
			out = append(out, RunEntry{
				Group:     l.name,
				Epoch:     l.epoch,
				Held:      l.held,
				Dropped:   l.dropped,
				Parallel:  l.parallel,
				Start:     l.startTimeout,
				Stop:      l.stopTimeout,
				Grace:     grace,
				Armed:     o.watchdog.armedTimeout(),
				DiskKeys:  l.diskKeysToRecord(),
				Keep:      l.keep.recorded,
				Unmanaged: l.keep.unmanaged,
				Disks:     l.keep.disks,
				Added:     l.keep.added,

				Inconclusive: l.inconclusive,
			})
		}
	}
	o.actions[o.recordPos-1], o.lastRecord = Record{Entries: out}, out
}

// emitRuns converts the requests of a group's runner to Run actions.
func (o *owner) emitRuns(l *localGroup, reqs []resources.Request) {
	for _, r := range reqs {
		if conf, ok := l.resourceFor(r); ok {
			if l.serial == 0 {
				l.serial = o.nextID()
			}
			r.Right = l.right
			r.Handover = r.Op == resources.OpStop && o.isHandover(l, conf)
			if r.Handover {
				l.pausing = conf.ID
			}
			if r.Op == resources.OpStart {
				l.plannedInterruption = false // If the start fails, the stop that follows is not planned.
			}
			o.deadline.beforeRun(l, &conf, &r)
			o.services.beforeRun(l, &conf, &r)
			o.emit(Run{Serial: l.serial, Resource: conf, Request: r})
		}
	}
}

// handleRunDone passes the result of an operation to the group's runner. It ignores a result that belongs to an
// earlier runner.
func (o *owner) handleRunDone(e RunDone) {
	o.disks.dropRequests(e)
	if l := o.byName[e.Result.Group]; l != nil && l.serial == e.Serial {
		l.markChanged()
		if l.state.hasBegunStop() && l.firstStoppedAt == 0 && e.Result.Op == resources.OpStop && e.Result.Err == "" {
			l.firstStoppedAt = o.now
		}
		o.deadline.afterRun(l, &e.Result)
		o.services.afterRun(l, &e.Result)
		o.measureStart(l, e.Result)
		o.emitRuns(l, l.runner.HandleResult(o.now, e.Result))
	}
}

// expediteHealthChecks makes the health checks of all running groups due within Timing.Dead. It is called when
// a NIC loses its carrier. Without it, a failure would go unnoticed for several seconds, until the next regular
// check. With an immediate check, every brief flap of a link would move the groups.
func (o *owner) expediteHealthChecks() {
	for _, l := range o.sortedGroups() {
		l.runner.ScheduleMonitorsWithin(o.now, o.timing.Dead)
		l.markChanged()
	}
}

// checkHealthNow runs the health checks of a group without waiting for their interval, if the group runs here.
func (o *owner) checkHealthNow(name ids.Group) {
	if l := o.byName[name]; l != nil {
		l.runner.VerifyHealth(o.now)
		l.markChanged()
	}
}

// leaseView returns this node's lease for the status, or nil if it has none.
func (o *owner) leaseView() *LeaseView {
	end, ok := o.lease.LeaseEnd()
	if !ok {
		return nil
	}
	sent := end - o.timing.Lease
	return &LeaseView{Age: o.now - sent, Left: end - o.now, Sent: sent}
}

// groupViews returns the groups on this node for the status.
func (o *owner) groupViews() (out []LocalGroup) {
	for _, l := range o.sortedGroups() {
		out = append(out, LocalGroup{Name: l.name, Phase: l.runner.Phase(), MayRun: l.state.holdsGrant() && !l.isStopped(),
			Expired: o.silencedFor(l) > 0, Resources: l.runner.Resources(),
			Kept: l.mayBeKept(), Failure: l.runner.Failure()})
	}
	return out
}

// activeGroup returns the named group if it has the given serial, is active, and is still granted to this
// incarnation. Otherwise it returns nil.
func (o *owner) activeGroup(name ids.Group, serial uint64) *localGroup {
	l := o.byName[name]
	if l == nil || l.serial != serial || l.state != localActive {
		return nil
	}
	if g := o.groupInLog(l); g == nil || g.Epoch != l.epoch || l.epoch == 0 || g.Owner != o.inc {
		return nil
	}
	return l
}

// needsDiskClaim reports whether a disk claim is still needed, because its group is active on this node under the
// same epoch.
func (o *owner) needsDiskClaim(cmd state.ClaimDisk) bool {
	l := o.byName[cmd.Group]
	return l != nil && l.epoch == cmd.Epoch && l.state == localActive
}

// areDisksAvailable reports whether the group can start without waiting for a disk that another group is using.
// The start is not begun before then, because it would time out during a long stop elsewhere, and that failure
// would count against this node. A group that an earlier process may have left running is adopted regardless.
func (o *owner) areDisksAvailable(l *localGroup, g *state.Group) bool {
	why := o.st.DiskWaitReason(g)
	return l.leftover || why.IsZero()
}
