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

// owner runs what this node owns, under its lease, and nothing else.
type owner struct {
	*shared
	reports  *reportQueue
	watchdog *watchdog
	lease    lease.Owner
	groupSet
	dirty          dirtyGroups
	pacing         pacing
	recordPos      int // the place of this step's Record among its actions, 0 for none
	disks          diskClaims
	lastScan       grantScan
	timedOutStarts map[ids.Group]int // how many starts of a group ran into their time here, one after the other
}

// grantScan is up to where a node has looked for its grants, and as whom.
type grantScan struct {
	index uint64
	inc   ids.Incarnation
}

func newOwner(s *shared, r *reportQueue) *owner {
	o := &owner{shared: s, reports: r, groupSet: groupSet{byName: map[ids.Group]*localGroup{}}, timedOutStarts: map[ids.Group]int{}}
	o.watchdog, o.disks = newWatchdog(s, o), diskClaims{shared: s, reports: r, activeGroup: o.activeGroup}
	for _, e := range s.opt.Record {
		l := newLocalGroup(e, s.now, true)
		l.grace = e.Grace
		o.put(l)
	}
	return o
}

func (o *owner) applyTiming() {
	t := o.timing
	o.lease.SetConfig(lease.Config{Renew: t.Renew, Retry: t.Retry, Lease: t.Lease, Budget: t.StopBudget})
}

// beginStep begins a step of the node. One that comes late has a node that is slow, whatever its newest renewal took.
func (o *owner) beginStep(late time.Duration) {
	o.recordPos, o.pacing.startsLeft, o.pacing.monitorsLeft = 0, -1, -1
	o.pacing.renewalLatency = max(o.pacing.renewalLatency, late)
}

// step brings what runs here to what the log says of it.
func (o *owner) step() {
	o.syncWithLog()
	o.watchdog.step()
	o.renewLease()
	o.extendAddresses()
	o.wakeAt(o.lease.Moments()...)
	o.stopBeforeLeaseEnds()
	o.releaseWithoutWatchdog()
	if o.resetIfStopOverdue() {
		return
	}
	for _, l := range o.sortedGroups() {
		if !o.needsVisit(l) {
			o.wakeAt(l.runnerDue)
			continue
		}
		throttled := l.isMonitorDue(o.now) && !o.admitMonitor(l)
		if throttled && !o.hasPendingOrder(l) {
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
		if l.progress() != before {
			o.wakeNow()
		}
		if !throttled {
			o.scheduleVisit(l)
		}
	}
	o.dirty = dirtyGroups{}
	o.disks.step()
}

// mustStop reports whether the owner of a group has to stop it: after a failed stop, too, for an earlier process may have
// tried. Where a failed monitor costs the owner its power nobody stops anything.
func mustStop(g *state.Group) bool {
	return g.Phase == state.PhaseRevoked || g.Phase == state.PhaseStopFailed && g.Why.Code == reason.StopFailed
}

// syncWithLog makes a local group of every grant of this very incarnation, and finds the local groups
// that are no longer its own.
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
			o.beginStop(l, g.Why)
		case mine:
		case l.isStopped():
			o.removeGroup(name)
			if l.recorded {
				o.requestRecord()
			}
		case o.stage >= lifeUp && l.state == localActive:
			o.beginStop(l, o.selfReason(reason.RefusedNotOwner, "group", string(name), "epoch", fmt.Sprint(l.epoch)))
		}
	}
}

// adoptNewGrants makes a local group of every grant, where there may be a new one: after an entry, and once what was in its
// place is gone.
func (o *owner) adoptNewGrants() {
	at := grantScan{o.st.Index, o.inc}
	if o.lastScan == at && !o.dirty.all {
		return
	}
	o.lastScan = at
	for i := range o.st.Groups {
		g := &o.st.Groups[i]
		if g.Epoch == 0 || o.inc.Gen == 0 || g.Owner.Gen != o.inc.Gen || g.Owner != o.inc {
			continue
		}
		l := o.byName[g.Name]
		if l == nil || (l.epoch != g.Epoch && l.isStopped()) {
			e := runEntryFor(g)
			e.Dropped = nil // of a configuration in which nothing was started here
			o.put(newLocalGroup(e, o.now, false))
			o.byName[g.Name].heldAt = g.HeldAt
			o.prepareGranted(g)
			o.disks.identify(o.byName[g.Name])
			o.byName[g.Name].syncAdded(g)
		}
	}
}

// removeGroup drops a group of which nothing is left here. Whoever goes by that comes earlier in a step.
func (o *owner) removeGroup(g ids.Group) {
	o.drop(g)
	o.lastScan = grantScan{}
	o.wakeNow()
}

