package core

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Serving tells the health endpoint for which groups this node may ask load balancers for traffic (rule 27). It
// holds deadlines rather than verdicts, so it stays correct however long the core does not run. It is never modified,
// so any goroutine may use it.
type Serving struct {
	// Groups lists the groups that this node holds a grant for, sorted by name.
	Groups []ServedGroup
}

// ServedGroup is the part of [Serving] that describes one group.
type ServedGroup struct {
	Name   ids.Group
	Status ServiceStatus
	// Until is when this node can no longer be sure that it owns the group, on the clock that is passed to Step. It
	// is zero if the node has no lease for the group.
	Until time.Duration
	// Expires is true if another node can get the group soon after Until, while this machine is still running.
	Expires bool
	// Kept is true if the group is running without a lease, because it has 'on_quorum_loss: keep'.
	Kept bool
}

// ServiceStatus says whether a group on this node is fit for clients.
type ServiceStatus int

const (
	// ServiceUnavailable means that the group is starting, has failed, or is about to be stopped or restarted.
	ServiceUnavailable ServiceStatus = iota
	// ServiceAdopting means that an earlier process left the group running, and this one has not examined it yet.
	ServiceAdopting
	// ServiceAvailable means that the group is running and that no health check has failed.
	ServiceAvailable
)

// Group returns the entry of the named group, or the zero ServedGroup if there is none.
func (s *Serving) Group(name ids.Group) ServedGroup {
	i, ok := slices.BinarySearchFunc(s.Groups, name, func(g ServedGroup, n ids.Group) int { return strings.Compare(string(g.Name), string(n)) })
	if !ok {
		return ServedGroup{}
	}
	return s.Groups[i]
}

// Serves reports whether this node may answer a health check of the group with success when its clock reads now.
func (g ServedGroup) Serves(now time.Duration) bool {
	return g.Status == ServiceAvailable && now < g.Until
}

// IsWithheld reports whether the group is healthy, but its lease has run out when the clock reads now.
func (g ServedGroup) IsWithheld(now time.Duration) bool {
	return g.Status == ServiceAvailable && g.Until != 0 && now >= g.Until
}

// IsUndecided reports whether the group may be healthy, but this process has yet to adopt it or to get its first lease.
func (g ServedGroup) IsUndecided() bool {
	return g.Status == ServiceAdopting || g.Status == ServiceAvailable && g.Until == 0
}

// Serving returns what the health endpoint may answer after the latest Step. The result is the same pointer for as
// long as nothing has changed. The caller must publish it before it performs the actions of that Step, because they
// may stop or release a group.
func (c *Core) Serving() *Serving { return c.owner.serving() }

// servingState is the part of a localGroup from which its ServedGroup is built.
type servingState struct {
	status ServiceStatus
	// owned is true if the log assigns the group to this incarnation, and address expiry has not begun.
	owned bool
	// lifetime is the lifetime of the group's proof, or zero if the group needs fencing.
	lifetime time.Duration
	// drain is the group's connection_drain. It is kept because the group may be removed from the configuration.
	drain time.Duration
	// drainUntil is when the latest connection drain ends. It is zero if there is none to wait for.
	drainUntil time.Duration
	// refusedAt is the time of the latest BalancerRefused, or zero.
	refusedAt time.Duration
}

// servingCache holds what owner.serving needs in order to allocate only after a change.
type servingCache struct {
	published *Serving
	scratch   []ServedGroup
	// leaseStart is the send time of the newest granted renewal for which this node has applied every entry that
	// was committed before it. A newer grant whose entries are still missing does not invalidate it.
	leaseStart time.Duration
	hasLease   bool
	// awaited is a newer lease grant whose entries this node has yet to apply, if its index is not 0. A node that constantly
	// lags behind a busy log never catches up with the newest grant, but does catch up with this one.
	awaited struct {
		sent  time.Duration
		index uint64
	}
}

func (o *owner) serving() *Serving {
	c := &o.servingCache
	c.scratch = c.scratch[:0]
	for _, l := range o.sortedGroups() {
		if l.state.holdsGrant() && !o.resetting {
			c.scratch = append(c.scratch, o.servedGroup(l))
		}
	}
	if c.published == nil || !slices.Equal(c.published.Groups, c.scratch) {
		c.published = &Serving{Groups: slices.Clone(c.scratch)}
	}
	return c.published
}

func (o *owner) servedGroup(l *localGroup) ServedGroup {
	g := ServedGroup{Name: l.name, Expires: l.serving.lifetime > 0, Kept: l.keep.inEffect}
	if l.state == localActive {
		g.Status = l.serving.status
	}
	if c := &o.servingCache; l.serving.owned && c.hasLease && c.leaseStart >= l.grantedAt {
		span := o.timing.Lease - o.timing.StopBudget // The owner then begins to stop the group.
		if g.Expires {
			span = min(span, lease.ServingWindow(l.serving.lifetime))
			span = lease.EnforcedDeadline(span, o.deadline.inEffect())
		}
		g.Until = c.leaseStart + span
	}
	if l.serving.owned && l.keep.allowed && (g.Until != 0 || l.keep.inEffect) {
		g.Until = max(g.Until, l.keep.servesUntil)
	}
	return g
}

// BalancerRefused is an event that reports that the health endpoint has refused a check for a group that IsWithheld.
type BalancerRefused struct{ Group ids.Group }

func (BalancerRefused) event() {}

func (o *owner) handleBalancerRefused(e BalancerRefused) {
	if l := o.byName[e.Group]; l != nil {
		l.serving.refusedAt = o.now
	}
}

