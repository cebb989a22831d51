package plan

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// failoverRiskTrouble returns the trouble for a running group that would not survive the failure of its owner.
// It returns the zero Trouble if the group would survive, or if it could not even in a healthy cluster.
func failoverRiskTrouble(s state.State, p Plan, g *state.Group, gv *GroupView, survivals []Survival) Trouble {
	if c := s.Config.Group(g.Name); len(c.Nodes) < 2 || hasSingleReadNode(&s, c) {
		return Trouble{}
	}
	i := slices.IndexFunc(survivals, func(x Survival) bool { return x.Node == g.Owner.Node })
	if i < 0 || survivals[i].OK || survivals[i].Reason.Code != reason.NoQuorum && !slices.Contains(survivals[i].Groups, g.Name) {
		return Trouble{}
	}
	r, owner := survivals[i].Reason, string(g.Owner.Node)
	if r.Code == reason.MajorityLeaves {
		return Trouble{} // A graceful shutdown, like a planned reboot, is not a trouble.
	}
	if r.Code == reason.WaitsForCleanup {
		return Trouble{} // The cleanup ends within seconds. Otherwise CLEANUP_BLOCKS_REJOIN reports it.
	}
	if r.Code == reason.NoQuorum {
		if voters := r.Get("voters"); voters == "1" || voters == "2" {
			return Trouble{} // The cluster is still being set up.
		}
		if apart := r.Get("apart"); apart != "" {
			return Trouble{Code: r.Code, Cause: apart + "; the cluster loses quorum if " + owner + " fails", Action: r.Get("remedy")}
		}
		return quorumRiskTrouble(p)
	}
	others := GroupView{Name: g.Name, State: string(state.GroupRunning)}
	others.Nodes = slices.DeleteFunc(slices.Clone(gv.Nodes), func(x Verdict) bool { return x.Node == g.Owner.Node })
	prefix := "no node can take over if " + owner + " fails: "
	summary := strings.TrimSuffix(prefix, ": ")
	for i, x := range others.Nodes { // A replica's condition distinguishes an initial sync and has the right advice.
		for _, c := range p.Conditions {
			if x.Reason.Code == reason.CopyBehind && c.Subject == string(g.Name) && concernSameReplica(c.Reason, x.Reason) {
				others.Nodes[i].Reason = c.Reason
			}
		}
	}
	if !slices.ContainsFunc(others.Nodes, func(x Verdict) bool { return x.Is != VerdictExcluded }) {
		if w := noCandidateTrouble(s, &state.Group{Name: g.Name}, &others); w.Cause != "" {
			if why := primaryFailureReason(p, g); !why.IsZero() {
				w.Code, w.Cause, w.Action = why.Code, why.Text()+"; "+w.Cause, why.Advice()
			}
			return Trouble{Code: w.Code, Cause: prefix + w.Cause, Action: w.Action, Summary: summary}
		}
	}
	switch why := r.Get("why"); {
	case strings.HasPrefix(why, notCheckedPrefix):
		return Trouble{} // The device will be checked within seconds.
	case r.Code == reason.FenceUnproven || r.Code == reason.FenceIdentity:
		return Trouble{
			Node: g.Owner.Node, Summary: summary,

			Code:   r.Code,
			Cause:  prefix + "its fence device cannot confirm a power-off: " + why,
			Action: "fix the problem, then run: picket fence test " + owner,
		}
	case r.Code == reason.FenceNoDevice: // The owner is running, so drop the advice to confirm that it is off.
		r = reason.New(r.Code, "node", owner)
	}
	return Trouble{Code: r.Code, Cause: prefix + r.Text(), Action: r.Advice(), Summary: summary}
}

// quorumRiskTrouble returns the trouble for a cluster that would lose quorum if one more voter failed. It
// returns the zero Trouble if a node is expected back from a reboot.
func quorumRiskTrouble(p Plan) Trouble {
	const next = "the cluster cannot tolerate another node failure"
	for _, c := range p.Conditions {
		if c.Reason.Code == reason.LogUnreached ||
			c.Reason.Code == reason.LogStands { // The node is online but does not contribute to quorum.
			return Trouble{Code: c.Reason.Code, Cause: c.Reason.Text() + "; " + next, Action: c.Reason.Advice()}
		}
	}
	if slices.ContainsFunc(p.Conditions, func(x Condition) bool { return x.Reason.Code == reason.NodeAway }) {
		return Trouble{} // A planned reboot is not a trouble.
	}
	t := Trouble{Code: reason.VoterDown, Cause: next, Action: "bring back the missing nodes"}
	if !slices.ContainsFunc(p.Nodes, func(x NodeView) bool { return !x.Is(state.NodeOnline) }) {
		for _, c := range p.Conditions {
			if c.Reason.Code == reason.WitnessFails || c.Reason.Code == reason.VoteSpent {
				t = Trouble{Code: c.Reason.Code, Cause: c.Reason.Text(), Action: c.Reason.Advice()}
			}
		}
	}
	for _, x := range p.Nodes {
		if !x.Is(state.NodeOnline) && !x.Reason.IsZero() {
			cause := x.Reason.Brief(string(x.Name))
			if x.Reason.Code == reason.WaitsForFence { // The text of this code is worded for a waiting group.
				cause = describeFenceWait(x.Reason, x.Name)
			}
			t.Cause = cause + "; " + t.Cause
			t.Node, t.Summary = x.Name, cause
			if do := x.Reason.Advice(); do != "" {
				t.Action = do
			}
		}
	}
	return t
}