// runEntryFor is what the owner of a group may have running.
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

// renewLease keeps the lease while anything is owned or runs, and rests otherwise.
func (o *owner) renewLease() {
	var newest time.Duration
	need := false
	for _, l := range o.byName {
		if l.state.holdsGrant() {
			need = true
			newest = max(newest, o.watchdog.earliestRenewal(l.grantedAt))
		}
	}
	if !need || o.inc.Gen == 0 || (o.wantsWatchdog() && !o.watchdog.isArmed() && !o.mayBeRunning()) {
		o.lease.Rest() // the first renewal of a streak is sent once the watchdog is armed (rule 7)
		return
	}
	if o.lease.Stale(o.now) && !o.mayBeRunning() {
		o.lease.Rest()
	}
	due := o.lease.Due(o.now) || o.inHeartbeatStep && o.lease.Soon(o.now, o.timing.Interval/2)
	if o.leader == "" || !(due || (o.lease.NeedsFresh(newest) && o.lease.Open() < maxFreshRenewals)) {
		return
	}
	o.emit(Send{o.leader, Message{Renew: &Renew{
		Inc:      o.inc,
		Renewal:  o.lease.Send(o.now),
		Applied:  o.st.Index,
		Advances: o.stopProgress(),
		Doings:   o.activities(),
	}}})
}

// lastGrantedRenewal is when the newest granted renewal was sent.
func (o *owner) lastGrantedRenewal() (time.Duration, bool) { return o.lease.Sent() }

// stepGroup takes one group one step on.
func (o *owner) stepGroup(l *localGroup) {
	phase := l.runner.Phase()
	g := o.st.Group(l.name)
	switch {
	case l.state == localStray:
		if phase == resources.PhaseStopped {
			o.removeGroup(l.name)
		} else if phase == resources.PhaseStopFailed {
			o.emitRuns(l, l.runner.Stop(o.now))
		}
	case l.state.isFinal():
	case l.state == localStopping:
		o.stepStop(l, phase)
	case o.stopIfHalfChanged(l):
	case g == nil || g.Owner != o.inc || g.Epoch != l.epoch:
	case o.applyConfigChange(l, g, phase):
	case phase == resources.PhaseStopped:
		if o.stage == lifeUp && !o.st.IsUnmanaged(g) && o.leaseAllowsStart(l) && o.areDisksAvailable(l, g) && o.admitStart() {
			o.startGroup(l)
		}
	case phase == resources.PhaseStartFailed: // everything that may have been running is stopped, verified
		l.leftover, l.state = false, localStartFailed
		if l.runner.StartTimedOut() {
			o.timedOutStarts[l.name] = min(o.timedOutStarts[l.name]+1, maxStartExtensions)
		}
		f := state.StartFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.runner.Failure()}
		if o.st.FormatEnabled(7) {
			f.Resource, f.At = l.runner.FailedResource(), l.heldAt
		}
		o.reports.enqueue("group/"+string(l.name), f)
	case phase == resources.PhaseStopFailed:
		l.state, l.stopBeganAt = localStopping, o.now
		l.stopReason = o.selfReason(reason.StopFailed, "group", string(l.name), "why", l.runner.Failure())
		o.stepStop(l, phase)
	case phase == resources.PhaseRunning:
		l.leftover = false
		delete(o.timedOutStarts, l.name)
		if _, hasProblem := l.runner.Problem(o.now); g.Phase == state.PhaseGranted {
			o.reports.enqueue("started/"+string(l.name), state.Started{Group: l.name, Inc: o.inc, Epoch: l.epoch})
		} else if !hasProblem && g.RestartAt != 0 && g.RestartAt == l.lastRestart && o.st.FormatEnabled(8) {
			o.reports.enqueue("started/"+string(l.name),
				state.Started{Group: l.name, Inc: o.inc, Epoch: l.epoch, Restart: g.RestartAt})
		}
		o.restartIfOrdered(l, g)
		o.stepAdded(l, g)
	}
	o.reportSettled(l, g)
	o.reportFailures(l, g)
}

// leaseAllowsStart reports whether something of a group may be started, as far as the watchdog (rule 7) and the lease go: its
// renewal was sent after the grant, and after the watchdog was armed (rule 6).
func (o *owner) leaseAllowsStart(l *localGroup) bool {
	return o.watchdog.allowsStart(l.leftover) && o.lease.MayStart(o.now, o.watchdog.earliestRenewal(l.grantedAt), o.st.Index)
}

// maxStartExtensions bounds how often a start that ran into its time gets four times as much at the next try on the same node: a
// database that recovers would else be broken off for ever. The first try has the time that was set, so that one that
// hangs is soon tried elsewhere.
const maxStartExtensions = 2

