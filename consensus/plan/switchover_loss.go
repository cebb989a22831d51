package plan

import (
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
