package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/resources"
)

// maxStarts limits the number of concurrent starts on one node. Each start competes for processor time, log
// entries and disk writes with the renewals of the lease on which all groups depend. The actual limit therefore
// decreases as renewals take longer. See concurrencyLimit.
const maxStarts = 32

// maxFreshRenewals limits the number of unanswered renewals up to which a new grant triggers an extra one.
// Without it, each of hundreds of grants would send its own renewal, and the first ones would be forgotten
// before their answers arrived.
const maxFreshRenewals = 4

// Urgent reports whether a lease, a power command or the failure detector is waiting for the message. Urgent messages should be sent
// before all others.
func (m Message) Urgent() bool {
	return m.Renew != nil || m.Renewed != nil || m.Ask != nil || m.Stand != nil || m.Poll != nil
}

// pacing holds the state that limits concurrent starts and health checks according to the cluster's load.
type pacing struct {
	// renewalLatency is the time from sending the newest granted renewal to receiving its grant.
	renewalLatency time.Duration
	// startsLeft is what may still start in this step, or nil if that has not been computed yet.
	startsLeft *workBudget
	// started counts the addresses that have recently been started.
	started throughput
	// monitorsLeft is how many more groups may begin health checks in this step, or -1 if that has not been
	// computed yet.
	monitorsLeft int
	// straysLeft is the same for the stops of strays.
	straysLeft int
}

// handleRenewed processes a lease grant, measures the renewal latency and feeds the watchdog.
func (o *owner) handleRenewed(r Renewed) {
	if r.Inc != o.inc {
		return
	}
	was, _ := o.lease.LeaseStart()
	o.lease.RecordGrant(r.K, r.Index)
	if at, ok := o.lease.LeaseStart(); ok && at != was {
		o.pacing.renewalLatency = o.now - at
		if w := &o.servingCache.awaited; w.index == 0 {
			w.sent, w.index = at, r.Index
		}
	}
	o.watchdog.feed()
}

// admitStart reports whether one more group may start now, and if so, counts it. A single start is always
// admitted while nothing else is running, so that pacing never delays a failover. No start is admitted while
// other groups are running and half of the usable lease has passed, because a timely renewal would have
// prevented that.
func (o *owner) admitStart(l *localGroup) bool {
	if o.pacing.startsLeft == nil {
		o.pacing.startsLeft = new(o.startBudget())
	}
	return o.pacing.startsLeft.admit(l.held)
}

// startBudget returns what may start in this step.
func (o *owner) startBudget() workBudget {
	free := newWorkBudget(o.now, o.timing.Renew, max(o.pacing.renewalLatency, o.lease.OldestUnansweredAge(o.now)), &o.pacing.started)
	limit, waiting, anyRunning := free.groups, 0, false
	for _, l := range o.sortedGroups() {
		if !l.state.holdsGrant() || l.isStopped() {
			waiting++
			continue
		}
		anyRunning = true
		if o.isStarting(l, limit == maxStarts) && !o.elapsedOrWake(l.startedAt, o.timing.Renew) {
			free.charge(l.held) // Only recent operations count. A longer one is waiting for its own resource.
		}
	}
	at, _ := o.lease.LeaseStart()
	if anyRunning && o.now-at > (o.timing.Lease-o.timing.StopBudget)/2 {
		return workBudget{}
	}
	if free.groups < min(waiting, (limit+1)/2) {
		free.groups = 0 // Wait until a batch can start, because every batch rewrites the record.
	}
	return free
}

// measureStart counts the start of an address toward the node's throughput.
func (o *owner) measureStart(l *localGroup, r resources.Result) {
	if r.Op == resources.OpStart && r.Err == "" && countPlainAddresses(l.held) > 0 {
		o.pacing.started.add(l.startedAt, o.now, o.timing.Renew, 1)
	}
}

// isMonitorDue reports whether health checks are the only thing that is due for the group.
func (l *localGroup) isMonitorDue(now time.Duration) bool {
	return l.steady && l.runner.Phase() == resources.PhaseRunning && l.runnerDue >= 0 && now >= l.runnerDue
}

