package core

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// ReplicaFacts is what a node knows about itself and its peers apart from the log.
type ReplicaFacts struct {
	Self ids.Node
	// Silent lists the nodes from which this node receives no heartbeats.
	Silent []ids.Node
	// Shadow is set in a shadow cluster, which only observes.
	Shadow bool
	// Leaving is set once the node has given up its groups for a clean shutdown.
	Leaving bool
}

// ReplicaPlan is what one state of the log requires of one node's replica of a resource. The daemon and the simulator
// both take every decision about a replica from it. Unlike the rest of the core it is not driven by Step, because it
// must be computed while the caller has exclusive access to the replica: otherwise a promotion could happen between
// reading the state and checking the replica, and be mistaken for an unexpected primary.
type ReplicaPlan struct {
	// Wanted reports whether the node should have a replica, and Config is its configuration.
	Wanted bool
	Config state.ResourceConfig
	// View is the information that is passed to the resource.
	View resources.View

	id      ids.Resource
	state   *state.State
	leaving bool
}

// PlanReplica returns the plan for a node's replica of a resource.
func PlanReplica(s *state.State, id ids.Resource, f ReplicaFacts) ReplicaPlan {
	p := ReplicaPlan{View: replicaView(s, f.Self, id, f.Silent), id: id, state: s, leaving: f.Leaving}
	p.Config, p.Wanted = wantedReplica(s, f.Self, id)
	p.View.Passive = p.View.Passive || f.Shadow
	return p
}

// ConfigAfter returns the configuration with which to manage a replica that currently has the given one. Config remains that of
// a reconfigured resource until the owner has settled the change, by which time the owner has already started the new one.
func (p ReplicaPlan) ConfigAfter(current state.ResourceConfig) state.ResourceConfig {
	if p.View.Passive {
		return current // Applying a new configuration would restart the replica.
	}
	if g, _ := groupHoldingResource(p.state, p.id); g != nil && g.Owner.Node == p.View.Self {
		if i := slices.IndexFunc(g.Held, func(r state.ResourceConfig) bool { return state.SameParameters(r, current) }); i >= 0 {
			return g.Held[i]
		}
	}
	return p.Config
}

// IsOwner reports whether this node owns the group that holds the resource.
func (p ReplicaPlan) IsOwner() bool {
	g, _ := groupHoldingResource(p.state, p.id)
	return g != nil && g.Owner.Node == p.View.Self
}

// EndsClone reports whether the owner is about to turn the given clone, which it holds, into a plain resource.
func (p ReplicaPlan) EndsClone(held state.ResourceConfig) bool {
	g, _ := groupHoldingResource(p.state, p.id)
	return g != nil && endsClone(g, &held)
}

// LaterClones returns the clones that start after this one and must stop before it. The result is false if the resource
// is not a clone in the cluster configuration.
func (p ReplicaPlan) LaterClones() ([]ids.Resource, bool) {
	gc := p.state.Config.Group(p.View.Group)
	if gc == nil || gc.Resource(p.id) == nil || p.Config.Copies != state.Cloned {
		return nil, false
	}
	_, after := neighboringClones(gc, p.id)
	return after, true
}

// MustStop reports whether the replica must be stopped although the cluster configuration contains it.
func (p ReplicaPlan) MustStop() bool {
	v, g := p.View, p.state.Group(p.View.Group)
	switch {
	case v.Passive:
		return false
	case p.leaving && v.Owner != v.Self && (v.Founded || p.Config.Copies != state.Promoted):
		// A promotable replica is exempt before the first grant, because it may be the primary that the cluster
		// is about to adopt.
		return true
	case g == nil:
		return false
	case v.Config.Copies == state.Cloned:
		return (g.Stopped || v.Standby) && !needsClones(p.state, v.Self, v.Group)
	}
	return g.Stopped && v.Owner == ""
}

// WithdrawsReplicas reports whether a node must not offer its replicas and clones of a group to clients, because they are
// about to be stopped or the node is being taken out of service. That is the case whenever MustStop is true, unless the
// node is shutting down without quorum.
func WithdrawsReplicas(s *state.State, self ids.Node, group ids.Group) bool {
	n, g, conf := s.Node(self), s.Group(group), s.Config.Group(group)
	return n == nil || g == nil || conf == nil || !slices.Contains(conf.Nodes, self) ||
		g.Stopped || n.Leaving || s.Restrictions(n, g).Forbids(state.ActRunClones)
}

