package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file plans failovers with 'proof: replication' (rule 28). They follow the steps of address expiry, and also wait
// for a standby to detach. If no standby can do that, the owner is fenced as usual, so that a reboot or an operator's
// confirmation can end its ownership.

// canDetach reports whether node n can be expected to detach its standby of r, provided that the node is up.
func canDetach(s *state.State, r ids.Resource, n ids.Node) bool {
	return !s.NodeRestrictions(s.Node(n)).Forbids(state.ActManage) && !isReplicaBroken(s.LatestReplicaReport(r, n))
}

// detachObstacle explains why no standby is expected to fence the owner of g. It returns "" if one is, or if none is needed.
func detachObstacle(s *state.State, f Facts, v nodeViews, g *state.Group) string {
	overdue := g.LapseAt != 0 && f.order(g.Name).Age >= ReplicaReportTimeout
	for r := range g.ResourcesFencedByReplication() {
		available := func(n ids.Node) bool { x := v.get(n); return x != nil && x.present && canDetach(s, r, n) }
		switch standbys := s.InSyncStandbys(g, r); {
		case len(standbys) == 0:
			return "it has the only in-sync replica of " + string(r) + ", so its commits wait for no standby"
		case len(s.DetachedStandbys(g, r)) > 0:
		case !slices.ContainsFunc(standbys, available):
			return "every in-sync standby of " + string(r) + " (" + state.JoinNodes(standbys) + ") is down or in maintenance mode"
		case overdue:
			return "no in-sync standby of " + string(r) + " (" + state.JoinNodes(standbys) + ") has reported that it has detached"
		}
	}
	return ""
}

// needsFenceDespiteStandbys reports whether a boot owns a group with 'proof: replication' that cannot fail over by that
// proof alone. That includes a failed stop, because a former primary serves outdated reads.
func needsFenceDespiteStandbys(s state.State, f Facts, v nodeViews, inc ids.Incarnation) bool {
	return slices.ContainsFunc(s.OwnedGroups(inc.Node, inc.Boot), func(name ids.Group) bool {
		g := s.Group(name)
		return g.IsFencedByReplication() && (detachObstacle(&s, f, v, g) != "" || !stopFailureReason(s, f, g).IsZero())
	})
}

// detachReason returns the reason to make the standbys of g detach from its owner, or the zero Reason.
func detachReason(s state.State, f Facts, v nodeViews, g *state.Group) reason.Reason {
	if s.ResourceWithoutStandby(g) != "" {
		return reason.Reason{}
	}
	if fe := s.OpenFence(g.Owner.Node, g.Owner.Boot); fe != nil {
		return fe.Reason
	}
	if x := v.get(g.Owner.Node); x != nil && x.lost && g.Owner.SameBoot(x.node.Up) && !x.mayReconnectAfterSharedOutage(s, f, v, g.Owner) {
		return x.lostReason
	}
	if why := stopFailureReason(s, f, g); !why.IsZero() && mayAbandonPrimary(s, f, v, g) {
		return why
	}
	return reason.Reason{}
}

// mayAbandonPrimary reports whether the standbys of g should fence a primary that cannot be stopped, because rule 22 does
// not allow its node to be fenced.
func mayAbandonPrimary(s state.State, f Facts, v nodeViews, g *state.Group) bool {
	return stopFailurePolicy(&s, g) != state.OnStopFailBlock &&
		fenceExemptionReason(s, f, v, g) != "" && isWantedElsewhere(s, f, v, g)
}

// detachWaitReason returns what a group is waiting for while its former primary may still acknowledge writes. It returns
// the zero Reason if the group is not in that situation.
func detachWaitReason(s state.State, f Facts, v nodeViews, g *state.Group) reason.Reason {
	fe := s.OpenFence(g.Owner.Node, g.Owner.Boot)
	if fe == nil && g.LapseAt == 0 || !g.IsFencedByReplication() {
		return reason.Reason{}
	}
	owner := string(g.Owner.Node)
	if why := detachObstacle(&s, f, v, g); why != "" && fe != nil {
		fence := fenceWaitReason(s, f, v, fe)
		if fence.Code != reason.FenceNoDevice && fence.Code != reason.FenceUnproven {
			return fence
		}
		if len(state.ReplicatedDisks(g.Held)) > 0 {
			why += "; the DRBD secondary may lack its last writes"
		}
		remedy := fence.Remedy()
		remedy[0].Text = "bring " + owner + " back, or " + remedy[0].Text
		return reason.New(reason.NoStandbyProof, "group", string(g.Name), "node", owner, "why", why).WithRemedy(remedy...)
	}
	if r := s.UndetachedResource(g); r != "" {
		return reason.New(reason.WaitsForDetach, "resource", string(r), "node", owner)
	}
	return reason.Reason{}
}
