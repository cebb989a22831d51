package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file keeps a group away from a node that has yet to stop it, and reports where a group that has failed over
// without fencing may still be running (rule 31).

// unfinishedStopExclusion returns the reason why node x cannot start the group until it has stopped what it ran under an
// earlier grant, or the zero Reason.
func (x *nodeView) unfinishedStopExclusion(s *state.State, conf *state.GroupConfig) reason.Reason {
	if len(s.FormerOwners) == 0 {
		return reason.Reason{}
	}
	if x.unfinishedStops == nil {
		x.unfinishedStops = state.IndexUnfinishedStops(s.FormerOwners, x.node.Name)
	}
	former := x.unfinishedStops.Blocking(conf.Name, conf.Resources)
	if former == nil {
		return reason.Reason{}
	}
	return x.stoppingReason(former)
}

// findMissingResource returns the reason why the owner cannot start a resource that the group has taken over from another group, or one
// that replaces another. Otherwise it returns the zero Reason. A stop that is still in progress is no such reason.
func (c *situation) findMissingResource() reason.Reason {
	if a := c.failedReplacement(c.group.Owner.Node); a != nil {
		why := addedFailureReason(c.group, *a)
		why.Code = reason.ReplacementFailed
		return why
	}
	former := c.s.AwaitedStop(c.group)
	if former == nil || c.f.failedStop(former) == nil && !former.HasSuspendedDisk() {
		return reason.Reason{}
	}
	return c.v.get(former.Owner.Node).stoppingReason(former)
}

// failedReplacement returns a resource that has replaced another and has failed to start on node n, or nil.
func (p *placement) failedReplacement(n ids.Node) *state.AddedResource {
	for i := range p.group.Added {
		if a := &p.group.Added[i]; slices.Contains(a.FailedOn, n) {
			return a
		}
	}
	return nil
}

// replacementRank returns 1 if a replacement has failed on node n, and 0 otherwise.
func (p *placement) replacementRank(n ids.Node) int {
	if p.failedReplacement(n) != nil {
		return 1
	}
	return 0
}

// lacksResource applies to a running group with a resource that its owner must first stop for another group. It relies on the log,
// because a reload discards the report that the stop has failed, and that must not end the outage.
func (c *troubleCase) lacksResource() *Trouble {
	former := c.s.AwaitedStop(c.group)
	if former == nil || !c.isRunning() {
		return nil
	}
	group := string(former.Group)
	p := reason.New(reason.FormerOwnerStopping, "node", c.owner(), "group", group).Problem("")
	p.Remedy = nil // Only the conditions know whether a manual stop is needed, and whether it is safe.
	for _, x := range c.p.Conditions {
		isAboutStop := x.Reason.Code == reason.FormerOwnerStuck || x.Reason.Code == reason.FormerOwnerStopping
		if isAboutStop && x.Subject == group && x.Reason.Get("node") == c.owner() {
			p = x.Reason.Problem("")
		}
	}
	p.Causes = slices.Insert(p.Causes, 0, reason.Remark("the group cannot start a resource that it has taken over from group {group}", "group", group))
	return &Trouble{Down: true, Problem: p}
}

// missingResourcePenalty returns 1 if node n runs the group without one of its resources, and 0 otherwise. The node is not
// excluded, because the rest of the group is serving, and a move must not take that or another group down.
func (p *placement) missingResourcePenalty(n ids.Node) int {
	if n == p.group.Owner.Node && !p.missingResource.IsZero() {
		return 1
	}
	return 0
}

// failedStop returns a former owner's report that its stop has failed, or nil.
func (f *Facts) failedStop(former *state.FormerOwner) *GroupActivity {
	for i := range f.Doings {
		if d := &f.Doings[i]; d.Epoch == former.Epoch && d.Op == "stop" && d.Failed {
			return d
		}
	}
	return nil
}