// startGroup writes down what may run from now on, and starts it.
func (o *owner) startGroup(l *localGroup) {
	g := o.st.Group(l.name)
	l.lastRestart, l.startedAt = g.RestartAt, o.now // a start is one, too
	l.syncAdded(g)
	l.runner.SetStartTimeoutFactor(1 << (2 * o.timedOutStarts[l.name]))
	reqs := l.runner.Start(o.now, l.epoch, l.leftover)
	o.requestRecord()
	o.emitRuns(l, reqs)
}

// requestRecord asks for what may run to be written down: every local group that is not verified at rest. What follows in this
// step waits for it; so one Record is enough for all that the step begins.
func (o *owner) requestRecord() {
	if o.recordPos == 0 {
		o.emit(Record{})
		o.recordPos = len(o.actions)
	}
}

func (o *owner) fillRecord() {
	if o.recordPos == 0 {
		return
	}
	var out []RunEntry
	for _, l := range o.sortedGroups() {
		if l.recorded = l.state.holdsGrant() && !l.isStopped(); l.recorded {
			grace := o.timing.Lease - o.timing.StopBudget
			if l.grace > 0 && o.st.Revision == 0 {
				grace = l.grace
			}
			out = append(out, RunEntry{
				Group:    l.name,
				Epoch:    l.epoch,
				Held:     l.held,
				Dropped:  l.dropped,
				Parallel: l.parallel,
				Start:    l.startTimeout,
				Stop:     l.stopTimeout,
				Grace:    grace,
				Armed:    o.watchdog.armedTimeout(),
			})
		}
	}
	o.actions[o.recordPos-1] = Record{out}
}

// emitRuns turns the runner's requests into actions.
func (o *owner) emitRuns(l *localGroup, reqs []resources.Request) {
	for _, r := range reqs {
		if conf, ok := l.resourceFor(r); ok {
			if l.serial == 0 {
				l.serial = o.nextID()
			}
			r.Right = l.right
			o.emit(Run{Serial: l.serial, Resource: conf, Request: r})
		}
	}
}

func (o *owner) handleRunDone(e RunDone) {
	o.disks.dropRequests(e)
	if l := o.byName[e.Result.Group]; l != nil && l.serial == e.Serial {
		l.steady = false
		if l.state.hasBegunStop() && l.firstStoppedAt == 0 && e.Result.Op == resources.OpStop && e.Result.Err == "" {
			l.firstStoppedAt = o.now
		}
		o.emitRuns(l, l.runner.HandleResult(o.now, e.Result))
	}
}

// scheduleHealthChecks looks at everything that runs here once a cable that was pulled has been out for as long
// as a silent node is waited for. Without it a service would wait for its next monitor, several seconds;
// at once, and every short flap of a link would move it.
func (o *owner) scheduleHealthChecks() {
	for _, l := range o.sortedGroups() {
		l.runner.ScheduleMonitorsWithin(o.now, o.timing.Dead)
		l.steady = false
	}
}

// leaseView is the own lease for status, nil for none.
func (o *owner) leaseView() *LeaseView {
	end, ok := o.lease.Until()
	if !ok {
		return nil
	}
	sent := end - o.timing.Lease
	return &LeaseView{Age: o.now - sent, Left: end - o.now, Sent: sent}
}

// groupViews is what this node runs, for status.
func (o *owner) groupViews() (out []LocalGroup) {
	for _, l := range o.sortedGroups() {
		out = append(out, LocalGroup{l.name, l.runner.Phase(), l.state.holdsGrant() && !l.isStopped(), o.expiredFor(l) > 0,
			l.runner.Resources()})
	}
	return out
}

// activeGroup is a group that is still to run here, nil for one that is not.
func (o *owner) activeGroup(name ids.Group, serial uint64) *localGroup {
	l, g := o.byName[name], o.st.Group(name)
	if l == nil || l.serial != serial || l.state != localActive ||
		g == nil || g.Epoch != l.epoch || l.epoch == 0 || g.Owner != o.inc {
		return nil
	}
	return l
}

// needsClaim reports whether the log is still to be asked for disks: the group runs here.
func (o *owner) needsClaim(cmd state.ClaimDisk) bool {
	l := o.byName[cmd.Group]
	return l != nil && l.epoch == cmd.Epoch && l.state == localActive
}

// areDisksAvailable reports whether a group need not wait for a disk that another one has. It is not begun before that: a
// start that waits for a long stop elsewhere would fail, and count against this node. What may run already is taken
// over all the same.
func (o *owner) areDisksAvailable(l *localGroup, g *state.Group) bool {
	why := o.st.DiskWaitReason(g)
	return l.leftover || why.IsZero()
}
