package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// situation is what the rules that place one group, or describe its status, can consult.
type situation struct {
	*placement
	s state.State
	f Facts
	v nodeViews
	// The remaining fields are set only while the groups are placed. at is the index of the placement in all.
	reserved    state.Reserved
	constraints constraints
	all         []placement
	at          int
}

// A nodeRule gives a reason that concerns the group and one of its nodes, or the zero Reason if it does not apply.
type nodeRule func(*situation, ids.Node) reason.Reason

// firstReason returns the reason of the first rule that applies to node n, or the zero Reason.
func (c *situation) firstReason(rules []nodeRule, n ids.Node) reason.Reason {
	for _, rule := range rules {
		if why := rule(c, n); !why.IsZero() {
			return why
		}
	}
	return reason.Reason{}
}

// The rules that exclude a node, in the order in which they are reported. The order matters beyond the status: a last
// resort waives an exclusion, and relies on it to imply that no earlier rule applies.
var (
	// basicExclusions concern the node's own state, the group's failures there, and the node's group limit.
	basicExclusions = []nodeRule{
		(*situation).excludeUnavailableNode,
		(*situation).excludeAfterFailure,
		(*situation).excludeAtGroupLimit,
	}
	// furtherExclusions still apply when a last resort or a suspended drain waives one of basicExclusions.
	furtherExclusions = []nodeRule{
		(*situation).excludeByGroupRestriction,
		(*situation).excludeUnfinishedStop,
		(*situation).excludeByReplicas,
		(*situation).excludeByConstraints,
		(*situation).excludeByAddressProbe,
		(*situation).excludeByLogReplication,
		(*situation).excludeQuarantined, // This implies that the Raft log has no other objection to the node.
		(*situation).excludeByDiskSpace,
		(*situation).excludeByStartBlocker,
	}
)

func (c *situation) excludeUnavailableNode(n ids.Node) reason.Reason {
	x := c.v.get(n)
	if x == nil {
		return reason.New(reason.NodeNotAdmitted, "node", string(n), "group", string(c.group.Name))
	}
	return x.excluded
}

func (c *situation) excludeAfterFailure(n ids.Node) reason.Reason {
	return c.f.failureExclusion(c.conf, c.group, n)
}

func (c *situation) excludeAtGroupLimit(n ids.Node) reason.Reason {
	return c.v.get(n).groupLimitExclusion(c.group, c.countDisplaced(n))
}

func (c *situation) excludeByGroupRestriction(n ids.Node) reason.Reason {
	return c.v.get(n).restrictionReason(&c.f, barringRestriction(c.group, n), c.group)
}

func (c *situation) excludeByReplicas(n ids.Node) reason.Reason {
	if len(c.s.Replicas) == 0 {
		return reason.Reason{}
	}
	return c.replicaExclusion(&c.s, n)
}

func (c *situation) excludeByConstraints(n ids.Node) reason.Reason {
	return c.constraints.exclusion(c.all, c.at, n)
}

func (c *situation) excludeByAddressProbe(n ids.Node) reason.Reason {
	return c.addressProbeExclusion(&c.s, c.f, n)
}

func (c *situation) excludeByLogReplication(n ids.Node) reason.Reason {
	return c.v.logReplicationExclusion(c.s, c.group, n)
}

func (c *situation) excludeQuarantined(n ids.Node) reason.Reason { return c.v.get(n).quarantine }

func (c *situation) excludeByDiskSpace(n ids.Node) reason.Reason {
	return c.v.get(n).diskSpaceExclusion(c.group)
}

func (c *situation) excludeByStartBlocker(n ids.Node) reason.Reason {
	return c.startBlockerReason(c.f, n)
}

// exclusion returns the reason why node n may not own the group, or the zero Reason.
func (c *situation) exclusion(n ids.Node) reason.Reason {
	if why := c.firstReason(basicExclusions, n); !why.IsZero() {
		return why
	}
	return c.furtherExclusion(n)
}

func (c *situation) furtherExclusion(n ids.Node) reason.Reason {
	return c.firstReason(furtherExclusions, n)
}

// eligibleNodeRemarks explain why an eligible node was not chosen, most specific first.
var eligibleNodeRemarks = []nodeRule{
	(*situation).remarkWorseConnectivity,
	(*situation).remarkClientFailure,
	(*situation).remarkEarlierFailure,
	(*situation).remarkStrandedCompanion,
	(*situation).remarkPreference,
	(*situation).remarkEligible,
}

func (c *situation) remarkWorseConnectivity(n ids.Node) reason.Reason {
	return c.connectivity.deficitReasonAgainstBest(n)
}

func (c *situation) remarkClientFailure(n ids.Node) reason.Reason {
	return clientFailureReason(c.group, n)
}

func (c *situation) remarkEarlierFailure(n ids.Node) reason.Reason {
	at := slices.IndexFunc(c.group.Failures, penalizesNodeFunc(n))
	if isOwner := c.group.Epoch != 0 && c.group.Owner.Node == n; at < 0 || isOwner {
		return reason.Reason{}
	}
	return failureReason(&c.s, c.group, c.group.Failures[at])
}

