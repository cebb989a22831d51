package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// stopFailureReason returns the reason why the stop of group g counts as failed, or the zero Reason. A stop has
// failed if the owner reported so, or if it has missed the deadline of the revocation (rules 22 and 35).
func stopFailureReason(s state.State, f Facts, g *state.Group) reason.Reason {
	if g.Phase == state.PhaseStopFailed {
		return g.Why
	}
	if g.Phase != state.PhaseRevoked {
		return reason.Reason{}
	}
	missed := missedDeadline(&s, &f, g)
	if missed.IsZero() {
		return missed
	}
	return reason.New(reason.StopFailed, "node", string(g.Owner.Node), "group", string(g.Name), "why", "the node did not report a result within "+missed.Get("age"))
}

// stopFailureFenceReason returns the reason to fence a boot because it failed to stop a group. It returns the
// zero Reason if no stop has failed, or if an exemption applies to every such group.
func stopFailureFenceReason(s state.State, f Facts, v nodeViews, inc ids.Incarnation) reason.Reason {
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Epoch == 0 || !g.Owner.SameBoot(inc) {
			continue
		}
		if g.Proof().NeedsOnlyTime() {
			continue // Address expiry ends the ownership without fencing.
		}
		if why := stopFailureReason(s, f, g); !why.IsZero() && fenceExemptionReason(s, f, v, g) == "" {
			return why
		}
	}
	return reason.Reason{}
}

// fenceExemptionReason explains why the owner of a group that could not be stopped is not fenced, or returns ""
// if it should be. The group does not start elsewhere without fencing, so an exemption costs only availability:
// the node is fenced only if that gains more than it costs.
func fenceExemptionReason(s state.State, f Facts, v nodeViews, g *state.Group) string {
	switch policy := stopFailurePolicy(&s, g); {
	case policy == state.OnStopFailBlock:
		return "the group's on_stop_fail setting is block"
	case losesQuorumWithout(v, g.Owner.Node) || isPrimaryBridgingCut(f, g):
		return "the cluster would lose quorum"
	case policy == state.OnStopFailFence:
		return ""
	case g.StopFence != nil:
		return "an earlier failed stop of this group already caused " + string(g.StopFence.Node) + " to be fenced"
	case !slices.ContainsFunc(heirsOf(&s, g), func(heir *state.Group) bool { return !heir.Stopped }):
		return "the group does not need to run elsewhere"
	case !isWantedElsewhere(s, f, v, g):
		return "no other node could take over the group"
	}
	for i := range s.Groups {
		o := &s.Groups[i]
		runs := o.Phase == state.PhaseGranted || o.Phase == state.PhaseStarted
		if o.Name != g.Name && runs && o.Owner.SameBoot(g.Owner) && !o.Stopped && s.Config.Group(o.Name) != nil &&
			!hasFailoverTarget(s, f, v, o) {
			return describeStrandedGroup(s, f, v, o)
		}
	}
	return ""
}

// isPrimaryBridgingCut reports whether the standbys can fence the owner of g, which is the leader, while two other nodes cannot reach each
// other. No other leader might then be able to reach the standbys.
func isPrimaryBridgingCut(f Facts, g *state.Group) bool {
	return g.Proof().Kind == state.ProofReplication && g.Owner.Node == f.Self && f.BridgesCut
}

// describeStrandedGroup explains why the running group g must not lose its node. Only an operator can know that the cause of an
// earlier failure on another node is gone.
func describeStrandedGroup(s state.State, f Facts, v nodeViews, g *state.Group) string {
	name, cleaned := string(g.Name), *g
	cleaned.Failures = nil
	if hasFailoverTarget(s, f, v, &cleaned) {
		return "group " + name + " runs there and has failed on its other nodes (if that is repaired, run 'picket group cleanup " + name + "')"
	}
	return "group " + name + " runs there and has no other eligible node"
}

// heirsOf returns the configured groups that need resources of the owned group g, beginning with g itself. The others have received
// them by a renaming or another change of the configuration.
func heirsOf(s *state.State, g *state.Group) (heirs []*state.Group) {
	conf := s.Config.Group(g.Name)
	if conf != nil {
		heirs = append(heirs, g)
	}
	for _, r := range slices.Concat(g.Held, g.Dropped) {
		if conf != nil && conf.Resource(r.ID) != nil {
			continue
		}
		if name := s.GroupOf(r.ID); s.Config.Group(name) != nil && !slices.Contains(heirs, s.Group(name)) {
			heirs = append(heirs, s.Group(name))
		}
	}
	return heirs
}

// stopFailurePolicy returns the on_stop_fail setting of g or, if it has been removed, that of its first heir.
func stopFailurePolicy(s *state.State, g *state.Group) string {
	if heirs := heirsOf(s, g); len(heirs) > 0 {
		return s.Config.Group(heirs[0].Name).OnStopFail
	}
	return ""
}

// losesQuorumWithout reports whether the cluster would lose quorum without the given node. It counts only
// voters that are present, store the Raft log and are not going down, so that faulty nodes are fenced one at a
// time and never two that quorum depends on.
func losesQuorumWithout(v nodeViews, without ids.Node) bool {
	voters, available := 0, 0
	for i := range v {
		if !v[i].fact.Voter {
			continue
		}
		voters++
		if (v[i].self || v[i].present && v[i].storesLog) && !v[i].goingDown && v[i].node.Name != without {
			if v[i].hasWitnessVote {
				return false
			}
			available++
		}
	}
	return voters > 0 && available*2 <= voters
}

