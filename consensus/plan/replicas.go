package plan

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ReplicaReportTimeout is how long a failover waits for every replica to report after the previous ownership
// has ended. After that, the planner chooses among the replicas that have reported, because a node whose data
// disk hangs never reports.
const ReplicaReportTimeout = 10 * time.Second

// replicaExclusion returns the reason why node n's replicas prevent it from owning the group, or the zero
// Reason if they do not.
func (p *placement) replicaExclusion(s *state.State, n ids.Node) reason.Reason {
	if why := p.stoppedCloneReason(s); !why.IsZero() {
		return why
	}
	if why := p.readExclusion(s, n); !why.IsZero() {
		return why
	}
	owns := p.group.Owner.Node == n
	if r, b := s.OutOfSyncResource(p.conf, n); b != nil && (!owns || s.Replica(r).Version != 0) {
		return b.Reason(p.group.Name, r)
	}
	if why := s.PrimaryElsewhereReason(p.conf, n); !why.IsZero() && !owns {
		return why
	}
	for r := range s.Config.RequiredReplicas(p.conf) {
		switch c := s.LatestReplicaReport(r.ID, n); {
		case p.reportsOverdue && r.Copies == state.Promoted && c != nil && c.Is == state.CopyReady && c.After != p.group.LastEpoch:
			return reason.New(reason.CopyUnheard, "node", string(n), "resource", string(r.ID))
		case s.IsStalled(r.ID, n) && p.group.MoveTo != n: // Only an operator can know that the fault is the primary's.
			return stalledReason(r.ID, n)
		case r.IsCheck() && n == p.checksWaivedOn:
		case c == nil && owns, c != nil && c.Is == state.CopyReady:
		case owns && r.Copies == state.Cloned && c.Is == state.CopyBusy: // The clone is new and about to start.
		case c == nil:
			return reason.New(reason.CopyUnheard, "node", string(n), "resource", string(r.ID))
		case owns && r.Copies == state.Promoted && c.Is != state.CopyLost:
			// The health check reports failures of a primary, and on_fail decides the response.
		default:
			return ReplicaReason(r, *c)
		}
	}
	return reason.Reason{}
}

// nodeLeftInVain returns the node that the group has left because of a cloned health check, if no node can take the group
// now. Otherwise it returns "". The nodes notice a common fault at different moments, and a check that fails on all of
// them must not keep the group down just because the owner was first.
func (p *placement) nodeLeftInVain(s *state.State) ids.Node {
	if why := p.group.Why; p.group.Epoch == 0 && p.best.IsZero() && why.Code == reason.CopyFailed {
		for r := range s.Config.RequiredReplicas(p.conf) {
			if r.IsCheck() && string(r.ID) == why.Get("resource") {
				return ids.Node(why.Get("node"))
			}
		}
	}
	return ""
}

// stoppedCloneReason returns a reason that names a stopped group whose clones this group needs, or the zero
// Reason if there is none.
func (p *placement) stoppedCloneReason(s *state.State) reason.Reason {
	for _, name := range p.conf.Beside {
		if g := s.Group(name); g != nil && g.Stopped {
			return reason.New(reason.BesideStopped, "group", string(name))
		}
	}
	return reason.Reason{}
}

// ReplicaReason describes the problem of a replica that is failed, degraded or not ready.
func ReplicaReason(r *state.ResourceConfig, c state.Copy) reason.Reason {
	code := reason.CopyBusy
	switch {
	case c.Is == state.CopyFailed || c.Is == state.CopyLost:
		code = reason.CopyFailed
	case isReplicaDegraded(&c):
		code = reason.CopyAils
	case r.Copies == state.Followed:
		code = reason.LeadsNot
	}
	return reason.New(code, "node", string(c.Node), "resource", string(r.ID), "why", cmp.Or(c.Why, "its state is "+string(c.Is)))
}