func (x *nodeView) stoppingReason(former *state.FormerOwner) reason.Reason {
	return x.withResetAdvice(reason.New(reason.FormerOwnerStopping, "node", string(former.Owner.Node), "group", string(former.Group)))
}

// withResetAdvice replaces the advice to finish a stop manually on a node where that could acknowledge suspended writes. x may be nil.
func (x *nodeView) withResetAdvice(why reason.Reason) reason.Reason {
	if x == nil || x.resetAdvice == nil {
		return why
	}
	return why.WithRemedy(x.resetAdvice...)
}

// addResetAdvice sets resetAdvice for each node that has a suspended disk.
func (v nodeViews) addResetAdvice(s *state.State) {
	for i := range s.FormerOwners {
		former := &s.FormerOwners[i]
		if x := v.get(former.Owner.Node); x != nil && former.HasSuspendedDisk() {
			x.resetAdvice = reason.Remedy{
				reason.Do("do not resume DRBD's writes (see 'Recover the former primary' in docs/how-to/drbd.md)"),
				resetStep(s, v, former),
			}
		}
	}
}

// resetStep says what a former owner's reset waits for.
func resetStep(s *state.State, v nodeViews, former *state.FormerOwner) reason.Step {
	node := string(former.Owner.Node)
	if losesQuorumWithout(v, former.Owner.Node) {
		return reason.Do("bring back the missing node or witness, because quorum would be lost while " + node + " resets")
	}
	switch s.FindResetObstacle(former) {
	case state.ResetStopsGroups:
		return reason.Do("move the other groups away from " + node + ", because its reset would stop them")
	case state.ResetRemovesStandby:
		return reason.Do("bring the replicas of the other groups in sync, because they cannot spare " + node + " while it resets")
	case state.ResetIsSuspended:
		return reason.Do("reset " + node + ", which does not reset itself in maintenance mode or for an unmanaged group")
	case state.ResetIsAgainstPolicy:
		return reason.Do("reset " + node + ", because on_stop_fail keeps it from resetting itself")
	case state.NoResetObstacle:
	}
	return reason.Do("reset " + node + " if it does not reset itself")
}

func (c *situation) excludeUnfinishedStop(n ids.Node) reason.Reason {
	if c.group.Owner.Node == n {
		return reason.Reason{}
	}
	if c.conf.Failback && c.group.Phase == state.PhaseStarted { // A group that failed back would keep the node from resetting itself.
		for i := range c.s.FormerOwners {
			if former := &c.s.FormerOwners[i]; former.Owner.Node == n && former.HasSuspendedDisk() {
				return c.v.get(n).stoppingReason(former)
			}
		}
	}
	return c.v.get(n).unfinishedStopExclusion(&c.s, c.conf)
}

// formerOwnerConditions reports each former owner whose stop has failed, or that may be running more than expired addresses.
func formerOwnerConditions(s *state.State, f Facts, v nodeViews) (out []Condition) {
	for i := range s.FormerOwners {
		former := &s.FormerOwners[i]
		node, group := string(former.Owner.Node), string(former.Group)
		d := f.failedStop(former)
		switch x := v.get(former.Owner.Node); {
		case d != nil:
			why := reason.New(reason.FormerOwnerStuck, "group", group, "node", node, "resource", string(d.Resource), "why", d.Why)
			out = append(out, Condition{group, x.withResetAdvice(why)})
		case former.HasSuspendedDisk() && x != nil && x.present && x.boot == former.Owner.Boot: // A daemon without a record reports no failure.
			out = append(out, Condition{group, x.stoppingReason(former)})
		case len(former.StillRunning) > 0:
			out = append(out, Condition{group,
				reason.New(reason.FormerOwner, "group", group, "node", node, "resources", joinResources(former.StillRunning))})
		}
	}
	return out
}

func joinResources(list []ids.Resource) string {
	out := string(list[0])
	for _, r := range list[1:] {
		out += ", " + string(r)
	}
	return out
}