// MustDemote reports whether a check has found a primary that the cluster did not promote and will not adopt.
func (p ReplicaPlan) MustDemote(c resources.ReplicaStatus) bool {
	v := p.View
	return c.Primary && p.Config.Copies == state.Promoted && v.Founded && v.Owner != v.Self && !v.Passive && !p.willAdopt()
}

// IsFormerPrimary reports whether a primary on this node is expected although the node does not own the group, because
// its standbys have fenced it.
func (p ReplicaPlan) IsFormerPrimary() bool {
	c, g := p.View.Node(p.View.Self).Copy, p.state.Group(p.View.Group)
	return p.state.IsFormerPrimary(p.id, c.Node, c.Boot) || p.Config.IsFencedByReplication() && c.Primary && g != nil && c.After != g.LastEpoch
}

// willAdopt reports whether this node's running primary is about to be adopted, because an operator has chosen
// its data or because it ran here before the group was managed.
func (p ReplicaPlan) willAdopt() bool {
	v, g := p.View, p.state.Group(p.View.Group)
	return v.Owner == "" && v.Node(v.Self).Complete && !v.Standby && (g.LastEpoch == 0 || g.MoveTo == v.Self)
}

// CheckPromotion returns an error if the owner's replica must not be promoted under this grant. The grant has checked the
// same, but a restart in place happens under an old grant.
func (p ReplicaPlan) CheckPromotion(name string) error {
	if v := p.View; !v.Node(v.Self).Complete {
		return fmt.Errorf("%s may lack acknowledged writes of %s", v.Self, name)
	}
	return nil
}

// OtherPrimary returns another node that reports that it is a primary, or an empty name. The owner must not promote its
// replica until that node has been demoted.
func (p ReplicaPlan) OtherPrimary() ids.Node {
	if g, _ := groupHoldingResource(p.state, p.id); g != nil {
		if c := p.state.UnexpectedPrimary(g, p.id, p.View.Self); c != nil {
			return c.Node
		}
	}
	return ""
}

// ReportEntry returns the log entry that describes the result of a check, which was made under this plan. The result is
// false if the current state already shows it, so that nothing is written while nothing changes.
func (p ReplicaPlan) ReportEntry(c resources.ReplicaStatus, now *state.State) (state.ReplicaReport, bool) {
	s, self := p.state, p.View.Self
	w := state.Copy{Node: self, Boot: s.Node(self).Up.Boot, Is: c.Is, Why: c.Why, Primary: c.Primary}
	if was := s.LatestReplicaReport(p.id, self); was != nil {
		w.After, w.Score, w.Position = was.After, was.Score, was.Position
	}
	g := s.Group(p.View.Group)
	if holder, _ := groupHoldingResource(s, p.id); holder != nil {
		g = holder // After a renaming, the ownership under the old name has yet to end.
	}
	switch {
	case g == nil || p.Config.Copies != state.Promoted:
	case g.Epoch == 0:
		w.After, w.Score = g.LastEpoch, c.Score
		w.Position = c.Position
		w.Async = c.Async
	case c.Primary && g.Owner.Node != self:
		w.After, w.Score, w.Position = g.LastEpoch, 0, state.Position{} // See State.UnexpectedPrimary.
	case c.Primary && g.Phase != state.PhaseStarted:
		// An owner that was an unexpected primary remains one if it releases the group without having started it.
	case w.After == g.LastEpoch:
		// The replica was an unexpected primary. This report must not pass for a check that was made after the
		// current ownership ended.
		w.After = 0
	}
	if x := s.Replica(p.id); x != nil && x.Version == 0 {
		w.Origin = c.Origin
	}
	if c.Detached && p.View.Deposed {
		w.Detached = p.View.Epoch
	}
	w.Cause = c.Cause
	if s.Has(state.RuleUnreplicatedData) {
		w.Unreplicated = c.Unreplicated
		// A replica that is stopped or has failed still has that data, but may not have looked.
		if was := s.LatestReplicaReport(p.id, self); was != nil && w.Unreplicated == "" && (c.Is == state.CopyStopped || c.Is == state.CopyFailed) {
			w.Unreplicated = was.Unreplicated
		}
	}
	w.Stalled = state.JoinNodes(c.Stalled)
	w = w.Clipped()
	was, x := now.LatestReplicaReport(p.id, self), now.Replica(p.id)
	// A node may have been added to the in-sync set after it reported that its data is lost.
	mustLeave := w.Is == state.CopyLost && x != nil && len(x.Complete) > 1 && slices.Contains(x.Complete, self)
	return state.ReplicaReport{Resource: p.id, Copy: w}, was == nil || *was != w || mustLeave
}

