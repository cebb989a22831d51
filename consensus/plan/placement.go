package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// placement is the planner's working record for one group: the node that should own the group, a verdict on
// every node in the group's list, and the reasons to release the group or to wait.
type placement struct {
	group *state.Group
	conf  *state.GroupConfig // nil if the group has been removed from the configuration
	// best is the node that should own the group, or zero if no node may. bestReason explains the choice.
	best       ids.Incarnation
	bestReason reason.Reason
	// waitReason, if set, explains why the group is not granted or moved to best yet.
	waitReason reason.Reason
	// releaseReason, if set, is why the owner must release the group. releaseWait, if set, names a dependent
	// group that must stop first.
	releaseReason, releaseWait reason.Reason
	// lossWait is set if the group stays on its owner although it is due to move, because that would lose data.
	lossWait reason.Reason
	// quorumShutdown is set if clean shutdowns are about to end quorum (see quorumShutdownReason).
	quorumShutdown    reason.Reason
	verdicts          []Verdict
	connectivity      *connectivityRanking
	connectivityCache *connectivityCache // shared by all placements
	clients           clientTally
	preferences       preferences
	// readRank ranks the nodes of a read group, and lower is better. It is nil for any other group.
	readRank map[ids.Node]int
	// checksWaivedOn is a node that its cloned health checks do not exclude (see nodeLeftInVain).
	checksWaivedOn ids.Node
	// failbackPending is what must still be shown about the best node before the group may fail back to it.
	failbackPending string
	// reportsOverdue is true if the group has had no owner for at least ReplicaReportTimeout.
	reportsOverdue bool
	// needsDrainedNode is true if the group is down only because a node is drained.
	needsDrainedNode bool
	// avoided lists the nodes that run or are about to run a group that this group's anti-colocation
	// constraints name. displaced lists the nodes that run a group whose constraints name this group, and which
	// would therefore have to leave. idle is true if this group would not start even if its node were free (see
	// constraints.wouldNotStartNow).
	avoided, displaced []neighbour
	idle               bool
	// dormant is true if the group is idle for a reason that lasts (see constraints.isDormant, isFailoverBlocked and lastingWait).
	dormant bool
	// unwanted is true if the group will not start until an operator acts. Unlike dormant, it is known before any group is placed.
	unwanted bool
	// stopBlocked is true if the group's stop has failed and nothing will end its ownership. unstoppable is also true if the group is
	// unmanaged. pinnedBy names an unstoppable group that must stop before this one.
	stopBlocked, unstoppable bool
	pinnedBy                 ids.Group
	// urgent is true if the group must be released and cannot go on serving.
	urgent bool
	// stranded lists, for each node, the groups that must run with this one and could not run there.
	stranded map[ids.Node][]ids.Group
	// missingResource is the result of findMissingResource.
	missingResource reason.Reason
	// placed is true once the other fields are complete.
	placed bool
}

// lastingWait is how long other groups leave room for an unowned group that waits for something else. It outlasts the waits of an
// ordinary failover. A longer one may never end, for example if a former owner that cannot be fenced holds one of its resources.
const lastingWait = ReplicaReportTimeout + 5*time.Second

// computePlacements returns a placement for each of the groups, owned or not, in the same order.
func computePlacements(s state.State, f Facts, v nodeViews, groups []*state.Group) []placement {
	v.computeExclusions(s, f)
	v.fillGroupCounts(s)
	if len(groups) == 0 {
		return nil
	}
	out := make([]placement, len(groups))
	cache, quorumShutdown := new(connectivityCache), quorumShutdownReason(s, f)
	for i, g := range groups {
		out[i] = placement{group: g, conf: s.Config.Group(g.Name), connectivityCache: cache}
		if conf := out[i].conf; conf == nil || !conf.KeepWithoutQuorum {
			out[i].quorumShutdown = quorumShutdown
		}
	}
	c := &situation{s: s, f: f, v: v, reserved: s.Contested(), constraints: buildConstraints(out), all: out}
	if c.constraints.with != nil || hasGroupLimits(&s) {
		c.markPinnedGroups()
		c.markUnwantedGroups()
	}
	for _, i := range c.constraints.order {
		c.placement, c.at = &out[i], i
		c.place()
	}
	c.delayReleasesForDependents()
	return out
}

