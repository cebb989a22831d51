package plan

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// cannotFailOver applies to a running group that would not survive the failure of its owner, unless it could not even in a
// healthy cluster.
func (c *troubleCase) cannotFailOver() *Trouble {
	g := c.group
	if !c.isRunning() {
		return nil
	}
	if conf := c.s.Config.Group(g.Name); len(conf.Nodes) < 2 || hasSingleReadNode(&c.s, conf) {
		return nil
	}
	i := slices.IndexFunc(c.survivals, func(x Survival) bool { return x.Node == g.Owner.Node })
	if i < 0 || c.survivals[i].OK {
		return nil
	}
	r := c.survivals[i].Reason
	switch {
	case r.Code == reason.NoQuorum:
		return c.wouldLoseQuorum(r)
	case !slices.Contains(c.survivals[i].Groups, g.Name):
		return nil
	case r.Code == reason.MajorityLeaves:
		return nil // A graceful shutdown, like a planned reboot, is not a trouble.
	case r.Code == reason.WaitsForCleanup:
		return nil // The cleanup ends within seconds. Otherwise CLEANUP_BLOCKS_REJOIN reports it.
	}
	p := c.failoverObstacle(r)
	if len(p.Causes) == 0 {
		return nil
	}
	risk := reason.Remark("no node can take over if {node} fails", "node", c.owner())
	p.Causes = slices.Insert(p.Causes, 0, risk)
	return &Trouble{Summary: risk.Text(), Problem: p}
}

// failoverObstacle explains why no node could take over, given the reason that the forecast ended with. The result has no
// causes if the obstacle is about to disappear.
func (c *troubleCase) failoverObstacle(r reason.Reason) reason.Problem {
	others := c.otherNodes()
	for i, x := range others.Nodes { // A replica's condition distinguishes an initial sync and has the right advice.
		for _, cond := range c.p.Conditions {
			if x.Reason.Code == reason.CopyBehind && cond.Subject == string(c.group.Name) && concernSameReplica(cond.Reason, x.Reason) {
				others.Nodes[i].Reason = cond.Reason
			}
		}
	}
	if p := noCandidateTrouble(c.s, &state.Group{Name: c.group.Name}, others).Problem; areAllExcluded(others.Nodes) && len(p.Causes) > 0 {
		if why := primaryFailureReason(c.p, c.group); !why.IsZero() {
			p.Code, p.Causes, p.Remedy = why.Code, slices.Insert(p.Causes, 0, why.Cause()), why.Remedy()
		}
		p.Subject = ""
		return p
	}
	switch {
	case strings.HasPrefix(r.Get("why"), notCheckedPrefix):
		return reason.Problem{} // The device will be checked within seconds.
	case r.Code == reason.FenceUnproven || r.Code == reason.FenceIdentity:
		return reason.Problem{
			Code: r.Code, Subject: c.owner(),
			Causes: []reason.Cause{r.CauseAs("its fence device cannot confirm a power-off: {why}")},
			Remedy: reason.Remedy{reason.Run("fix the problem, then run", "picket fence test "+c.owner())},
		}
	case r.Code == reason.FenceNoDevice: // The owner is running, so drop the advice to confirm that it is off.
		r = reason.New(r.Code, "node", c.owner())
	}
	return reason.Problem{Code: r.Code, Causes: []reason.Cause{r.Cause()}, Remedy: r.Remedy()}
}

// wouldLoseQuorum returns the trouble for a cluster that would lose quorum if the owner failed. It returns nil if a node is
// expected back from a reboot.
func (c *troubleCase) wouldLoseQuorum(r reason.Reason) *Trouble {
	if voters := r.Get("voters"); voters == "1" || voters == "2" {
		return nil // The cluster is still being set up.
	}
	if apart := r.Get("apart"); apart != "" {
		cause := reason.Remark("{apart}; the cluster loses quorum if {owner} fails", "apart", apart, "owner", c.owner())
		return &Trouble{Problem: reason.Problem{Code: r.Code, Causes: []reason.Cause{cause}, Remedy: reason.Remedy{reason.Do(r.Get("remedy"))}}}
	}
	warning := reason.Remark("the cluster cannot tolerate another node failure")
	for _, x := range c.p.Conditions {
		if x.Reason.Code.Has(reason.ThreatensQuorum) { // The node is online but does not contribute to quorum.
			p := x.Reason.Problem("")
			p.Causes = append(p.Causes, warning)
			return &Trouble{Problem: p}
		}
	}
	if slices.ContainsFunc(c.p.Conditions, func(x Condition) bool { return x.Reason.Code == reason.NodeAway }) {
		return nil // A planned reboot is not a trouble.
	}
	t := &Trouble{Problem: reason.Problem{Code: reason.VoterDown, Causes: []reason.Cause{warning}, Remedy: reason.Remedy{reason.Do("bring back the missing nodes")}}}
	if !slices.ContainsFunc(c.p.Nodes, func(x NodeView) bool { return !x.Is(state.NodeOnline) && !c.s.IsReplicaOnly(x.Name) }) {
		for _, x := range c.p.Conditions {
			if x.Reason.Code == reason.WitnessFails || x.Reason.Code == reason.VoteSpent {
				t.Problem = x.Reason.Problem("")
			}
		}
	}
	for _, x := range c.p.Nodes {
		if x.Is(state.NodeOnline) || x.Reason.IsZero() || c.s.IsReplicaOnly(x.Name) {
			continue
		}
		cause := x.Reason.BriefCause(string(x.Name))
		if x.Reason.Code == reason.WaitsForFence { // The text of this code is worded for a waiting group.
			cause = fenceWaitCause(x.Reason)
		}
		t.Summary, t.Problem.Subject, t.Problem.Causes = cause.Text(), string(x.Name), slices.Insert(t.Problem.Causes, 0, cause)
		if remedy := x.Reason.Remedy(); len(remedy) > 0 {
			t.Problem.Remedy = remedy
		}
	}
	return t
}
