package plan

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file holds the deadlines of everything that the owner of a group must do (rule 35). An owner that misses one loses the group:
// the group is revoked, or its stop counts as failed.

// An order is a log entry that the owner of a group must act on.
type order struct {
	// what completes "the order to".
	what string
	// entry returns the index of the order while the log does not show that it has been carried out, and otherwise 0.
	entry func(*state.State, *state.Group) uint64
	// limit returns how long the owner may take, apart from the allowance for reporting the result. If it is nil, applying the entry is
	// all that the order requires.
	limit func(*state.State, *state.Group) time.Duration
	// isUrgent reports whether clients are waiting for the order. The owner must then apply the entry within a lease.
	isUrgent func(*state.Group) bool
}

// orders lists every kind of order. TestEveryOrderHasADeadline checks that none is missing.
var orders = []order{
	{"stop", func(_ *state.State, g *state.Group) uint64 { return indexIf(g.Phase == state.PhaseRevoked, g.RevokeAt) },
		func(_ *state.State, g *state.Group) time.Duration { return g.RevokeFor }, always},
	{"start", func(_ *state.State, g *state.Group) uint64 {
		return indexIf(g.Phase == state.PhaseGranted, uint64(g.Epoch))
	}, timeToBegin, always},
	{"restart", pendingRestart, timeToBegin, restartsAfterFailure},
	{"reconfigure", pendingChange, timeToBegin, never},
	{"reconfigure", func(_ *state.State, g *state.Group) uint64 { return g.HeldAt }, nil, never},
	{"reconfigure", func(s *state.State, g *state.Group) uint64 { return indexIf(s.AwaitsKeepEnded(g), s.Revision) }, timeToBegin, never},
	{"stop waiting for a standby of", latestStandbyRemoval, nil, always},
}

func always(*state.Group) bool { return true }
func never(*state.Group) bool  { return false }

func indexIf(isPending bool, index uint64) uint64 {
	if isPending {
		return index
	}
	return 0
}

// timeToBegin returns how long an owner may be idle before it begins a start. The owner enforces the timeouts of the operations itself,
// and the time in which it reports one does not count.
func timeToBegin(s *state.State, g *state.Group) time.Duration {
	if gc := s.Config.Group(g.Name); gc != nil {
		return max(g.HeldStart, gc.StartTimeout) + gc.ConnectionDrain
	}
	return g.HeldStart
}

func pendingRestart(s *state.State, g *state.Group) uint64 { return g.RestartAt }

func restartsAfterFailure(g *state.Group) bool {
	return slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Index == g.RestartAt })
}

// pendingChange returns the change of the resources that the owner has not finished. An added resource that has failed may hold up others.
func pendingChange(_ *state.State, g *state.Group) uint64 {
	hasFailed := func(a state.AddedResource) bool { return a.Why != "" }
	return indexIf(len(g.Dropped) > 0 || len(g.Added) > 0 && !slices.ContainsFunc(g.Added, hasFailed), g.HeldAt)
}

// latestStandbyRemoval returns the newest entry of this epoch that has removed a node from an in-sync set. Commits wait for that node until
// the owner has applied it.
func latestStandbyRemoval(s *state.State, g *state.Group) (index uint64) {
	for i := range g.Held {
		if g.Held[i].Copies != state.Promoted {
			continue
		}
		if x := s.Replica(g.Held[i].ID); x != nil {
			for _, b := range x.Behind {
				index = max(index, indexIf(b.Since > uint64(g.Epoch), b.Since))
			}
		}
	}
	return index
}

// pendingEntry returns the index of the order if it is pending for an owner that has applied the given entry, and otherwise 0.
func (o *order) pendingEntry(s *state.State, g *state.Group, applied uint64) uint64 {
	index := o.entry(s, g)
	return indexIf(o.limit != nil || index > applied, index)
}

// PendingOrder returns the index of the newest order that the owner of g has yet to carry out, given the newest entry that it has applied.
// The result is 0 if there is none, or if the owner must wait for an operator or for another group.
func PendingOrder(s *state.State, g *state.Group, applied uint64) (index uint64) {
	switch g.Phase {
	case state.PhaseRevoked, state.PhaseStopFailed: // A stop replaces all other orders, and a Lapse is an order to the standbys.
		return max(orders[0].entry(s, g), g.LapseAt)
	case state.PhaseGranted, state.PhaseStarted:
		for i := range orders {
			index = max(index, orders[i].pendingEntry(s, g, applied))
		}
	}
	return indexIf(index != 0 && !s.IsUnmanaged(g) && s.DiskWaitReason(g).IsZero() && s.AwaitedStop(g) == nil, index)
}

// OrderFact holds the leader's observations of the result of PendingOrder.
type OrderFact struct {
	Group ids.Group `json:"group"`
	// Age is the time since the order, or since the owner last reported progress that extends its limit.
	Age time.Duration `json:"age"`
	// Idle is the part of Age since the owner last reported an operation of the group in progress.
	Idle time.Duration `json:"idle,omitempty"`
	// Applied is the newest entry that the owner has applied.
	Applied uint64 `json:"applied,omitempty"`
}

func (f *Facts) order(g ids.Group) OrderFact {
	for _, x := range f.Orders {
		if x.Group == g {
			return x
		}
	}
	return OrderFact{}
}