// place fills in the placement of one group. The groups on which it depends must have been placed.
func (c *situation) place() {
	g := c.group
	if c.conf != nil {
		c.reportsOverdue = len(c.s.Replicas) > 0 && g.Epoch == 0 && c.f.outage(g).Unowned >= ReplicaReportTimeout &&
			reservationWaitReason(&c.s, c.conf, c.reserved).IsZero()
		if c.conf.ClientCheck != nil {
			c.clients = tallyClientCheck(&c.s, c.f, c.v, g)
		}
		c.constraints.fillAvoidedAndDisplaced(c.all, c.at)
		c.missingResource = c.findMissingResource()
		c.findStrandedCompanions()
		c.rankReadNodes(&c.s, c.all)
		c.rankByPreferences()
		c.chooseNode()
		c.checksWaivedOn = c.nodeLeftInVain(&c.s)
		if c.checksWaivedOn != "" {
			c.verdicts, c.needsDrainedNode = nil, false
			c.chooseNode()
		}
	}
	if (g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted) && c.v.canRevoke(g) {
		c.releaseReason = c.findReleaseReason(c.s, c.f, c.v, c.reserved, c.constraints, c.all, c.at)
		c.postponeLossyRelease()
		c.postponeBlockedRelease()
	}
	c.dormant, c.placed = c.constraints.isDormant(c.all, c.at) || c.isFailoverBlocked(), true
	c.idle = c.constraints.wouldNotStartNow(c.all, c.at)
	c.dormant = c.dormant || c.idle && c.f.outage(g).Unowned >= lastingWait
	c.reserveSlot(c.v)
}

// candidateOrder returns the group's nodes in order of preference, ignoring connectivity. The target of an
// operator's move comes first. The rest are ordered by a failed replacement, the client check, recent failures, replica score,
// degraded replicas, the colocated groups that could not follow, the need to displace another group, a resource
// that the owner cannot start, their rank for a read group, the preferences, and finally their configured order.
func (p *placement) candidateOrder(s *state.State) []ids.Node {
	// Nodes on which the group recently failed come last. For example, a service that lost its NIC must not be
	// tried first on the node where the NIC is missing.
	order := slices.Clone(p.conf.Nodes)
	if g := p.group; g.Epoch == 0 && g.StopFence != nil {
		order = moveToBack(order, g.StopFence.Node) // Another failed stop there would block the group (rule 22).
	}
	slices.SortStableFunc(order, func(a, b ids.Node) int {
		reachability := cmp.Or(p.replacementRank(a)-p.replacementRank(b), p.clientCheckRank(a)-p.clientCheckRank(b))
		if reachability != 0 && p.ranksByClientCheckFirst() {
			return reachability
		}
		if d := p.failureRank(a) - p.failureRank(b); d != 0 {
			return d
		}
		return cmp.Or(cmp.Compare(p.replicaScore(s, b), p.replicaScore(s, a)), reachability, p.countDegradedReplicas(s, a)-p.countDegradedReplicas(s, b),
			len(p.stranded[a])-len(p.stranded[b]), p.displacementPenalty(a)-p.displacementPenalty(b),
			p.missingResourcePenalty(a)-p.missingResourcePenalty(b), p.compareReadNodes(s, a, b), p.preferences.compare(a, b))
	})
	order = moveToFront(order, p.promisedNode())
	order = moveToFront(order, p.moveTarget())
	hasFailedReplacement := p.group.Epoch == 0 && slices.ContainsFunc(order, func(n ids.Node) bool { return p.failedReplacement(n) != nil })
	if !p.missingResource.IsZero() || hasFailedReplacement {
		return order // A node whose drain is suspended is still better than one that cannot start a resource.
	}
	return moveToBack(order, s.Drain.Node) // Even if its drain is suspended, it may go down at any time.
}