func (c *situation) remarkEligible(n ids.Node) reason.Reason { return c.v.get(n).eligible }

// chooseNode gives each of the group's nodes a verdict, selects the best one, and determines whether the grant
// must wait.
func (c *situation) chooseNode() {
	order := c.candidateOrder(&c.s)
	isEligible := func(n ids.Node) bool { return c.exclusion(n).IsZero() }
	c.connectivity = c.rankByConnectivity(&c.s, &c.f, order, c.constraints.nics[c.at], isEligible)
	order = moveToFront(order, c.connectivity.bestNode(c.group))
	eligible := c.judgeNodes(order)
	c.chooseLastResort()
	if c.best.IsZero() {
		c.needsDrainedNode = c.isKeptDownByDrain()
		return
	}
	c.bestReason = c.choiceReason(&c.s, c.v, eligible)
	c.failbackPending = cmp.Or(c.unmetLossCondition(), c.unmetPreferenceCondition(), c.missingFailbackEvidence(&c.s, c.f.Inspection), c.unmetCapacityCondition())
	c.waitReason = c.findWaitReason(order)
	for i := range c.verdicts {
		switch verdict := &c.verdicts[i]; verdict.Is {
		case VerdictChosen:
			verdict.Reason = c.bestReason
		case VerdictEligible:
			verdict.Reason = c.firstReason(eligibleNodeRemarks, verdict.Node)
		}
	}
}

// judgeNodes records a verdict on each node and chooses the first eligible one. It returns the number of eligible nodes.
func (c *situation) judgeNodes(order []ids.Node) (eligible int) {
	c.verdicts = slices.Grow(c.verdicts, len(order))
	for _, name := range order {
		verdict := Verdict{Node: name, Is: VerdictExcluded, Reason: c.exclusion(name)}
		if verdict.Reason.IsZero() {
			eligible++
			verdict.Is = VerdictEligible
			if c.best.IsZero() {
				c.best, verdict.Is = c.v.get(name).node.Up, VerdictChosen
			}
		}
		c.verdicts = append(c.verdicts, verdict)
	}
	return eligible
}

// findWaitReason returns the reason why the group is not granted or moved to its best node yet, or the zero Reason.
func (c *situation) findWaitReason(order []ids.Node) reason.Reason {
	unowned := c.group.Epoch == 0
	if r := c.group.Restrictions(c.best.Node).Forbidding(state.ActManage).First(); unowned && r != state.Unrestricted {
		return c.v.get(c.best.Node).restrictionReason(&c.f, r, c.group)
	}
	if why := c.grantWaitReason(c.s, c.f, c.v, order, c.reserved); !why.IsZero() || !unowned {
		return why
	}
	if why := c.constraints.startWaitReason(c.s, c.v, c.all, c.at); !why.IsZero() {
		return why
	}
	return c.replicaReportWaitReason(&c.s)
}

// choiceReason explains why the best node was chosen. eligible is the number of eligible nodes.
func (p *placement) choiceReason(s *state.State, v nodeViews, eligible int) reason.Reason {
	best := p.best.Node
	switch {
	case !v.get(best).quarantine.IsZero():
		return v.lastResortReason(best)
	case v.get(best).excluded.Code == reason.LateAttempt:
		return reason.New(reason.PowerOffRisked, "node", string(best))
	case best == p.group.MoveTo && p.group.Why.Code == reason.RanAlready && p.group.Why.Get("node") == string(best):
		return p.group.Why
	case best == p.group.MoveTo:
		return reason.New(reason.Moved, "node", string(best))
	case p.chosenByScore(s):
		return reason.New(reason.BestCopy, "node", string(best))
	case eligible > 1 && p.connectivity.nodes != nil && p.connectivity.nodes[0] != best:
		worse := p.connectivity.deficitReasonAgainstBest(p.connectivity.nodes[0])
		if worse.IsZero() {
			worse = p.group.Why // The difference that caused the release may no longer exist.
		}
		return reason.New(reason.ReachesMore, "node", string(best), "instead", string(p.connectivity.nodes[0]), "why", worse.Text())
	case eligible > 1:
		if why := p.preferenceChoiceReason(); !why.IsZero() {
			return why
		}
		return reason.New(reason.PreferredNode, "node", string(best))
	}
	return reason.New(reason.OnlyCandidate, "node", string(best))
}