// replicaReleaseReason returns the reason why the owner must release the group because of its own replica, or
// the zero Reason. The owner must always release it if the external leader that the group follows is elsewhere,
// if clones that it needs are being stopped, or if it no longer qualifies for a read group. For any other replica
// problem, it releases the group only if another node can take over.
func (p *placement) replicaReleaseReason(s *state.State) reason.Reason {
	if why := p.stoppedCloneReason(s); !why.IsZero() {
		return why
	}
	owner := p.group.Owner.Node
	if why := p.readExclusion(s, owner); !why.IsZero() {
		return why
	}
	for r := range s.Config.RequiredReplicas(p.conf) {
		if c := s.LatestReplicaReport(r.ID, owner); r.Copies == state.Followed && c != nil && c.Is != state.CopyReady {
			return ReplicaReason(r, *c)
		}
	}
	if p.best.IsZero() || p.best.Node == owner || !p.waitReason.IsZero() {
		return reason.Reason{}
	}
	return p.replicaExclusion(s, owner)
}

// usesScores reports whether replica scores decide the next owner. They do not after a failback or a separation, because they
// might choose the node that has just released the group.
func (p *placement) usesScores() bool {
	return p.group.Epoch == 0 && p.group.Why.Code != reason.Failback && p.group.Why.Code != reason.MovesApart
}

// replicaScore returns the score of node n's replica of the group's first promoted resource. It returns 0 if
// scores are not in use, or if the replica has not been checked since the previous ownership ended.
func (p *placement) replicaScore(s *state.State, n ids.Node) int64 {
	for i := range p.conf.Resources {
		if r := &p.conf.Resources[i]; r.Copies == state.Promoted {
			c := s.LatestReplicaReport(r.ID, n)
			if c == nil || !p.usesScores() || c.After != p.group.LastEpoch {
				break
			}
			if c.Unreplicated != "" { // The latest primary has all replicated data too.
				return math.MaxInt64
			}
			return c.Score
		}
	}
	return 0
}

// countDegradedReplicas counts the replicas on node n that the group needs and that are ready but report a
// warning.
func (p *placement) countDegradedReplicas(s *state.State, n ids.Node) (count int) {
	if len(s.Replicas) == 0 {
		return 0
	}
	for r := range s.Config.RequiredReplicas(p.conf) {
		if isReplicaDegraded(s.LatestReplicaReport(r.ID, n)) {
			count++
		}
	}
	return count
}

// replicaReportWaitReason returns a reason that names a replica whose report the grant must wait for, or the zero
// Reason. The replica on the best node must have been checked since the previous ownership ended. If scores
// decide the owner, so must the replicas on all eligible nodes. A new group also waits for the clones on the
// nodes that it prefers, because all clones are started at the same time.
func (p *placement) replicaReportWaitReason(s *state.State) reason.Reason {
	if why := p.readWaitReason(); !why.IsZero() {
		return why
	}
	if why := p.stoppedClaimantWaitReason(s); !why.IsZero() {
		return why
	}
	if why := p.unreplicatedDataWaitReason(s); !why.IsZero() {
		return why
	}
	for _, verdict := range p.verdicts {
		if verdict.Is == VerdictChosen || p.group.LastEpoch != 0 {
			break
		}
		if verdict.Reason.Code == reason.CopyUnheard || verdict.Reason.Code == reason.CopyBusy {
			for r := range s.Config.RequiredReplicas(p.conf) {
				if c := s.LatestReplicaReport(r.ID, verdict.Node); r.RunsEverywhere() && (c == nil || r.Copies == state.Cloned && c.Is == state.CopyBusy) {
					return reason.New(reason.CopyUnheard, "node", string(verdict.Node), "resource", string(r.ID))
				}
			}
		}
	}
	for r := range s.Config.RequiredReplicas(p.conf) {
		for _, verdict := range p.verdicts {
			isCandidate := verdict.Is == VerdictChosen || verdict.Is == VerdictEligible && p.usesScores() && p.group.MoveTo != p.best.Node
			if c := s.LatestReplicaReport(r.ID, verdict.Node); isCandidate && r.Copies == state.Promoted && (c == nil || c.After != p.group.LastEpoch) {
				return reason.New(reason.CopyUnheard, "node", string(verdict.Node), "resource", string(r.ID))
			}
		}
	}
	return reason.Reason{}
}