func moveToBack(order []ids.Node, n ids.Node) []ids.Node {
	if i := slices.Index(order, n); i >= 0 {
		return append(slices.Delete(order, i, i+1), n)
	}
	return order
}

// failurePenalty returns 1 if the group left node n or is excluded from it because of a failure, and 0
// otherwise.
func failurePenalty(g *state.Group, n ids.Node) int {
	if slices.ContainsFunc(g.Failures, penalizesNodeFunc(n)) {
		return 1
	}
	return 0
}

// penalizesNodeFunc returns a function that reports whether a failure ranks node n after the other nodes.
func penalizesNodeFunc(n ids.Node) func(state.Failure) bool {
	return func(f state.Failure) bool { return f.Node == n && (f.Away || f.ExcludesNode()) }
}

// computeExclusions fills in each node's excluded, eligible and quarantine reasons, which are the same for all
// groups.
func (v nodeViews) computeExclusions(s state.State, f Facts) {
	for i := range v {
		v[i].excluded, v[i].eligible = v[i].exclusion(s, f), reason.New(reason.Eligible, "node", string(v[i].node.Name))
		v[i].quarantine = s.QuarantineReason(v[i].node)
	}
}

// exclusion returns the reason why the node may not own any group, or the zero Reason.
func (x *nodeView) exclusion(s state.State, f Facts) reason.Reason {
	name := x.node.Name
	n := string(name)
	barring := x.restrictions.Forbidding(state.ActLastResort)
	switch {
	case x.node.Role != state.Member:
		return reason.New(reason.NodeWitness, "node", n)
	case (x.isMarkedForFencing() || !x.present) && !x.rejoinReason().IsZero():
		return x.rejoinReason()
	case x.isMarkedForFencing() && s.OpenFence(name, x.node.Up.Boot) != nil:
		return reason.New(reason.NodeFencing, "node", n)
	case x.isMarkedForFencing():
		return x.fencedReason()
	case x.node.Left || x.node.Leaving || x.fact.Leaving:
		return reason.New(reason.NodeLeft, "node", n)
	case x.node.Up.Gen == 0:
		return reason.New(reason.NodeNotUp, "node", n)
	case barring.WithoutDrain() != 0:
		return x.restrictionReason(&f, barring.WithoutDrain().Dominant(), nil)
	case !x.present || x.lost:
		return reason.New(reason.NodeLost, "node", n, "why", x.describeAbsence())
	case lacksRequiredWatchdog(s, x.node):
		return reason.New(reason.WatchdogMissing, "node", n)
	case s.HasPendingPowerOff(name):
		return reason.New(reason.LateAttempt, "node", n)
	case x.markedForFencing || hasOpenFenceWithDevice(s, name):
		return reason.New(reason.NodeFencing, "node", n)
	}
	return x.restrictionReason(&f, barring.First(), nil) // A drain comes last, so that it implies that nothing else excludes the node.
}

// hasOpenFenceWithDevice reports whether the node has an open fence with a fence device. The machine may still have to
// be powered off to confirm the fence of an earlier boot, and that is refused once the new boot owns a group.
// So the new boot is granted nothing until the fence is confirmed, which normally takes only one of its
// heartbeats.
func hasOpenFenceWithDevice(s state.State, name ids.Node) bool {
	for i := range s.Fences {
		if f := &s.Fences[i]; f.IsOpen() && f.Target.Node == name && len(f.Devices) > 0 {
			return true
		}
	}
	return false
}

// Explanations of why a node is not present.
const (
	neverHeardText  = "no heartbeat has been received from it yet"
	unannouncedText = "it has rebooted and has not rejoined the cluster yet"
)

// describeAbsence explains why the node is lost or not present.
func (x nodeView) describeAbsence() string {
	if !x.lostReason.IsZero() {
		return x.lostReason.Text()
	}
	if !x.fact.Ever {
		return neverHeardText
	}
	if !x.fact.Silent {
		return unannouncedText
	}
	return "no heartbeat for " + formatDuration(x.fact.Age)
}