// ChangeReason returns the event for a report that replaces an earlier one, which may be nil. It returns the zero Reason if
// nothing has changed that an administrator would want to know.
func (p ReplicaPlan) ChangeReason(was *state.Copy, now state.Copy) reason.Reason {
	switch {
	case was != nil && was.Is == now.Is && was.Why == now.Why:
		return reason.Reason{}
	case now.Is != state.CopyReady || now.Why != "":
		return plan.ReplicaReason(&p.Config, now)
	case p.Config.Copies == state.Followed:
		return reason.New(reason.Leads, "node", string(now.Node), "resource", string(p.id))
	}
	return reason.New(reason.CopyReady, "node", string(now.Node), "resource", string(p.id))
}

// minReportedLag is the smallest lag, in bytes, that is written to the log.
const minReportedLag = 64 << 10

// LagReports returns the entries that record how much the nodes outside the in-sync set lack, each time that the amount
// has doubled. After the owner has died, nobody else could tell an operator what a loss would cost.
func (p ReplicaPlan) LagReports(c resources.ReplicaStatus) (out []state.ReplicaSet) {
	for _, n := range p.View.Nodes {
		if lag := c.Lag[n.Name]; p.View.Owner == p.View.Self && !n.Complete && !n.Async && lag >= max(minReportedLag, 2*n.Behind.Bytes) {
			out = append(out, p.ExcludeEntry(n.Name, "", lag))
		}
	}
	return out
}

// ExcludeEntry returns the entry that removes a node from the in-sync set.
func (p ReplicaPlan) ExcludeEntry(n ids.Node, why string, lacks int64) state.ReplicaSet {
	return state.ReplicaSet{Resource: p.id, Inc: p.state.Node(p.View.Self).Up, Epoch: p.View.Epoch, Node: n, Why: why, Bytes: lacks}
}

// StopEntry returns the entry that records the result of resources.StopReporter. The result is false if there is nothing to record.
func (p ReplicaPlan) StopEntry(at state.Position) (state.ReplicaSet, bool) {
	v := p.View
	if v.Owner != v.Self || at.Offset <= v.Stop.Offset {
		return state.ReplicaSet{}, false
	}
	return state.ReplicaSet{Resource: p.id, Inc: p.state.Node(v.Self).Up, Epoch: v.Epoch, Node: v.Self, Stop: at}, true
}

// ConfirmedEntry returns the entry that records ReplicaStatus.Confirmed from a check under this plan. The result is false if there is
// nothing to record, or if the in-sync set has changed since the check began.
func (p ReplicaPlan) ConfirmedEntry(c resources.ReplicaStatus, now *state.State) (state.ReplicaSet, bool) {
	cmd, needed := p.StopEntry(c.Confirmed)
	cmd.Version = p.View.Version
	x := now.Replica(p.id)
	return cmd, needed && p.View.Has(state.RuleConfirmedPosition) && !p.View.Leaving && x != nil && x.Version == cmd.Version
}

// IncludeEntry returns the entry that adds a node to the in-sync set, provided that the set has not changed since the given view.
func (p ReplicaPlan) IncludeEntry(n ids.Node, seen resources.View) state.ReplicaSet {
	return state.ReplicaSet{Resource: p.id, Inc: p.state.Node(p.View.Self).Up, Epoch: seen.Epoch, Node: n, Complete: true, Version: seen.Version}
}

// OpenIncludes returns the entries in sent that add another node to the in-sync set and that the log would
// still accept, at most one for each node.
func (p ReplicaPlan) OpenIncludes(sent []state.ReplicaSet) (open []state.ReplicaSet) {
	for _, cmd := range sent {
		if v := p.View; cmd.Epoch == v.Epoch && cmd.Version == v.Version && cmd.Node != v.Self && p.state.Node(cmd.Node) != nil &&
			!slices.ContainsFunc(open, func(o state.ReplicaSet) bool { return o.Node == cmd.Node }) {
			open = append(open, cmd)
		}
	}
	return open
}