// admitMonitor reports whether the health checks of one more group may begin now, and if so, counts them.
// Groups that were started together become due together, and checking all of them at once would keep the lease
// from being renewed.
func (o *owner) admitMonitor(l *localGroup) bool {
	if o.pacing.monitorsLeft < 0 {
		busy := 0
		for _, x := range o.byName {
			if x.monitoredAt != 0 && x.runner.IsMonitoring() && !o.elapsedOrWake(x.monitoredAt, o.timing.Renew) {
				busy++ // Only recent operations count. A longer one is waiting for its own resource.
			}
		}
		o.pacing.monitorsLeft = max(0, concurrencyLimit(o.timing.Renew, max(o.pacing.renewalLatency, o.lease.OldestUnansweredAge(o.now)))-busy)
	}
	if o.pacing.monitorsLeft == 0 {
		return false // The end of a running check triggers another step.
	}
	o.pacing.monitorsLeft--
	l.monitoredAt = o.now
	return true
}

// admitStray reports whether the stop of one more stray may begin now, and if so, counts it. On a slow machine, hundreds of stops that
// began together would all time out repeatedly. A stop that has failed does not hold up the others.
func (o *owner) admitStray() bool {
	if o.pacing.straysLeft < 0 {
		o.pacing.straysLeft = maxStarts
		for _, l := range o.byName {
			if l.state == localStray && l.runner.Phase() == resources.PhaseStopping && l.stopFailure == "" {
				o.pacing.straysLeft--
			}
		}
	}
	if o.pacing.straysLeft <= 0 {
		return false
	}
	o.pacing.straysLeft--
	return true
}

// concurrencyLimit returns how many operations may be in progress at the given renewal latency. The result is
// maxStarts up to a sixteenth of the renewal interval, and falls to 1 for a latency longer than the interval.
func concurrencyLimit(renew, latency time.Duration) int {
	return int(min(maxStarts, max(1, 2*renew/max(latency, time.Millisecond))))
}

// prepareGrantedGroup lets the resources of a newly granted group perform the part of their start that claims
// nothing, while the owner waits for its lease. It does nothing if many groups are waiting, because the results
// would be outdated by the time the group starts.
func (o *owner) prepareGrantedGroup(g *state.Group) {
	free := workBudget{maxStarts, maxAddressesInProgress}
	for _, l := range o.sortedGroups() {
		if l.startedAt == 0 && l.state != localStray && !l.leftover && l.name != g.Name {
			free.charge(l.held)
		}
	}
	if !free.admit(g.Held) {
		return
	}
	for _, r := range g.Held {
		o.emit(Prepare{Resource: r})
	}
}

// isStarting reports whether the group counts as a start in progress. Unless the cluster is fast, a group
// counts until the log records that it is running, because renewals have to wait behind those entries.
func (o *owner) isStarting(l *localGroup, fastCluster bool) bool {
	switch l.runner.Phase() {
	case resources.PhaseStarting:
		return l.runner.Busy() // An idle runner is only checking that the resources stay up.
	case resources.PhaseRunning:
		g := o.st.Group(l.name)
		return !fastCluster && g != nil && g.Epoch == l.epoch && g.Phase == state.PhaseGranted
	}
	return false
}

// prepareFailover performs the part of a start that claims nothing while a fence is still in progress. Only the
// node that is most likely to be granted the groups does so, because two nodes that probed for the same address
// at once would each mistake the other for its holder. To find that node, it makes the plan that a leader would
// make with this node's facts. A wrong guess is harmless.
func (o *owner) prepareFailover(cmd state.Command, decide func() plan.Plan) {
	fence := uint64(0)
	switch cmd := cmd.(type) {
	case state.FenceIntent: // Begin at the intent, because a fast power-off finishes sooner than an address probe.
		fence = o.st.Index
	case state.FenceBegin:
		if cmd.Op == fencing.OpOff && cmd.N > 1 {
			fence = cmd.Fence
		}
	case state.FenceEnd:
		if cmd.Report.Outcome == fencing.OutcomeOff {
			fence = cmd.Fence
		}
	}
	f := o.st.Fence(fence)
	if f == nil || !f.IsOpen() || o.stage != lifeUp || len(o.st.OwnedGroups(f.Target.Node, f.Target.Boot)) == 0 {
		return
	}
	for _, x := range decide().Groups {
		g := o.st.Group(x.Name)
		if g.Epoch == 0 || !g.Owner.SameBoot(f.Target) || x.FailoverTarget() != o.opt.Self {
			continue
		}
		for _, r := range g.Held {
			o.emit(Prepare{Resource: r})
		}
	}
}