// withheldFor returns how long the health endpoint has kept a healthy group from the load balancers for lack of a usable lease. It
// returns 0 if none has asked since, because the clients of such a group do not depend on the endpoint.
func (o *owner) withheldFor(l *localGroup) time.Duration {
	if l.serving.refusedAt == 0 {
		return 0
	}
	if g := o.servedGroup(l); g.IsWithheld(l.serving.refusedAt) {
		return o.now - g.Until
	}
	return 0
}

// trackAppliedLease records a new lease grant once this node has applied the entries that precede it. Those entries
// include any Lapse from which another node is measuring its wait.
func (o *owner) trackAppliedLease() {
	if c := &o.servingCache; c.awaited.index != 0 && o.st.Index >= c.awaited.index {
		c.leaseStart, c.hasLease, c.awaited.index = max(c.leaseStart, c.awaited.sent), true, 0
	}
	if at, ok := o.lease.AppliedLeaseStart(o.st.Index); ok {
		o.servingCache.leaseStart, o.servingCache.hasLease = at, true
	}
}

// updateServing brings l.serving up to date with the log and the runner. If a healthy group has just become unavailable,
// it begins the connection drain.
func (o *owner) updateServing(l *localGroup) {
	s, g := &l.serving, o.groupInLog(l)
	if conf := o.st.Config.Group(l.name); conf != nil {
		s.drain = conf.ConnectionDrain
	}
	s.owned, s.lifetime = g != nil && g.Owner == o.inc && g.Epoch == l.epoch && g.LapseAt == 0, 0
	if s.owned {
		s.lifetime = g.Proof().Lifetime
		if len(g.Dropped) > 0 || g.MayBeKept || g.Coverage.Exposed || len(g.Promised) > 0 {
			s.lifetime = shorterLifetime(s.lifetime, (&state.GroupConfig{Resources: g.Held}).Proof().Lifetime)
		}
	}
	was := s.status
	switch {
	case !s.owned || !o.isHealthy(l, g):
		s.status, s.drainUntil = ServiceUnavailable, 0
		if l.leftover && !l.runner.IsObserving() && !l.isRecoveringByAdoption() {
			s.status = ServiceAdopting
		}
	case l.state == localActive && g.Phase == state.PhaseStarted && !o.awaitsRestart(l, g):
		s.status, s.drainUntil = ServiceAvailable, 0
	default:
		s.status = ServiceUnavailable
		if was == ServiceAvailable && s.drain > 0 {
			s.drainUntil = o.now + s.drain
		}
	}
}

// shorterLifetime returns the shorter of two lifetimes, of which 0 means no limit. An owner must allow for the lifetime that results
// from its own reports, such as Settled, because the leader may commit them without the owner learning of that.
func shorterLifetime(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// hasFailedResource reports whether a resource has failed that the group does not run without.
func (l *localGroup) hasFailedResource(g *state.Group) bool {
	return l.runner.HasFailed(func(id ids.Resource) bool { return g.OnFail(id) != state.OnFailIgnore && g.FindAdded(id) == nil })
}

// isHealthy reports whether the group's resources are running and none of them has failed. An inconclusive health
// check is not a failure, and neither is the failure of a resource that the group runs without.
func (o *owner) isHealthy(l *localGroup, g *state.Group) bool {
	if l.hasFailedResource(g) {
		return false
	}
	switch l.runner.Phase() {
	case resources.PhaseRunning:
	case resources.PhaseStarting: // The group keeps running while a change only removes resources.
		if _, incomplete := l.runner.Problem(o.now); incomplete {
			return false
		}
	case resources.PhaseStopped:
		// A restarted daemon adopts only the addresses of an unmanaged group, so it relies on the log until a health check fails.
		// To report the group as down would cause the outage that maintenance mode exists to prevent.
		return l.leftover && o.isUnmanaged(l, g) && !l.runner.HasFailedAdoption()
	default:
		return false
	}
	// The runner does not check clones and followed resources. Their replicas report to the log instead.
	return !slices.ContainsFunc(l.held, func(r state.ResourceConfig) bool {
		if !r.RunsEverywhere() || g.FindAdded(r.ID) != nil {
			return false
		}
		if r.IsCheck() && (g.Phase != state.PhaseRevoked || g.Why.Code != reason.CopyFailed) {
			return false // A cloned check only selects the node. The group serves here until another node is better.
		}
		c := o.st.LatestReplicaReport(r.ID, o.opt.Self)
		return c != nil && c.Is != state.CopyReady
	})
}

// awaitsRestart reports whether the log has ordered a restart, or has changed the parameters of a running resource,
// and the owner has not acted on it yet. A changed health check restarts nothing, and without a lease, such an order waits for quorum.
func (o *owner) awaitsRestart(l *localGroup, g *state.Group) bool {
	if o.st.IsUnmanaged(g) || l.keep.inEffect {
		return false
	}
	return g.RestartAt > l.lastRestart || g.HeldAt > l.heldAt && slices.ContainsFunc(state.ResourcesToStop(state.WithGainedDeadlines(l.held, g.Held), g.Held),
		func(old state.ResourceConfig) bool {
			return !old.IsCheck() && slices.ContainsFunc(g.Held, func(r state.ResourceConfig) bool { return r.ID == old.ID })
		})
}

// isDrainingConnections reports whether a planned stop or restart must still wait for load balancers to take this node
// out of service.
func (o *owner) isDrainingConnections(l *localGroup) bool {
	o.updateServing(l)
	return l.serving.drainUntil != 0 && !o.reachedOrWakeAt(l.serving.drainUntil)
}