// asyncReportWaitReason makes the first grant wait briefly for the asynchronous nodes that are present, because one may have the primary.
func (p *placement) asyncReportWaitReason(s *state.State, v nodeViews) reason.Reason {
	for _, a := range p.conf.Async {
		if x := v.get(a.Node); x == nil || !x.present || p.reportsOverdue {
			continue
		}
		for r := range s.Config.RequiredReplicas(p.conf) {
			if r.Copies == state.Promoted && s.Replica(r.ID).Version == 0 && s.LatestReplicaReport(r.ID, a.Node) == nil {
				return reason.New(reason.CopyUnheard, "node", string(a.Node), "resource", string(r.ID))
			}
		}
	}
	return reason.Reason{}
}

// replicaWaitStatus returns the state and reason of a group that has no eligible node because of its replicas.
// It returns an empty state if replicas are not the cause.
func (p *placement) replicaWaitStatus(s *state.State, views nodeViews) (state.GroupState, reason.Reason) {
	findVerdict := func(codes ...reason.Code) *Verdict {
		if i := slices.IndexFunc(p.verdicts, func(v Verdict) bool { return slices.Contains(codes, v.Reason.Code) }); i >= 0 {
			return &p.verdicts[i]
		}
		return nil
	}
	if why := p.stoppedCloneReason(s); !why.IsZero() {
		return state.GroupStopped, why
	}
	if v := findVerdict(reason.ReadSourceStopped); v != nil {
		return state.GroupStopped, v.Reason
	}
	if v := findVerdict(reason.LeadsNot); v != nil {
		// The node on which the group failed may be the leader.
		if findVerdict(reason.StartFailedHere, reason.FailedOften) != nil {
			return "", reason.Reason{}
		}
		return state.GroupStopped, reason.New(reason.NobodyLeads, "resource", v.Reason.Get("resource"), "why", describeExclusions(p.verdicts))
	}
	if v := findVerdict(reason.PrimaryElsewhere); v != nil {
		return state.GroupHeld, v.Reason
	}
	if v := findVerdict(reason.CopyUnheard, reason.CopyBusy); v != nil {
		return state.GroupStarting, v.Reason
	}
	fallbacks := p.outdatedReplicaFallbacks(s, views)
	best, maybeBetter := p.bestFallback(fallbacks)
	if best == nil {
		return "", reason.Reason{}
	}
	resource, caution := best.resource, uncertaintyNote(best, maybeBetter)+p.asyncNote(s, best.resource)
	if i := slices.IndexFunc(fallbacks, func(f fallback) bool { return f.unreported }); i >= 0 && len(fallbacks) > 1 && !p.reportsOverdue {
		return state.GroupStarting, reason.New(reason.CopyUnheard, "node", string(fallbacks[i].behind.Node), "resource", string(resource))
	}
	nodes, unreported := s.PromotionCandidates(p.conf, resource)
	choice := p.leastLossNode(s, views, best)
	lossID, cost := s.DataLoss(resource, choice)
	args := []string{"group", string(p.group.Name), "resource", string(resource), "node", string(choice),
		"loss", strconv.FormatUint(lossID, 10), "cost", cost}
	isFirstStart := s.Replica(resource).Version == 0
	if len(nodes)+len(unreported) == 0 && isFirstStart {
		return state.GroupHeld, p.unknownInitialData(s, best, args)
	}
	if len(nodes)+len(unreported) == 0 {
		return state.GroupHeld, reason.New(reason.DataUnknown, append(args, "why", "the last node with an in-sync replica was removed"+caution)...)
	}
	var misconfigured ids.Node
	for _, n := range nodes {
		x, c := views.get(n), s.LatestReplicaReport(resource, n)
		if x == nil || !x.present || x.lost || x.isMarkedForFencing() {
			continue
		}
		if c != nil && c.Cause == state.CauseSettings && slices.Contains(p.conf.Nodes, n) {
			misconfigured = n
		}
		// This node is up and has all the data, so no loss needs to be accepted. The real cause is whatever
		// excludes the node.
		if HasUsableReplicas(s, p.conf, n) {
			if slices.Contains(p.conf.Nodes, n) {
				return "", reason.Reason{}
			}
			args = append(args, "do", KeepNodeListedAdvice(p.group.Name, n))
		}
	}
	var dataHolders []Verdict
	for _, v := range p.verdicts {
		if slices.Contains(nodes, v.Node) || slices.Contains(unreported, v.Node) {
			if c := s.LatestReplicaReport(resource, v.Node); v.Reason.Code == reason.CopyBehind && (c == nil || c.Is == state.CopyStopped) {
				return state.GroupStarting, reason.New(reason.CopyUnheard, "node", string(v.Node), "resource", string(resource))
			} else if v.Reason.Code == reason.CopyBehind && c.Is == state.CopyFailed {
				v.Reason = ReplicaReason(p.conf.Resource(resource), *c)
			} else if x := views.get(v.Node); x != nil && !x.present && slices.Contains(operatorClearableCodes, v.Reason.Code) {
				// The node's absence is the cause, not its standby or similar state.
				v.Reason = reason.New(reason.NodeLost, "node", string(v.Node), "why", x.describeAbsence())
			}
			dataHolders = append(dataHolders, v)
		}
	}
	why := cmp.Or(describeExclusions(dataHolders), "the group's list of nodes does not include it") + caution
	waits := reason.New(reason.WaitsForNewer, append(args, "nodes", state.JoinNodes(slices.Concat(nodes, unreported)), "why", why)...)
	if isFirstStart && len(nodes) == 0 && !p.isKnownNewest(s, best) {
		waits = withoutRecommendation(waits, lossID, waits.Remedy()[0])
	}
	if misconfigured != "" { // New settings are only the likely cause of a failed start, so the last resort is still named.
		remedy := waits.Remedy()
		remedy[0].Text = "first undo the new settings, which loses nothing if " + string(misconfigured) + " then starts"
		waits = waits.WithRemedy(remedy...)
	}
	return state.GroupHeld, waits
}

