package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file keeps the placement and the release of a group from causing a lasting outage of the groups that depend on it.

// markPinnedGroups finds the groups that cannot leave their nodes until an operator acts.
func (c *situation) markPinnedGroups() {
	var pin func(i int, by ids.Group)
	pin = func(i int, by ids.Group) {
		for _, j := range edgesOf(c.constraints.after, i) {
			if o := &c.all[j]; o.pinnedBy == "" && c.v.canRevoke(o.group) {
				o.pinnedBy = by
				pin(j, by)
			}
		}
	}
	for i := range c.all {
		p := &c.all[i]
		g := p.group
		if g.Epoch == 0 {
			continue
		}
		p.stopBlocked = g.LapseAt == 0 && !stopBlockedReason(c.s, c.f, c.v, g).IsZero() && !g.Proof().NeedsOnlyTime()
		p.unstoppable = p.stopBlocked || p.conf != nil && c.s.IsUnmanaged(g)
		if p.unstoppable && c.v.canRevoke(g) {
			pin(i, g.Name)
		}
	}
}

// isFailoverBlocked reports whether the group's owner has failed, and the proof that it has stopped needs a repair or an operator.
func (c *situation) isFailoverBlocked() bool {
	if c.group.Epoch == 0 || c.v.canRevoke(c.group) {
		return false
	}
	status, why := c.groupStatus()
	return status == state.GroupHeld && (why.Code.Has(reason.Urgent) || why.Code.Has(reason.NeedsRepair))
}

// markUnwantedGroups finds the groups that will not start because of an operator's request for them or for a prerequisite.
func (c *situation) markUnwantedGroups() {
	isUnwanted := func(j int) bool { return c.all[j].unwanted }
	for _, i := range c.constraints.order {
		g := c.all[i].group
		c.all[i].unwanted = c.all[i].conf == nil || g.Stopped || g.Halted != "" || g.Unmanaged && g.Epoch == 0 ||
			slices.ContainsFunc(edgesOf(c.constraints.with, i), isUnwanted) || slices.ContainsFunc(edgesOf(c.constraints.after, i), isUnwanted)
	}
}

// dependsOn reports whether group g must run with or after another group, directly or not.
func dependsOn(c *state.Config, g *state.GroupConfig, other ids.Group) bool {
	seen := map[ids.Group]bool{}
	for queue := slices.Concat(g.With, g.After); len(queue) > 0 && !seen[other]; queue = queue[1:] {
		if next := c.Group(queue[0]); !seen[queue[0]] {
			seen[queue[0]], queue = true, append(append(queue, next.With...), next.After...)
		}
	}
	return seen[other]
}

// unmetCapacityCondition returns what a failback waits for if it would take a slot that a group may need because it is down or
// must follow another group, or else an empty string.
//
// The group's own dependents do not count, because the failback itself stops them, and neither does a group that
// can take the slot which the failback frees.
func (c *situation) unmetCapacityCondition() string {
	x := c.v.get(c.best.Node)
	if x.maxGroups == 0 || c.group.Epoch == 0 || c.group.Owner.Node == c.best.Node || !c.conf.MovesBack() {
		return ""
	}
	count := x.groupCount
	for i := range c.all {
		o := &c.all[i]
		lacksSlot := i != c.at && o.group.Owner.Node != c.best.Node && !o.unwanted && (!o.placed || o.dormant)
		if !lacksSlot || !isAllowedOn(o.conf, o.group, c.best.Node) {
			continue
		}
		needsThatNode := o.group.Epoch == 0 && !isAllowedOn(o.conf, o.group, c.group.Owner.Node) || c.anchorNode(i) == c.best.Node
		if !needsThatNode || dependsOn(&c.s.Config, o.conf, c.group.Name) {
			continue
		}
		count++
		if count >= x.maxGroups {
			return "group " + string(o.group.Name) + ", which may need the room there, is running"
		}
	}
	return ""
}

// anchorNode returns the node to which colocation binds group i, as far as that is known yet, or "".
func (c *situation) anchorNode(i int) ids.Node {
	anchors := edgesOf(c.constraints.with, i)
	if len(anchors) == 0 {
		return ""
	}
	return cmp.Or(c.anchorNode(anchors[0]), c.all[anchors[0]].target())
}

