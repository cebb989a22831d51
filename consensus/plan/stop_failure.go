package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// stopFailureReason returns the reason why the stop of group g counts as failed, or the zero Reason. A stop has
// failed if the owner reported so, or if the revocation is long past its deadline (rule 22).
func stopFailureReason(s state.State, f Facts, g *state.Group) reason.Reason {
	if g.Phase == state.PhaseStopFailed {
		return g.Why
	}
	deadline := g.RevokeFor + timingOf(s).OwnerLostTimeout()
	for _, r := range f.Revokes {
		if g.Phase == state.PhaseRevoked && r.Group == g.Name && r.Age > deadline && f.Settled > deadline {
			return reason.New(reason.StopFailed, "node", string(g.Owner.Node), "group", string(g.Name), "why",
				"the node did not report a result within "+formatDuration(r.Age))
		}
	}
	return reason.Reason{}
}

// stopFailureFenceReason returns the reason to fence a boot because it failed to stop a group. It returns the
// zero Reason if no stop has failed, or if an exemption applies to every such group.
func stopFailureFenceReason(s state.State, f Facts, v nodeViews, inc ids.Incarnation) reason.Reason {
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Epoch == 0 || !g.Owner.SameBoot(inc) {
			continue
		}
		if g.Proof().NeedsOnlyTime() && s.Has(state.RuleAddressExpiry) {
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
	conf, owner := s.Config.Group(g.Name), g.Owner.Node
	fence := conf != nil && conf.OnStopFail == state.OnStopFailFence
	switch {
	case conf != nil && conf.OnStopFail == state.OnStopFailBlock:
		return "the group's on_stop_fail setting is block"
	case losesQuorumWithout(v, owner):
		return "the cluster would lose quorum"
	case fence:
		return ""
	case g.Fenced != nil:
		return "an earlier failed stop of this group already caused " + string(g.Fenced.Node) + " to be fenced"
	case conf == nil || g.Stopped:
		return "the group does not need to run elsewhere"
	case !hasFailoverTarget(s, f, v, g):
		return "no other node could take over the group"
	}
	for i := range s.Groups {
		o := &s.Groups[i]
		runs := o.Phase == state.PhaseGranted || o.Phase == state.PhaseStarted
		if o.Name != g.Name && runs && o.Owner.SameBoot(g.Owner) && !o.Stopped && s.Config.Group(o.Name) != nil &&
			!hasFailoverTarget(s, f, v, o) {
			return "group " + string(o.Name) + " runs there and has no other eligible node"
		}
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

// isNeededForQuorum reports whether node x answers Raft messages and the leader would lose quorum without it.
// If such a node is the target of a fence, either its new boot is about to announce itself or the fenced boot
// is about to reset itself. Powering it off would end quorum, and no node could power it on again.
func isNeededForQuorum(v nodeViews, x *nodeView) bool {
	return x.fact.Answers && losesQuorumWithout(v, x.node.Name)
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
	conf := s.Config.Group(g.Name)
	return slices.ContainsFunc(conf.Nodes, func(n ids.Node) bool {
		x := v.get(n)
		if n == g.Owner.Node || x == nil || !x.storesLog || barringRestriction(g, n) != state.Unrestricted {
			return false
		}
		excluded := x.exclusion(s, f)
		if excluded.IsZero() && len(s.Replicas) > 0 {
			excluded = (&placement{group: g, conf: conf}).replicaExclusion(&s, n)
		}
		if excluded.IsZero() && !s.Has(state.RuleLastResort) {
			excluded = s.QuarantineReason(x.node)
		}
		return excluded.IsZero() &&
			!slices.ContainsFunc(g.Failures, func(fl state.Failure) bool { return fl.Node == n && fl.ExcludesNode() })
	})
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
