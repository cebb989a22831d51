package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/resources"
)

// Starts under way at once on one node. Each of them takes processor time, entries and writes from the renewals of the
// lease under which all of them run; so there are the fewer, the longer a renewal takes to be answered.
const maxStarts = 32

// maxFreshRenewals bounds the renewals on their way that were sent only because something new was granted: each grant of
// hundreds would ask for its own, and the answers to the first ones would come when they are forgotten.
const maxFreshRenewals = 4

// Urgent reports whether a lease or a power command waits for the message: it goes before all others.
func (m Message) Urgent() bool {
	return m.Renew != nil || m.Renewed != nil || m.Ask != nil || m.Stand != nil
}

// pacing is what this node knows of how well the cluster carries its starts.
type pacing struct {
	// renewalLatency is the time from the sending of the newest granted renewal to its answer.
	renewalLatency time.Duration
	// startsLeft is how many starts may still be begun in this step; -1 while nobody has asked.
	startsLeft int
	// monitorsLeft is how many groups may still be monitored in this step, likewise.
	monitorsLeft int
}

// handleRenewed takes in a grant, and measures how long the cluster needs for a renewal.
func (o *owner) handleRenewed(r Renewed) {
	if r.Inc != o.inc {
		return
	}
	was, _ := o.lease.Sent()
	o.lease.Granted(r.K, r.Index)
	if at, ok := o.lease.Sent(); ok && at != was {
		o.pacing.renewalLatency = o.now - at
	}
	o.watchdog.feed()
}

// admitStart reports whether one more group may be started now, and counts it. One is always let through that is alone,
// so that a takeover waits for nothing; and none where others run and the lease is half over, which a renewal in time
// would have prevented.
func (o *owner) admitStart() bool {
	if o.pacing.startsLeft < 0 {
		o.pacing.startsLeft = o.startBudget()
	}
	if o.pacing.startsLeft == 0 {
		return false
	}
	o.pacing.startsLeft--
	return true
}

func (o *owner) startBudget() int {
	limit := concurrencyLimit(o.timing.Renew, max(o.pacing.renewalLatency, o.lease.Waiting(o.now)))
	busy, waiting, anyRunning := 0, 0, false
	for _, l := range o.sortedGroups() {
		if !l.state.holdsGrant() || l.isStopped() {
			waiting++
			continue
		}
		anyRunning = true
		if o.isStarting(l, limit == maxStarts) && !o.hasElapsed(l.startedAt, o.timing.Renew) {
			busy++ // one that takes longer is busy with itself
		}
	}
	at, _ := o.lease.Sent()
	if anyRunning && o.now-at > (o.timing.Lease-o.timing.StopBudget)/2 {
		return 0
	}
	if free := limit - busy; free >= min(waiting, (limit+1)/2) {
		return free
	}
	return 0 // a few at a time: each time it is written down what may run
}

// isMonitorDue reports whether monitors are all that is to be begun for a group now.
func (l *localGroup) isMonitorDue(now time.Duration) bool {
	return l.steady && l.runner.Phase() == resources.PhaseRunning && l.runnerDue >= 0 && now >= l.runnerDue
}

// admitMonitor reports whether the monitors of one more group may be begun now, and counts it. Groups that were started in a
// row are due in a row, and what looks at all of them at once would keep the lease from being renewed.
func (o *owner) admitMonitor(l *localGroup) bool {
	if o.pacing.monitorsLeft < 0 {
		busy := 0
		for _, x := range o.byName {
			if x.monitoredAt != 0 && x.runner.IsMonitoring() && !o.hasElapsed(x.monitoredAt, o.timing.Renew) {
				busy++ // one that takes longer is busy with itself
			}
		}
		o.pacing.monitorsLeft = max(0, concurrencyLimit(o.timing.Renew, max(o.pacing.renewalLatency, o.lease.Waiting(o.now)))-busy)
	}
	if o.pacing.monitorsLeft == 0 {
		return false // the end of one of them is news
	}
	o.pacing.monitorsLeft--
	l.monitoredAt = o.now
	return true
}

// concurrencyLimit is how many starts may be under way where a renewal takes so long: all of them up to a sixteenth of the
// time between two renewals, one from twice that time on.
func concurrencyLimit(renew, latency time.Duration) int {
	return int(min(maxStarts, max(1, 2*renew/max(latency, time.Millisecond))))
}

// prepareGranted lets the resources of a group that was just granted do what claims nothing while the lease is asked for.
// Where many groups wait, the answers would be old when their turn comes.
func (o *owner) prepareGranted(g *state.Group) {
	waiting := 0
	for _, l := range o.sortedGroups() {
		if l.startedAt == 0 && l.state != localStray && !l.leftover {
			waiting++
		}
	}
	if waiting > maxStarts {
		return
	}
	for _, r := range g.Held {
		o.emit(Prepare{Resource: r})
	}
}

// isStarting reports whether a group is being started. In a cluster that is not quick one counts until the log knows that
// it runs: the entries that say so are what a renewal waits for.
func (o *owner) isStarting(l *localGroup, fastCluster bool) bool {
	switch l.runner.Phase() {
	case resources.PhaseStarting:
		return l.runner.Busy() // else it is only seen whether it stays
	case resources.PhaseRunning:
		g := o.st.Group(l.name)
		return !fastCluster && g != nil && g.Epoch == l.epoch && g.Phase == state.PhaseGranted
	}
	return false
}

// prepareFailover does the part of a start that claims nothing while the fence is still under way, on the
// one node that will most likely be granted the groups: two that probe for one address at the same
// time would each take the other for its holder. It decides as a leader would that knew what this node does: a wrong
// guess costs nothing.
func (o *owner) prepareFailover(cmd state.Command, decide func() plan.Plan) {
	fence := uint64(0)
	switch cmd := cmd.(type) {
	case state.FenceIntent: // a power command that takes effect at once is done before the network has been asked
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
	if f == nil || !f.Open() || o.stage != lifeUp || len(o.st.OwnedGroups(f.Target.Node, f.Target.Boot)) == 0 {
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
