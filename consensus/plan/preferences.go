package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file implements 'prefer_apart' and 'recover_with'. They rank nodes, and neither exclude a node nor delay a grant.

// preferences is what the two preferences say about the nodes of one group. Its zero value ranks all nodes equally.
type preferences struct {
	// avoided lists the groups in this group's 'prefer_apart' that run on each node or are about to.
	avoided map[ids.Node][]ids.Group
	// avoiding names a group on each node that would move away if this group came there.
	avoiding map[ids.Node]ids.Group
	// endangered names a group for each node that might not run if this group came there.
	endangered map[ids.Node]ids.Group
	// recoveryNode runs the group in 'recover_with'. It ranks after keptNode, which is the owner of a group that is not stopping.
	recoveryNode, keptNode ids.Node
	// unfollowable marks the nodes that a group which recovers with this one would avoid.
	unfollowable map[ids.Node]bool
	// fencedNode was fenced because the group did not stop there. Rule 22 outranks the preferences.
	fencedNode ids.Node
}

// apply reports whether any preference concerns the group.
func (r *preferences) apply() bool { return r.endangered != nil }

// compare orders two nodes, the better one first.
func (r *preferences) compare(a, b ids.Node) int {
	if !r.apply() {
		return 0
	}
	return cmp.Or(
		trueFirst(a != r.fencedNode, b != r.fencedNode),
		trueFirst(r.endangered[a] == "", r.endangered[b] == ""),
		trueFirst(a == r.keptNode, b == r.keptNode),
		trueFirst(a == r.recoveryNode, b == r.recoveryNode),
		len(r.avoided[a])-len(r.avoided[b]),
		trueFirst(!r.unfollowable[a], !r.unfollowable[b]),
		trueFirst(r.avoiding[a] == "", r.avoiding[b] == ""))
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// rankByPreferences fills in c.preferences. The groups in 'prefer_apart' must have been placed.
func (c *situation) rankByPreferences() {
	avoiding := edgesOf(c.constraints.shunnedBy, c.at)
	if c.conf.Failback || c.conf.ReplicaOf != nil {
		avoiding = nil // The group would come to its best node later anyway.
	}
	if !c.conf.HasPreferences() && len(avoiding)+len(edgesOf(c.constraints.recovering, c.at)) == 0 {
		return
	}
	r, owner := &c.preferences, c.group.Owner.Node
	r.avoided, r.avoiding = map[ids.Node][]ids.Group{}, map[ids.Node]ids.Group{}
	for _, j := range c.constraints.preferApart[c.at] {
		if o := &c.all[j]; !o.dormant {
			r.avoided[o.target()] = append(r.avoided[o.target()], o.group.Name)
		}
	}
	for _, j := range avoiding {
		if o := &c.all[j]; o.staysOnOwner() && o.group.Owner.Node != owner && !c.stopsForMove(o) {
			r.avoiding[o.group.Owner.Node] = o.group.Name
		}
	}
	r.recoveryNode = c.findRecoveryNode()
	if r.recoveryNode != "" && c.staysOnOwner() {
		r.keptNode = owner
	}
	if g := c.group; g.Epoch == 0 && g.StopFence != nil {
		r.fencedNode = g.StopFence.Node
	}
	r.unfollowable, r.endangered = c.findUnfollowableNodes(), c.findEndangeredGroups()
}

// stopsForMove reports whether a move of this group stops o. The move must not depend on the state of such a group, or it would be
// withdrawn and begun again forever.
func (c *situation) stopsForMove(o *placement) bool {
	return dependsOn(&c.s.Config, o.conf, c.group.Name)
}

func (c *situation) findUnfollowableNodes() map[ids.Node]bool {
	out := map[ids.Node]bool{}
	for _, j := range c.constraints.recovering[c.at] {
		o := &c.all[j]
		for _, n := range c.conf.Nodes {
			out[n] = out[n] || !isAllowedOn(o.conf, o.group, n) || failurePenalty(o.group, n) > 0
		}
	}
	return out
}

// failureRank is like failurePenalty, but forgives the recovery node a failed health check from before the group's latest run.
func (p *placement) failureRank(n ids.Node) int {
	counts := func(f state.Failure) bool { return f.Node == n && (f.Start || f.Index > uint64(p.group.LastEpoch)) }
	if n == p.preferences.recoveryNode && !slices.ContainsFunc(p.group.Failures, counts) {
		return 0
	}
	return failurePenalty(p.group, n)
}

// findRecoveryNode returns the node that 'recover_with' favors for the group's next start, or "" if there is none.
func (c *situation) findRecoveryNode() ids.Node {
	partner, owner := c.s.Group(c.conf.RecoverWith), c.group.Owner.Node
	switch {
	case partner == nil || !c.s.IsRunning(partner):
		return ""
	case !c.staysOnOwner() && !isRecoveryReason(c.group.Why):
		return ""
	case c.staysOnOwner() && len(c.preferences.avoided[owner]) > 0 && c.exclusion(owner).IsZero():
		return "" // Its next move is for 'prefer_apart'.
	}
	return partner.Owner.Node
}

// isRecoveryReason reports whether a group that was released for this reason was interrupted without a request to stop or move it.
func isRecoveryReason(why reason.Reason) bool {
	return !why.IsZero() && !slices.Contains([]reason.Code{reason.Moved, reason.MovesApart, reason.RanAlready,
		reason.Removed, reason.GroupStopped, reason.GroupStartFalse, reason.NeedsStartFalse, reason.BesideStopped}, why.Code)
}

// findEndangeredGroups returns the value of preferences.endangered.
func (c *situation) findEndangeredGroups() map[ids.Node]ids.Group {
	out := map[ids.Node]ids.Group{}
	movers := append(c.wantedCompanions(), c.at)
	for _, n := range c.conf.Nodes {
		if n != c.group.Owner.Node && c.v.get(n) != nil {
			out[n] = cmp.Or(c.conflictingGroup(movers, n), c.crowdedOutGroup(movers, n))
		}
	}
	return out
}

// conflictingGroup returns a companion among the movers that could not run on node n, or a group that the movers would keep off that
// node through 'apart'. It returns "" if there is neither.
func (c *situation) conflictingGroup(movers []int, n ids.Node) ids.Group {
	isThere := func(j int) bool { return c.all[j].target() == n || c.all[j].needsNode(c.v, n) }
	for _, i := range movers {
		if k := slices.IndexFunc(c.constraints.avoidedBy[i], isThere); k >= 0 {
			return c.all[c.constraints.avoidedBy[i][k]].group.Name
		}
		o := &c.all[i]
		if i != c.at && (slices.ContainsFunc(c.constraints.apart[i], isThere) || !o.startBlockerReason(c.f, n).IsZero() ||
			!o.replicaExclusion(&c.s, n).IsZero()) {
			return o.group.Name
		}
	}
	return ""
}

// crowdedOutGroup returns a group that needs node n and would find it at its group limit after the movers, or "" if there is none.
func (c *situation) crowdedOutGroup(movers []int, n ids.Node) ids.Group {
	x := c.v.get(n)
	count := x.groupCount + len(movers)
	for i := 0; i < len(c.all) && x.maxGroups > 0; i++ {
		o := &c.all[i]
		hasSlot := o.placed && !o.dormant || o.group.Owner.Node == n
		if hasSlot || slices.Contains(movers, i) || !o.needsNode(c.v, n) {
			continue
		}
		count++
		if count > x.maxGroups {
			return o.group.Name
		}
	}
	return ""
}

// needsNode estimates, for a group that may not have been placed yet, whether it should run and has no node other than n.
func (p *placement) needsNode(v nodeViews, n ids.Node) bool {
	isAlternative := func(other ids.Node) bool {
		x := v.get(other)
		return other != n && x != nil && x.excluded.IsZero() && x.groupLimitExclusion(p.group, 0).IsZero() &&
			isAllowedOn(p.conf, p.group, other) && !hasFailedOn(p.group, other)
	}
	return !p.unwanted && !p.isPinned() && isAllowedOn(p.conf, p.group, n) && !slices.ContainsFunc(p.conf.Nodes, isAlternative)
}

// promisedNode returns the node for which a working group that the preferences concern has been stopped, or "". The stop changes the ranking,
// for example by freeing the nodes of the group's dependents, which must not send the group back to where it was.
func (p *placement) promisedNode() ids.Node {
	why := p.group.Why
	if why.Code == reason.MovesApart || why.Code == reason.Failback && p.preferences.apply() {
		return ids.Node(why.Get("node"))
	}
	return ""
}

// unmetPreferenceCondition returns what a separation or a failback waits for because of the preferences, or an empty string.
func (c *situation) unmetPreferenceCondition() string {
	owner, best := c.group.Owner.Node, c.best.Node
	if c.group.Epoch == 0 || best == owner {
		return ""
	}
	// The other group may need this one on its node until it has started.
	isUp := func(o *placement) bool {
		return o.group.Phase == state.PhaseStarted && o.staysOnOwner() && o.group.RestartAt == 0 && !c.v.isOwnerFailing(o.group)
	}
	for _, j := range edgesOf(c.constraints.recovering, c.at) {
		if o := &c.all[j]; !o.unwanted && !isUp(o) && !c.stopsForMove(o) {
			return o.startCondition()
		}
	}
	for _, j := range edgesOf(c.constraints.preferApart, c.at) {
		if o := &c.all[j]; o.target() == owner && !o.dormant && !isUp(o) {
			return o.startCondition()
		}
	}
	if avoided := c.preferences.avoided; len(avoided[best]) > len(avoided[owner]) {
		return "group " + string(avoided[best][0]) + " has left that node"
	}
	// Otherwise this group would move twice for each failure of the other.
	for _, j := range edgesOf(c.constraints.preferApart, c.at) {
		if o := &c.all[j]; o.dormant && !o.unwanted && isAllowedOn(o.conf, o.group, best) && !c.isBestNodeLessShared() {
			return o.startCondition()
		}
	}
	return ""
}

func (p *placement) startCondition() string { return "group " + string(p.group.Name) + " has started" }

// isBestNodeLessShared reports whether the best node has fewer of the groups in 'prefer_apart' than the owner.
func (p *placement) isBestNodeLessShared() bool {
	return !p.best.IsZero() && len(p.preferences.avoided[p.best.Node]) < len(p.preferences.avoided[p.group.Owner.Node])
}

// separationObstacle explains why an owned group does not move to its best node for 'prefer_apart' now. It returns an empty string if
// the group does.
func (p *placement) separationObstacle() string {
	owner, best := p.group.Owner.Node, p.best.Node
	switch {
	case p.group.MoveTo == owner:
		return "an operator moved it there; to end that, run: picket group cleanup " + string(p.group.Name)
	case !p.isBestNodeLessShared(), failurePenalty(p.group, best) > 0, p.preferences.endangered[best] != "",
		len(p.stranded[best]) > len(p.stranded[owner]):
		return "no other node is suitable"
	case p.group.StopFence != nil:
		return "its latest stop failed, and another failed stop would keep it down"
	case !p.waitReason.IsZero():
		return p.waitReason.Text()
	}
	if until := p.unmetFailbackCondition(owner); until != "" {
		return "it moves to " + string(best) + " once " + until
	}
	return ""
}

// separationReason returns the reason to move a running group away from a group in its 'prefer_apart', or the zero Reason.
func (p *placement) separationReason() reason.Reason {
	avoided := p.preferences.avoided[p.group.Owner.Node]
	if len(avoided) == 0 || p.group.Phase != state.PhaseStarted || p.separationObstacle() != "" {
		return reason.Reason{}
	}
	return reason.New(reason.MovesApart, "node", string(p.best.Node), "other", string(avoided[0]))
}

// sharesNode explains why a running group is on the same node as a group in its 'prefer_apart'.
func (c *situation) sharesNode() reason.Reason {
	owner := c.group.Owner.Node
	avoided := c.preferences.avoided[owner]
	if len(avoided) == 0 || !c.releaseReason.IsZero() {
		return reason.Reason{}
	}
	return reason.New(reason.SharesNode, "node", string(owner), "other", string(avoided[0]),
		"why", cmp.Or(c.separationObstacle(), "the heartbeats of that node are late"))
}

// preferenceChoiceReason returns the preference that favors the best node over another eligible node, or the zero Reason.
func (p *placement) preferenceChoiceReason() reason.Reason {
	best := p.best.Node
	if best == p.preferences.recoveryNode {
		return reason.New(reason.RecoversWith, "node", string(best), "other", string(p.conf.RecoverWith))
	}
	for _, x := range p.verdicts {
		if other := p.repellingGroup(x.Node); x.Is == VerdictEligible && other != "" {
			return reason.New(reason.PlacedApart, "node", string(best), "other", string(other))
		}
	}
	return reason.Reason{}
}

// repellingGroup returns a group because of which 'prefer_apart' ranks node n after the best node, or "".
func (p *placement) repellingGroup(n ids.Node) ids.Group {
	switch r := &p.preferences; {
	case len(r.avoided[n]) > len(r.avoided[p.best.Node]):
		return r.avoided[n][0]
	case r.avoiding[p.best.Node] == "":
		return r.avoiding[n]
	}
	return ""
}

func (c *situation) remarkPreference(n ids.Node) reason.Reason {
	switch r := &c.preferences; {
	case n == c.group.Owner.Node:
	case r.endangered[n] != "":
		return reason.New(reason.NodeNeeded, "node", string(n), "other", string(r.endangered[n]))
	case n == r.recoveryNode && r.keptNode != "":
		return reason.New(reason.WouldRecoverWith, "node", string(n), "other", string(c.conf.RecoverWith))
	case c.repellingGroup(n) != "":
		return reason.New(reason.PrefersApart, "node", string(n), "other", string(c.repellingGroup(n)))
	}
	return reason.Reason{}
}
