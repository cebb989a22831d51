package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// A primary can have data that its replicas never receive, such as PostgreSQL's replication slots. The planner gives that up
// only after a failure, or at an operator's request.

// unmetLossCondition returns what a failback or a separation waits for because it would lose data, or an empty string.
func (c *situation) unmetLossCondition() string {
	if len(c.s.Replicas) == 0 || c.group.Epoch == 0 || c.group.Owner.Node == c.best.Node || !c.conf.MovesBack() {
		return ""
	}
	if loss := c.lossOfMove(c.at, c.best.Node); loss != "" {
		return "that would not lose " + loss + "; to move it anyway, use 'picket group move' with --accept-loss"
	}
	return ""
}

// postponeLossyRelease keeps a group on its owner if the release would lose data, and no operator has been asked about that. A command
// is refused for the loss that it causes at once, but a move can take effect much later, and an automatic rollback has no operator. The
// release remains if there is any other reason for it, such as a failure or a drain.
func (c *situation) postponeLossyRelease() {
	if c.lossWait = c.lossWaitReason(); c.lossWait.IsZero() {
		return
	}
	if c.findReleaseReason(c.s, c.f, c.v, c.reserved, c.constraints, c.all, c.at).IsZero() {
		c.releaseReason = reason.Reason{}
	} else {
		c.lossWait = reason.Reason{}
	}
}

// lossWaitReason returns the warning for a release that should be postponed, or the zero Reason.
func (c *situation) lossWaitReason() reason.Reason {
	g := c.group
	isRolledBack := c.s.RolledBack.Automatic && c.s.RolledBack.Entry == c.s.Revision
	var why string
	switch code := c.releaseReason.Code; {
	case !c.s.Has(state.RuleUnreplicatedData), g.MoveTo != "" && g.MoveAcceptsLoss:
		return reason.Reason{}
	case code == reason.Moved:
		why = "an operator has moved it to " + string(g.MoveTo)
	case code == reason.NodeNotListed && isRolledBack && c.canCompanionsStay():
		why = "an automatic rollback has removed that node from the group"
	default:
		return reason.Reason{}
	}
	for _, j := range edgesOf(c.constraints.with, c.at) {
		if anchor := &c.all[j]; !anchor.lossWait.IsZero() {
			return anchor.lossWait
		}
	}
	loss := c.lossOfMove(c.at, c.best.Node)
	if loss == "" {
		return reason.Reason{}
	}
	return reason.New(reason.SwitchoverWaits, "group", string(g.Name), "node", string(g.Owner.Node), "why", why, "loss", loss)
}

// canCompanionsStay reports whether every group that must run with this one is running on its owner, or could be started there.
func (c *situation) canCompanionsStay() bool {
	owner := c.group.Owner.Node
	return !slices.ContainsFunc(c.wantedCompanions(), func(i int) bool {
		o := &c.all[i]
		return !(o.staysOnOwner() && o.group.Owner.Node == owner) && !c.canAccompany(i, owner)
	})
}

// lossOfMove describes what is lost if group i moves to node to, which its companions must follow and which the groups that avoid
// it must leave. to is "" if the target is not known.
func (c *situation) lossOfMove(i int, to ids.Node) string {
	p := &c.all[i]
	for _, r := range p.group.Held {
		if r.Copies != state.Promoted {
			continue
		}
		if loss := c.s.SwitchoverLoss(r.ID, p.group.Owner.Node, to); loss != "" {
			return loss + " of " + string(r.ID)
		}
	}
	for _, j := range edgesOf(c.constraints.companions, i) {
		if loss := c.lossOfMove(j, to); loss != "" {
			return loss
		}
	}
	for _, j := range edgesOf(c.constraints.avoidedBy, i) {
		if to == "" || c.all[j].group.Owner.Node != to {
			continue
		}
		if loss := c.lossOfMove(j, ""); loss != "" {
			return loss
		}
	}
	return ""
}

// unreplicatedDataWaitReason makes a grant wait briefly for a replica that is starting, if it has data that the others lack. After
// 'group start', the fastest replica would otherwise become the primary.
func (p *placement) unreplicatedDataWaitReason(s *state.State) reason.Reason {
	if p.reportsOverdue || p.group.MoveTo == p.best.Node {
		return reason.Reason{}
	}
	for _, v := range p.verdicts {
		if v.Reason.Code == reason.CopyBusy && p.failureRank(v.Node) == 0 && s.UnreplicatedDataNode(ids.Resource(v.Reason.Get("resource"))) == v.Node {
			return v.Reason
		}
	}
	return reason.Reason{}
}