// HasUsableReplicas reports whether node n has every acknowledged write of the group and has not reported any
// of the group's promoted resources as failed or lost.
func HasUsableReplicas(s *state.State, g *state.GroupConfig, n ids.Node) bool {
	_, lacks := s.OutOfSyncResource(g, n)
	return lacks == nil && !slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
		return r.Copies == state.Promoted && isReplicaBroken(s.LatestReplicaReport(r.ID, n))
	})
}

// isReplicaBroken reports whether a replica has failed or lost its data.
func isReplicaBroken(c *state.Copy) bool {
	return c != nil && (c.Is == state.CopyFailed || c.Is == state.CopyLost)
}

// isReplicaDegraded reports whether a replica is ready but reports a warning.
func isReplicaDegraded(c *state.Copy) bool { return c != nil && c.Is == state.CopyReady && c.Why != "" }

// KeepNodeListedAdvice returns the advice for a cluster configuration that omits node n from group g although n
// has the group's data.
func KeepNodeListedAdvice(g ids.Group, n ids.Node) string {
	return "keep " + string(n) + " in the nodes of group " + string(g) + " until another replica has caught up, then run: picket apply FILE"
}

// SoleInSyncReplica returns a resource whose only working in-sync replica is on node n, and the resource's group. It
// returns empty values if there is no such resource.
func SoleInSyncReplica(s *state.State, n ids.Node) (ids.Group, ids.Resource) {
	for _, r := range s.Replicas {
		if slices.Equal(s.WorkingReplicas(r.Resource), []ids.Node{n}) {
			return s.GroupOf(r.Resource), r.Resource
		}
	}
	return "", ""
}

// chosenByScore reports whether the best node has a higher replica score than some other eligible node.
func (p *placement) chosenByScore(s *state.State) bool {
	return slices.ContainsFunc(p.verdicts, func(v Verdict) bool {
		return v.Is == VerdictEligible && p.replicaScore(s, v.Node) < p.replicaScore(s, p.best.Node)
	})
}
