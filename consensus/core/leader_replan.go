package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// busyReplanInterval is how often the leader decides while something is in progress, because ages grow
	// without any event.
	busyReplanInterval = 25 * time.Millisecond
	// bulkReplanInterval replaces busyReplanInterval during a bulk move (see isBulkMove).
	bulkReplanInterval = 300 * time.Millisecond
	// maxReplanInterval is the longest time for which a plan remains in effect if nothing happens.
	maxReplanInterval = 2 * time.Second
)

// planLifetime returns how long the newest plan remains valid if nothing happens. In a steady cluster, it runs
// the planner on facts that are aged by the proposed lifetime, and accepts that lifetime if the plan is the
// same. This code therefore does not have to know any of the planner's thresholds, and cannot overlook one.
func (d *leader) planLifetime() time.Duration {
	if d.bulkMove {
		return bulkReplanInterval
	}
	if !d.isClusterSteady() {
		return busyReplanInterval
	}
	span := maxReplanInterval
	for _, n := range d.planFacts.Nodes {
		if n.Lag > 0 { // The node may have the newest entry already, but that is known only when it reports so.
			span = min(span, d.timing.Dead-n.Lag)
		}
	}
	if span <= busyReplanInterval || !plan.Decide(d.st, ageFacts(d.planFacts.AtSteadyState(d.st), span)).Equivalent(d.plan) {
		return busyReplanInterval
	}
	return span
}

// isClusterSteady reports whether every node is up and stores the log, every group is in its intended state,
// and nothing is waiting for a change that would not trigger a new plan.
func (d *leader) isClusterSteady() bool {
	if len(d.plan.Ops) > 0 || d.plan.Yield || d.configChange != "" || len(d.staleServers) > 0 || len(d.servers) != len(d.st.Nodes) {
		return false
	}
	for i := range d.plan.Nodes {
		if n := &d.plan.Nodes[i]; !n.Is(state.NodeOnline) || !d.isVoter(n.Name) && !d.st.IsReplicaOnly(n.Name) || d.peers.isLeaving(n.Name) {
			return false
		}
	}
	for i := range d.planFacts.Nodes {
		n := &d.planFacts.Nodes[i]
		if n.Name != d.opt.Self && (d.peers.view(n.Name).Up == 0 || n.Refused || n.Mute > 0) {
			return false // The node is at least late.
		}
	}
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		if g.Epoch != 0 && g.Phase != state.PhaseStarted || g.Epoch == 0 && !g.Stopped {
			return false
		}
	}
	for i := range d.st.Fences {
		f := &d.st.Fences[i]
		if owed, _ := plan.PendingPowerOn(&d.st, f); owed != "" || f.IsOpen() ||
			slices.ContainsFunc(f.Attempts, d.st.IsAttemptUnsettled) {
			return false
		}
	}
	return !slices.ContainsFunc(d.planFacts.Reach, func(r plan.ReachFact) bool { return r.Pending })
}

// ageFacts returns the facts as they will be after the given time if nothing happens. Ages whose value means
// "never" or "not applicable" are unchanged. It modifies f.Nodes in place.
func ageFacts(f plan.Facts, by time.Duration) plan.Facts {
	grow := func(d *time.Duration) {
		if *d >= 0 {
			*d += by
		}
	}
	grow(&f.Settled)
	grow(&f.Uptime)
	if f.SinceAlone != 0 {
		f.SinceAlone += by
	}
	if f.Pause != 0 {
		f.SincePause += by
	}
	for i := range f.Nodes { // The caller owns this slice, because AtSteadyState has copied it.
		n := &f.Nodes[i]
		grow(&n.TickAge)
		grow(&n.Well)
		if n.Silent {
			grow(&n.Age)
		}
	}
	f.Fences = slices.Clone(f.Fences)
	for i := range f.Fences {
		x := &f.Fences[i]
		for _, age := range []*time.Duration{&x.SinceProof, &x.SinceEnd, &x.SinceIntent, &x.SinceTick} {
			grow(age)
		}
		x.Began = slices.Clone(x.Began)
		for j := range x.Began {
			grow(&x.Began[j].Age)
		}
	}
	f.Devices, f.Orders, f.Reach = slices.Clone(f.Devices), slices.Clone(f.Orders), slices.Clone(f.Reach)
	f.Ahead, f.Failures, f.Endings = slices.Clone(f.Ahead), slices.Clone(f.Failures), slices.Clone(f.Endings)
	for i := range f.Devices {
		grow(&f.Devices[i].Age)
	}
	f.Lapses = slices.Clone(f.Lapses)
	for i := range f.Lapses {
		grow(&f.Lapses[i].Age)
	}
	for i := range f.Orders {
		grow(&f.Orders[i].Age)
		grow(&f.Orders[i].Idle)
	}
	f.Doings = slices.Clone(f.Doings)
	for i := range f.Doings {
		grow(&f.Doings[i].For)
	}
	f.Unserved = slices.Clone(f.Unserved)
	for i := range f.Unserved {
		grow(&f.Unserved[i].Age)
		grow(&f.Unserved[i].Unowned)
	}
	for i := range f.Reach {
		grow(&f.Reach[i].Since)
		grow(&f.Reach[i].Passing)
	}
	f.ClientChecks = slices.Clone(f.ClientChecks)
	for i := range f.ClientChecks {
		grow(&f.ClientChecks[i].For)
	}
	for i := range f.Ahead {
		grow(&f.Ahead[i].For)
	}
	for i := range f.Failures {
		grow(&f.Failures[i].Age)
	}
	for i := range f.Endings {
		grow(&f.Endings[i].Age)
	}
	return f
}