// isNeededForQuorum reports whether node x is the leader or answers Raft messages, and the leader would lose quorum without it.
// If such a node is the target of a fence, either its new boot is about to announce itself or the fenced boot
// is about to reset itself. Powering it off would end quorum, and no node could power it on again.
func isNeededForQuorum(v nodeViews, x *nodeView) bool {
	return (x.self || x.fact.Answers) && losesQuorumWithout(v, x.node.Name)
}

// QuorumDependsOn reports whether node n answers Raft messages and the leader would lose quorum without it. The
// leader checks this immediately before it authorizes a power-off, because the machine may have been down when
// the attempt was planned.
func QuorumDependsOn(s state.State, f Facts, n ids.Node) bool {
	v := assessNodes(s, f)
	x := v.get(n)
	return x != nil && isNeededForQuorum(v, x)
}

// hasFailoverTarget reports whether a node other than the owner could run group g, which must still be
// configured. A node does not count if a failure of the group excludes it or if its replica could not take
// over.
func hasFailoverTarget(s state.State, f Facts, v nodeViews, g *state.Group) bool {
	return slices.ContainsFunc(s.Config.Group(g.Name).Nodes, func(n ids.Node) bool {
		return n != g.Owner.Node && !hasFailedOn(g, n) && v.get(n).isFitFor(s, g) && v.get(n).exclusion(s, f).IsZero()
	})
}

// isWantedElsewhere reports whether another node would be granted the resources of g, whose owner has no lease or cannot stop it, if
// that ownership ended.
func isWantedElsewhere(s state.State, f Facts, v nodeViews, g *state.Group) bool {
	return slices.ContainsFunc(heirsOf(&s, g), func(heir *state.Group) bool {
		if s.IsKeptWithoutQuorum(g) && !hasFailoverTarget(s, f, v, g) {
			return false // It may still be serving clients.
		}
		return !heir.Stopped && isWorthTryingElsewhere(s, f, v, heir, g.Owner.Node)
	})
}

// isWorthTryingElsewhere is like hasFailoverTarget, for a group that is down and that the given node keeps from starting. It has
// nothing to lose, so it also counts a node whose delay after a failure has ended, and one whose drain would be suspended.
func isWorthTryingElsewhere(s state.State, f Facts, v nodeViews, g *state.Group, except ids.Node) bool {
	conf := s.Config.Group(g.Name)
	return slices.ContainsFunc(conf.Nodes, func(n ids.Node) bool {
		if n == except || !v.get(n).isFitFor(s, g) {
			return false
		}
		node, failure := v.get(n).exclusion(s, f), f.failureExclusion(conf, g, n)
		isAvailable := node.IsZero() || node.Code == reason.NodeDrained && !slices.Contains(s.Drain.AllowDown, g.Name)
		return isAvailable && (failure.IsZero() || failure.Code == reason.FailedOften && f.restartLimitRetryDelay(g) == 0)
	})
}

// isFitFor reports whether node x, which may be nil, could run the configured group g if it is available and g has not failed there.
func (x *nodeView) isFitFor(s state.State, g *state.Group) bool {
	if x == nil || !x.storesLog || barringRestriction(g, x.node.Name) != state.Unrestricted {
		return false
	}
	conf := s.Config.Group(g.Name)
	if !constraintsAdmit(&s, conf, x.node.Name) {
		return false
	}
	if len(s.Replicas) > 0 && !(&placement{group: g, conf: conf}).replicaExclusion(&s, x.node.Name).IsZero() {
		return false
	}
	return x.unfinishedStopExclusion(&s, conf).IsZero()
}

// constraintsAdmit reports whether the constraints and the group limit would let a group run on node n after a failover. Fencing is
// decided before any group is placed, so it assumes that the groups which run on n stay there unless they must yield to the group
// or depend on it.
func constraintsAdmit(s *state.State, conf *state.GroupConfig, n ids.Node) bool {
	isOnNode := func(g *state.Group) bool { return g.Owner.Node == n && g.Phase == state.PhaseStarted }
	if slices.ContainsFunc(conf.With, func(o ids.Group) bool { return !isAllowedOn(s.Config.Group(o), s.Group(o), n) }) ||
		slices.ContainsFunc(conf.Apart, func(o ids.Group) bool { return isOnNode(s.Group(o)) }) {
		return false
	}
	node := s.Config.Node(n)
	if node == nil || node.MaxGroups == 0 {
		return true
	}
	staying := 0
	for i := range s.Groups {
		if !isOnNode(&s.Groups[i]) {
			continue
		}
		o := s.Config.Group(s.Groups[i].Name)
		if o != nil && o.Name != conf.Name && !slices.Contains(o.Apart, conf.Name) && !dependsOn(&s.Config, o, conf.Name) {
			staying++
		}
	}
	return staying < node.MaxGroups
}

// stopBlockedReason returns the reason for a group that stays on its owner after a failed stop. It returns the
// zero Reason if no stop has failed or if the owner will be fenced.
func stopBlockedReason(s state.State, f Facts, v nodeViews, g *state.Group) reason.Reason {
	why := stopFailureReason(s, f, g)
	if why.IsZero() {
		return why
	}
	because := fenceExemptionReason(s, f, v, g)
	if because == "" {
		return reason.Reason{}
	}
	return reason.New(reason.StopBlocked, "group", string(g.Name), "node", string(g.Owner.Node), "why", why.Get("why"),
		"because", because)
}