// isPinned reports whether the group, or one that must stop before it, cannot be stopped.
func (p *placement) isPinned() bool { return p.unstoppable || p.pinnedBy != "" }

// LeavesForClients reports whether a group that is released for this reason is already of no use to its clients.
func LeavesForClients(why reason.Reason) bool { return why.Code.Has(reason.ServiceFailure) }

// AllowsPause reports whether a group that is released for this reason may take the time to pause its clients.
func AllowsPause(why reason.Reason) bool {
	return !LeavesForClients(why) && why.Code != reason.AfterGone && why.Get("pause") != "no"
}

// dependentReleaseReason returns the reason to release a group that must stop before this one. A pause would delay the failover of a
// group that has failed, and would be in vain for one that stays stopped.
func (p *placement) dependentReleaseReason() reason.Reason {
	why := reason.New(reason.AfterStops, "group", string(p.group.Name), "why", p.releaseReason.Text())
	if p.group.Stopped || !AllowsPause(p.releaseReason) {
		return why.With("pause", "no")
	}
	return why
}

// postponeBlockedRelease withdraws a release that would wait indefinitely for one dependent, so that the other dependents are not
// stopped in vain. A release remains if the group cannot go on serving anyway.
func (c *situation) postponeBlockedRelease() {
	if c.releaseReason.IsZero() {
		return
	}
	c.urgent = LeavesForClients(c.releaseReason) || c.v.get(c.group.Owner.Node).node.Leaving || !c.quorumShutdown.IsZero() ||
		slices.ContainsFunc(edgesOf(c.constraints.after, c.at), func(j int) bool { return c.all[j].urgent })
	if c.pinnedBy != "" && !c.urgent {
		c.releaseWait, c.releaseReason = c.dependentWaitReason(c.pinnedBy), reason.Reason{}
	}
}

func (p *placement) dependentWaitReason(dependent ids.Group) reason.Reason {
	wait := reason.New(reason.WaitsForAfterStop, "group", string(dependent), "why", p.releaseReason.Text())
	if LeavesForClients(p.releaseReason) {
		return wait.With("failure", string(p.releaseReason.Code))
	}
	return wait
}

// delayReleasesForDependents delays the release of each group until the groups that are ordered after it have stopped. The order
// also applies to groups that are still running under their former names.
func (c *situation) delayReleasesForDependents() {
	if c.constraints.followers == nil {
		return
	}
	instances := c.instancesByGroup()
	for j, followers := range c.constraints.followers {
		for _, p := range instances[c.all[j].group.Name] {
			for k := 0; k < len(followers) && !p.releaseReason.IsZero() && p.releaseWait.IsZero(); k++ {
				for _, dependent := range instances[c.all[followers[k]].group.Name] {
					if p.mustAwait(dependent, c.v) {
						p.releaseWait = p.dependentWaitReason(dependent.group.Name)
					}
				}
			}
		}
	}
}

// mustAwait reports whether the release of the group waits for the stop of a dependent. It does not if that cannot be requested
// because the dependent's owner is lost. A dependent that will not stop is awaited only on the same node, where it may be using the
// group's file systems, and not by a renamed group, whose other dependents are already down.
func (p *placement) mustAwait(dependent *placement, v nodeViews) bool {
	willStop := !dependent.unstoppable && !dependent.staysOnOwner()
	mayUseGroup := p.conf != nil && dependent.group.Owner.Node == p.group.Owner.Node
	return dependent.group.Epoch != 0 && v.canRevoke(dependent.group) && (willStop || mayUseGroup)
}

// instancesByGroup returns, for each configured group, its placement and those of the removed groups that it is waiting to replace.
func (c *situation) instancesByGroup() map[ids.Group][]*placement {
	out := make(map[ids.Group][]*placement, len(c.all))
	for i := range c.all {
		p := &c.all[i]
		name := p.group.Name
		if p.conf == nil {
			if heirs := heirsOf(&c.s, p.group); len(heirs) > 0 && heirs[0].Epoch == 0 {
				name = heirs[0].Name
			}
		}
		out[name] = append(out[name], p)
	}
	return out
}