// revokeOps returns a Revoke for each group that must be released and is not waiting for a dependent group to
// stop.
func revokeOps(placements []placement) []Op {
	var ops []Op
	for _, p := range placements {
		if g := p.group; !p.releaseReason.IsZero() && p.releaseWait.IsZero() {
			timeout := max(g.HeldStop, time.Second)
			if p.conf != nil {
				// The owner of a running group adopts a longer timeout from a new configuration.
				timeout = max(timeout, p.conf.StopTimeout)
			}
			ops = append(ops, Op{"revoke/" + string(g.Name), state.Revoke{Group: g.Name, Epoch: g.Epoch, Why: p.releaseReason, For: timeout}})
		}
	}
	return ops
}

// switchoverTargets returns the next owner of each healthy group that is being revoked, so that the next owner
// can prepare in advance.
func switchoverTargets(placements []placement) map[ids.Group]ids.Node {
	out := map[ids.Group]ids.Node{}
	for _, p := range placements {
		if p.releaseReason.IsZero() || !p.releaseWait.IsZero() || p.best.IsZero() || p.best.Node == p.group.Owner.Node {
			continue
		}
		if p.releaseReason.Code.Has(reason.PreparesTarget) {
			out[p.group.Name] = p.best.Node
		}
	}
	return out
}

// findReleaseReason returns the reason why the owner must release the group, or the zero Reason if it keeps the
// group.
func (p *placement) findReleaseReason(s state.State, f Facts, v nodeViews, reserved state.Reserved, r constraints, all []placement, at int) reason.Reason {
	x := v.get(p.group.Owner.Node)
	owner := string(x.node.Name)
	evicting := s.Restrictions(x.node, p.group).Forbidding(state.ActKeep).First()
	switch {
	case p.conf == nil:
		return reason.New(reason.Removed)
	case s.IsUnmanaged(p.group):
		return reason.Reason{}
	case p.group.Stopped:
		return stoppedReason(&s, p.group)
	case x.node.Leaving:
		return reason.New(reason.CleanStop, "node", owner)
	case evicting != state.Unrestricted && !evicting.IsOfGroup():
		return x.restrictionReason(&f, evicting, p.group)
	case !p.quorumShutdown.IsZero():
		return p.quorumShutdown
	case evicting != state.Unrestricted:
		return x.restrictionReason(&f, evicting, p.group)
	case !slices.Contains(p.conf.Nodes, x.node.Name) && p.lossWait.IsZero():
		return reason.New(reason.NodeNotListed, "node", owner)
	case !state.SameResources(p.group.Held, p.conf.Resources) && !s.AwaitsResourceRelease(p.group, reserved):
		return reason.New(reason.ConfigChanged)
	}
	if why := r.releaseReason(s, all, at, x.node.Name); !why.IsZero() {
		return why
	}
	if why := p.overdueReleaseReason(s, f, v); !why.IsZero() {
		return why
	}
	if why := p.replicaReleaseReason(&s); !why.IsZero() {
		return why
	}
	if why := p.evacuationReason(&s, &f, x); !why.IsZero() {
		return why
	}
	switch {
	case p.best.IsZero() || p.best.Node == x.node.Name || !p.waitReason.IsZero():
		return reason.Reason{}
	case !x.self && x.fact.Age > 2*timingOf(s).Interval:
		return reason.Reason{} // The owner may have just failed, and other groups would stop for a move that never happens.
	case p.group.MoveTo == p.best.Node && p.lossWait.IsZero():
		return reason.New(reason.Moved, "node", string(p.best.Node))
	case p.group.Why.Code == reason.PowerOffRisked && x.excluded.Code == reason.LateAttempt:
		return x.excluded
	}
	isAlone := f.Vote != nil && f.Vote.Holder == x.node.Name // It keeps the vote only while its peer is not fit.
	if full := x.diskSpaceExclusion(p.group); !full.IsZero() && failurePenalty(p.group, p.best.Node) == 0 && !isAlone {
		return full
	}
	if why := p.clientCheckReleaseReason(); !why.IsZero() {
		return why
	}
	if !p.missingResource.IsZero() && p.failedReplacement(p.best.Node) == nil {
		return p.missingResource
	}
	if worse, left := p.connectivity.moveReason(x.node.Name, p.best.Node); !worse.IsZero() {
		if left > 0 {
			return reason.Reason{}
		}
		return worse
	}
	if why := p.readMoveReason(x.node.Name); !why.IsZero() {
		return why
	}
	if why := p.separationReason(); !why.IsZero() {
		return why
	}
	if p.conf.Failback && p.isPreferred(p.best.Node, x.node.Name) && p.unmetFailbackCondition(x.node.Name) == "" {
		return reason.New(reason.Failback, "node", string(p.best.Node))
	}
	return reason.Reason{}
}