// missedDeadline returns the reason why the owner of g has missed a deadline, or the zero Reason. Time before this leader settled does not count.
func missedDeadline(s *state.State, f *Facts, g *state.Group) reason.Reason {
	x, t := f.order(g.Name), timingOf(*s)
	if a := f.activity(g); a != nil && a.Op == OpExtend && g.Phase == state.PhaseStarted && min(a.For, f.Settled) > t.OwnerLostTimeout() {
		return silencedReason(s, f, g, a)
	}
	if why := unattendedFailure(s, f, g); !why.IsZero() {
		return why
	}
	age, idle := min(x.Age, f.Settled), min(x.Idle, f.Settled)
	for i := 0; i < len(orders) && age > t.Lease; i++ {
		o := &orders[i]
		index := o.pendingEntry(s, g, x.Applied)
		if index == 0 || g.Phase != state.PhaseGranted && g.Phase != state.PhaseStarted && i > 0 {
			continue
		}
		limit := timeToBegin
		if o.limit != nil {
			limit = o.limit
		}
		// An older owner reports no progress, and learns of a revocation only from the log. It gets the whole stop timeout.
		isCurrent, isStop := s.Node(g.Owner.Node).Supports(state.RuleNotices), g.Phase == state.PhaseRevoked
		isUnfinished := age > limit(s, g)+t.OwnerLostTimeout() && (isCurrent || isStop || index > x.Applied)
		if isUnfinished || index > x.Applied && idle > t.Lease && o.isUrgent(g) && (isCurrent || !isStop) {
			why := "it has reported no result"
			if index > x.Applied {
				why = "it has not stored that Raft log entry"
			}
			return overdueReason(s, f, g, o.what, age, why)
		}
	}
	return reason.Reason{}
}

// unattendedFailure applies if a resource has failed on an owner that does not apply the log, and therefore may not know that it has to
// act, for example because maintenance mode has ended.
func unattendedFailure(s *state.State, f *Facts, g *state.Group) reason.Reason {
	a := f.activity(g)
	if a == nil || a.Op != "monitor" || !a.Failed || g.Phase != state.PhaseStarted || s.IsUnmanaged(g) || g.OnFail(a.Resource) == state.OnFailIgnore ||
		g.FindAdded(a.Resource) != nil {
		return reason.Reason{}
	}
	x, _ := f.node(g.Owner.Node)
	age := min(x.Lag, a.For, f.Settled)
	if age <= timingOf(*s).OwnerLostTimeout() {
		return reason.Reason{}
	}
	return overdueReason(s, f, g, "restart", age, "it is not storing the Raft log")
}

func overdueReason(s *state.State, f *Facts, g *state.Group, what string, age time.Duration, why string) reason.Reason {
	return withOwnerRemedy(s, f, g, reason.New(reason.OrderOverdue, "node", string(g.Owner.Node), "what", what, "group", string(g.Name),
		"age", formatDuration(age), "why", why))
}

// silencedReason describes a group whose addresses or services are cut off, although its owner runs it and renews its lease.
func silencedReason(s *state.State, f *Facts, g *state.Group, a *GroupActivity) reason.Reason {
	why := "its lease renewals take too long"
	if x, _ := f.node(g.Owner.Node); x.Lag >= timingOf(*s).Dead {
		why = "it has been behind in the Raft log for " + formatDuration(x.Lag)
	}
	return withOwnerRemedy(s, f, g, reason.New(reason.GroupSilenced, "group", string(g.Name), "node", string(g.Owner.Node), "ago", formatDuration(a.For), "why", why))
}

// withOwnerRemedy gives a reason the remedy for a hung disk or a blocked port, if the owner of g has one.
func withOwnerRemedy(s *state.State, f *Facts, g *state.Group, why reason.Reason) reason.Reason {
	fact, _ := f.node(g.Owner.Node)
	x := nodeView{node: s.Node(g.Owner.Node), fact: fact, self: g.Owner.Node == f.Self}
	if steps := x.replicationProblem(timingOf(*s)).Remedy(); len(steps) > 0 {
		return why.WithRemedy(steps[0])
	}
	return why
}

// overdueReleaseReason returns the reason to revoke a group whose owner has missed a deadline, or the zero Reason. The group stays if
// no other node would get it, because the owner may still recover.
func (p *placement) overdueReleaseReason(s state.State, f Facts, v nodeViews) reason.Reason {
	g := p.group
	why := missedDeadline(&s, &f, g)
	if why.IsZero() {
		return why
	}
	a := f.activity(g)
	isDown := g.Phase == state.PhaseGranted || a != nil && a.Failed || f.outage(g).Failed
	if isDown && isWorthTryingElsewhere(s, f, v, g, g.Owner.Node) || hasFailoverTarget(s, f, v, g) {
		return why
	}
	return reason.Reason{}
}

// hasUnresponsiveOwner applies to a group that is cut off on its owner, or that is down because the owner does not act.
func (c *troubleCase) hasUnresponsiveOwner() *Trouble {
	if !c.view.Is(state.GroupRunning, state.GroupStarting, state.GroupUnmanaged) || c.group.Epoch == 0 {
		return nil
	}
	why := missedDeadline(&c.s, &c.f, c.group)
	isOverdue := !why.IsZero()
	if a := c.activity; a != nil && a.Op == OpExtend {
		why = silencedReason(&c.s, &c.f, c.group, a)
	} else if !isOverdue || !c.view.Is(state.GroupStarting) {
		return nil
	}
	p := why.Problem(c.owner())
	if left := timingOf(c.s).OwnerLostTimeout() - c.outage.Age; !isOverdue {
		p.SetDeadline(max(left, time.Second))
	} else {
		p.Overdue = true
	}
	return &Trouble{Down: true, Problem: p}
}