// grantWaitReason returns the reason why the group must not be granted to its best node yet, or the zero
// Reason. For example, one of its nodes has not joined, a more preferred node may still be booting, a node is
// still stopping a leftover instance, or a resource is still reserved.
func (p *placement) grantWaitReason(s state.State, f Facts, v nodeViews, order []ids.Node, reserved state.Reserved) reason.Reason {
	if why := f.divergenceReason(); !why.IsZero() {
		return why
	}
	if !p.quorumShutdown.IsZero() {
		return p.quorumShutdown
	}
	if !s.Config.SingleNode {
		for _, name := range p.conf.Nodes {
			if s.Node(name) == nil {
				return reason.New(reason.NodeNotAdmitted, "node", string(name), "group", string(p.group.Name))
			}
		}
	}
	t := timingOf(s)
	for _, name := range order {
		x := v.get(name)
		if name == p.best.Node || x == nil {
			break
		}
		// Wait for a preferred node only before the group's first start. After that, availability matters more
		// than preference.
		if p.group.LastEpoch == 0 && x.node.Up.Gen == 0 && f.Uptime < t.InitialDead {
			return reason.New(reason.WaitsForInitial, "node", string(name), "left", formatDuration((t.InitialDead - f.Uptime).Round(time.Second)))
		}
	}
	for i := range v {
		if _, stops := slices.BinarySearch(v[i].fact.Cleans, p.group.Name); stops && p.group.Epoch == 0 {
			return reason.New(reason.WaitsForCleanup, "node", string(v[i].node.Name))
		}
	}
	if why := p.asyncReportWaitReason(&s, v); !why.IsZero() {
		return why
	}
	if why := reservationWaitReason(&s, p.conf, reserved); !why.IsZero() {
		return why
	}
	if nic := p.connectivity.nicDownEverywhere(); nic != "" {
		return reason.New(reason.CarrierWaits, "interface", nic)
	}
	return p.livenessWaitReason(s, v)
}

// reservationWaitReason names another group's owner that has yet to release something that the group needs, or returns the zero Reason.
func reservationWaitReason(s *state.State, conf *state.GroupConfig, reserved state.Reserved) reason.Reason {
	for i := range conf.Resources {
		if why := reserved.ConflictReason(s, conf.Name, &conf.Resources[i]); !why.IsZero() {
			return why
		}
	}
	return reason.Reason{}
}

// lastResorts lists the exclusions that are waived for a group that would otherwise not run, in order of preference. Each
// rule reports whether it accepts the node of a verdict.
var lastResorts = []func(*situation, Verdict) bool{
	(*situation).acceptsSlowOrFullDisk,
	(*situation).acceptsQuarantine,
	(*situation).acceptsRestartLimit,
	(*situation).acceptsStartBlocker,
	(*situation).acceptsPendingPowerOff,
}

// chooseLastResort picks an excluded node for an unowned group that has no eligible node.
func (c *situation) chooseLastResort() {
	if c.group.Epoch != 0 || !c.best.IsZero() {
		return
	}
	for _, accepts := range lastResorts {
		for i, verdict := range c.verdicts {
			if accepts(c, verdict) {
				c.best, c.verdicts[i].Is = c.v.get(verdict.Node).node.Up, VerdictChosen
				return
			}
		}
	}
}

// acceptsSlowOrFullDisk accepts a node that is low on disk space, or one that lags by less than half a lease but is storing
// entries and will therefore learn of the grant in time. A node that lags by more than a lease could not hold one.
func (c *situation) acceptsSlowOrFullDisk(verdict Verdict) bool {
	return verdict.Reason.Code == reason.NoRoom ||
		verdict.Reason.Code == reason.LogBehind && c.v.get(verdict.Node).fact.Lag < timingOf(c.s).Lease/2
}

// acceptsQuarantine accepts a quarantined node, which may fail again, but without which the group would not run at all.
func (c *situation) acceptsQuarantine(verdict Verdict) bool {
	return verdict.Reason.Code == reason.NodeQuarantined
}

// acceptsRestartLimit accepts a node on which the group exceeded its restart limit, once restartLimitRetryDelay has passed,
// because the cause may have gone away.
func (c *situation) acceptsRestartLimit(verdict Verdict) bool {
	if verdict.Reason.Code != reason.FailedOften || c.f.restartLimitRetryDelay(c.group) != 0 {
		return false
	}
	excluded := c.furtherExclusion(verdict.Node)
	return c.excludeAtGroupLimit(verdict.Node).IsZero() && (excluded.IsZero() || excluded.Code == reason.CannotStartThere)
}

// acceptsStartBlocker accepts a node with a start blocker, because only a start can show whether the blocker is real.
func (c *situation) acceptsStartBlocker(verdict Verdict) bool {
	return verdict.Reason.Code == reason.CannotStartThere
}

// acceptsPendingPowerOff accepts, for a group without data, a node that is excluded only because a delayed command may still
// power it off (rule 16).
func (c *situation) acceptsPendingPowerOff(verdict Verdict) bool {
	n := verdict.Node
	if verdict.Reason.Code != reason.LateAttempt || c.s.IsBarredByPowerOff(n, c.conf.Resources) || !isPowerOffWorthRisking(&c.s, c.f, n) {
		return false
	}
	x := c.v.get(n)
	isAvailable := !x.restrictions.Forbids(state.ActLastResort) && !x.markedForFencing && !c.s.IsPoweredOff(x.node)
	return isAvailable && c.excludeAfterFailure(n).IsZero() && c.excludeAtGroupLimit(n).IsZero() && c.furtherExclusion(n).IsZero()
}