// isPreferred reports whether the group prefers node a to node b, by recent failures and then by configured
// order. It returns false if an operator has moved the group to b.
func (p *placement) isPreferred(a, b ids.Node) bool {
	if p.group.MoveTo == b {
		return false
	}
	if d := failurePenalty(p.group, a) - failurePenalty(p.group, b); d != 0 {
		return d < 0
	}
	return slices.Index(p.conf.Nodes, a) < slices.Index(p.conf.Nodes, b)
}

// grantOps returns a Grant to the best node for each unowned group that should run and has nothing to wait for.
func grantOps(s state.State, placements []placement) []Op {
	var ops []Op
	for _, p := range placements {
		g := p.group
		if g.Epoch != 0 || g.Stopped || g.Halted != "" || p.conf == nil || p.best.IsZero() || !p.waitReason.IsZero() {
			continue
		}
		ops = append(ops, Op{"grant/" + string(g.Name), state.Grant{Group: g.Name, To: p.best, Revision: s.Revision, Why: p.bestReason}})
	}
	return ops
}

// A failback stops a service that works, so it requires positive knowledge of the preferred node. A failover does not,
// because trying an unknown node is better than having no service.

// Inspection is the result of the leader's latest check of which nodes could start the groups that have failback enabled.
type Inspection struct {
	// Revision is the revision of the configuration that was checked.
	Revision uint64 `json:"revision,omitempty"`
	// Passed lists the checks that found the group's storage and programs in place.
	Passed []PassedCheck `json:"passed,omitempty"`
}

// PassedCheck says that one incarnation of a node has everything that a group needs.
type PassedCheck struct {
	Group ids.Group       `json:"group"`
	Node  ids.Incarnation `json:"node"`
}

// NeedsFailbackInspection reports whether a group fails back only to nodes that have passed an inspection. Virtual IPs and
// replicated resources do not need one, because every node reports on them continuously. The exception is a virtual
// IP that is announced with BGP, because a node that has just booted may not have a BGP session yet.
func NeedsFailbackInspection(g *state.GroupConfig) bool {
	return g.MovesBack() && slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
		return r.IP == nil && r.Copies == "" || r.AnnouncedWithBGP()
	})
}

// unmetFailbackCondition returns the condition for which a failback to the best node is waiting, or an empty string.
func (p *placement) unmetFailbackCondition(owner ids.Node) string {
	return cmp.Or(p.unmetClientCheckCondition(), p.connectivity.unmetFailbackCondition(p.best.Node, owner), p.failbackPending)
}

// missingFailbackEvidence returns what must still be shown about the best node before a failback, or an empty
// string.
func (p *placement) missingFailbackEvidence(s *state.State, x *Inspection) string {
	switch {
	case x == nil || !p.conf.MovesBack():
	case len(p.connectivity.nics) > 0 && !p.connectivity.byNode[p.best.Node].carriersKnown:
		return "that node has reported the state of its network interfaces"
	case NeedsFailbackInspection(p.conf) && (x.Revision != s.Revision || !slices.Contains(x.Passed, PassedCheck{p.conf.Name, p.best})):
		return "a check has found the group's storage and programs there"
	}
	return ""
}