// findStrandedCompanions records, for each of the group's nodes, the groups that must run with it and could not run there.
func (c *situation) findStrandedCompanions() {
	companions := c.wantedCompanions()
	if len(companions) == 0 {
		return
	}
	c.stranded = map[ids.Node][]ids.Group{}
	for _, n := range c.conf.Nodes {
		x := c.v.get(n)
		if x == nil {
			continue
		}
		count := x.groupCount - c.countDisplaced(n)
		if c.group.Owner.Node != n {
			count++
		} else if x.maxGroups > 0 {
			count -= c.countLocalFollowers(companions)
		}
		for _, i := range companions {
			g := c.all[i].group
			switch arrives := g.Owner.Node != n; {
			case !c.canAccompany(i, n), arrives && x.maxGroups > 0 && count >= x.maxGroups:
				c.stranded[n] = append(c.stranded[n], g.Name)
			case arrives:
				count++
			}
		}
	}
}

// countLocalFollowers counts the groups on this group's node, other than its companions, that would stop for its move. If their slots
// counted against that node, stopping them would remove the reason for the move, and starting them would restore it.
func (c *situation) countLocalFollowers(companions []int) (count int) {
	for i := range c.all {
		o := &c.all[i]
		if o.conf != nil && o.group.Owner.Node == c.group.Owner.Node && !slices.Contains(companions, i) && c.stopsForMove(o) {
			count++
		}
	}
	return count
}

// wantedCompanions returns the groups that should run, and must do so with this group or with another of its companions.
func (c *situation) wantedCompanions() (list []int) {
	if len(edgesOf(c.constraints.companions, c.at)) == 0 {
		return nil
	}
	seen := make([]bool, len(c.all))
	list = []int{c.at}
	for k := 0; k < len(list); k++ {
		for _, i := range c.constraints.companions[list[k]] {
			if !seen[i] && !c.all[i].unwanted {
				seen[i], list = true, append(list, i)
			}
		}
	}
	return list[1:]
}

// canAccompany reports whether group i, which has not been placed yet, could run on node n if this group did.
func (c *situation) canAccompany(i int, n ids.Node) bool {
	o := &c.all[i]
	if o.isPinned() {
		return o.group.Owner.Node == n
	}
	isOutOfSync := func() bool { _, behind := c.s.OutOfSyncResource(o.conf, n); return behind != nil }
	if !isAllowedOn(o.conf, o.group, n) || hasFailedOn(o.group, n) || isOutOfSync() {
		return false
	}
	if o.group.Owner.Node != n && !c.v.get(n).unfinishedStopExclusion(&c.s, o.conf).IsZero() {
		return false
	}
	return !slices.ContainsFunc(c.constraints.with[i], func(j int) bool {
		anchor := &c.all[j]
		if j == c.at || len(c.constraints.with[j]) > 0 { // Such an anchor chooses no node itself.
			return false
		}
		at := anchor.target()
		mayFollow := !anchor.placed && !anchor.isPinned() && anchor.conf.Failback && isAllowedOn(anchor.conf, anchor.group, n) && anchor.isPreferred(n, at)
		return at != "" && at != n && !mayFollow
	})
}

// isAllowedOn reports whether the configuration and the operator allow group g on node n.
func isAllowedOn(conf *state.GroupConfig, g *state.Group, n ids.Node) bool {
	return slices.Contains(conf.Nodes, n) && barringRestriction(g, n) == state.Unrestricted
}

func hasFailedOn(g *state.Group, n ids.Node) bool {
	return slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Node == n && f.ExcludesNode() })
}

func (c *situation) remarkStrandedCompanion(n ids.Node) reason.Reason {
	if n == c.group.Owner.Node {
		return reason.Reason{}
	}
	for _, g := range c.stranded[n] {
		if !slices.Contains(c.stranded[c.best.Node], g) {
			return reason.New(reason.WithStranded, "group", string(g), "node", string(n))
		}
	}
	return reason.Reason{}
}

// staysForCompanion explains a failback that does not happen because a colocated group could not follow.
func (c *situation) staysForCompanion() reason.Reason {
	for _, x := range c.verdicts {
		if x.Reason.Code == reason.WithStranded && c.conf.Failback && c.releaseReason.IsZero() && c.isPreferred(x.Node, c.group.Owner.Node) {
			return x.Reason
		}
	}
	return reason.Reason{}
}
