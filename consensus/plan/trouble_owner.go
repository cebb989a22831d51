package plan

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file has the rules for a group that is blocked, or whose owner picket no longer controls.

// awaitsDaemon applies if the owner's machine is up and its daemon still has time to restart before the node is fenced.
func (c *troubleCase) awaitsDaemon() *Trouble {
	owner, grace := c.group.Owner, timingOf(c.s).RestartGrace
	x, _ := c.f.node(owner.Node)
	isInGrace := x.Refused && x.Boot == owner.Boot && x.Age < grace && !c.s.IsMarkedForFencing(owner.Node, owner.Boot)
	if c.code() != reason.WaitsForFence || c.group.Phase != state.PhaseStarted || !isInGrace || c.lacksReplacement() != nil {
		return nil
	}
	cause := reason.Remark("the group is still running but is not monitored; {node} is fenced unless its daemon returns within {grace}",
		"node", c.owner(), "grace", formatDuration(grace))
	step := reason.Run("to see why the daemon exited, run on "+c.owner(), "journalctl -u picket")
	return &Trouble{Problem: reason.Problem{Code: c.code(), Causes: []reason.Cause{cause}, Remedy: reason.Remedy{step}}}
}

func (c *troubleCase) isHeldOrFailed() *Trouble {
	r := c.view.Reason
	switch {
	case !c.view.Is(state.GroupHeld, state.GroupFailed):
		return nil
	case r.Code == reason.WaitsForInitial:
		return nil // The cluster has just started, and no failure is known.
	case r.Code == reason.NoCandidate || r.Code == reason.GroupFailed:
		return noCandidateTrouble(c.s, c.group, c.view)
	}
	t := &Trouble{Down: true, Unconfirmed: c.mayStillServe(), Problem: r.Problem(r.Get("node"))}
	if c.group.Epoch == 0 || r.Code == reason.StopFailed || isRejoining(r) {
		return t
	}
	probers := c.probersReachingLostOwner(c.group)
	t.Reachable = t.Unconfirmed && len(probers) > 0
	c.explainLostOwner(t)
	switch x, _ := c.f.node(c.group.Owner.Node); {
	case t.Reachable:
		t.Problem.Causes = append(t.Problem.Causes, reason.Remark("the client check still succeeds from {probers}, so {node} seems to have power",
			"probers", state.JoinNodes(probers), "node", c.owner()))
		if x.Silent && !x.Refused {
			t.Problem.Causes = append(t.Problem.Causes, reason.Remark("the daemon on {node} may be hung, or its heartbeats may be blocked", "node", c.owner()))
		}
	case !t.Unconfirmed, r.Code == reason.StopBlocked: // The text of that code says that the group may still be running.
	case x.Ever && x.Boot != c.group.Owner.Boot:
	case x.Refused || x.Ever && !x.Silent || c.servesAnotherGroup():
		t.Problem.Causes = append(t.Problem.Causes, reason.Remark("{node} is up and may still be serving clients", "node", c.owner()))
	default:
		t.Problem.Causes = append(t.Problem.Causes, reason.Remark("if {node} has power, it may still be serving clients", "node", c.owner()))
	}
	return t
}

// servesAnotherGroup reports whether the client check of any group still succeeds on the lost owner.
func (c *troubleCase) servesAnotherGroup() bool {
	return slices.ContainsFunc(c.f.ClientChecks, func(x ClientCheckFact) bool {
		g := c.s.Group(x.Group)
		return x.Outcome == ProbeReachable && g != nil && g.Owner == c.group.Owner && len(c.probersReachingLostOwner(g)) > 0
	})
}

// probersReachingLostOwner returns the nodes whose latest probe of g succeeded, and was made after the fencing of its owner had begun.
func (c *troubleCase) probersReachingLostOwner(g *state.Group) (nodes []ids.Node) {
	run := ProbeRun(&c.s, g.Name)
	if run == 0 || c.s.IsRunning(g) {
		return nil
	}
	for _, x := range c.f.ClientChecks {
		if x.Group == g.Name && x.Run == run && x.Outcome == ProbeReachable && !x.LatestFailed {
			nodes = append(nodes, x.Node)
		}
	}
	return nodes
}

// mayStillServe reports whether nothing shows that the owner of a held or stopping group has stopped serving it.
func (c *troubleCase) mayStillServe() bool {
	g := c.group
	switch {
	case g.Epoch == 0, c.code() == reason.WaitsForDrain, isRejoining(c.view.Reason):
		return false
	case g.LapseAt != 0 && c.f.lapseAge(g.Name) >= g.LapseFor:
		return false
	case c.activity != nil && c.activity.Op == OpExtend: // The owner's next lease or the exit of its daemon can end that.
	case c.activity != nil && (c.activity.Incomplete || c.activity.Failed && c.activity.Op != "stop"):
		return false
	}
	return !g.Why.Code.Has(reason.ServiceFailure) || g.Why.Code == reason.StopFailed
}

// explainLostOwner makes the loss of the owner the first cause of t, followed by the progress of its fencing.
func (c *troubleCase) explainLostOwner(t *Trouble) {
	owner, p := c.group.Owner, &t.Problem
	fence := c.s.OpenFence(owner.Node, owner.Boot)
	if fence == nil {
		for _, x := range c.p.Nodes {
			if x.Name == owner.Node && !x.Is(state.NodeOnline) && !x.Reason.IsZero() && c.code() == reason.WaitsForFence {
				p.Subject, t.Summary = c.owner(), x.Reason.Brief(c.owner())
				p.Causes = []reason.Cause{x.Reason.BriefCause(c.owner()), c.view.Reason.CauseAs("fencing of {node} has not begun yet")}
			}
		}
		return
	}
	loss := fence.Reason.PastCause(c.owner())
	if x, _ := c.f.node(owner.Node); x.Silent && owner.Node != c.f.Self {
		if !t.Reachable {
			loss = fence.Reason.BriefCause(c.owner())
		}
		t.Summary = loss.Text()
	}
	p.Subject, p.Causes = c.owner(), []reason.Cause{loss, fenceWaitCause(c.view.Reason)}
	next := "once fencing is confirmed, {node} takes over"
	if c.code() == reason.WaitsForDrain { // The power-off is already proven.
		next = "then {node} takes over"
	}
	for _, x := range c.view.Nodes {
		if x.Reason.Code == reason.NextAfterFence {
			p.Causes = append(p.Causes, x.Reason.CauseAs(next))
		}
	}
	if isOnlyInSyncNode(&c.s, c.group.Name, owner.Node) {
		p.Causes = append(p.Causes, reason.Remark("{group} then waits for {node}, which may have newer writes", "group", string(c.group.Name), "node", c.owner()))
	}
}

// fenceWaitCause briefly describes what a fence is waiting for, given its reason r.
func fenceWaitCause(r reason.Reason) reason.Cause {
	switch r.Code {
	case reason.FenceUnproven, reason.FenceIdentity, reason.RebootUnproven:
		return r.CauseAs("fencing of {node} is not confirmed: {why}")
	case reason.WaitsForFence, reason.NodeFencing:
		return r.CauseAs("{node} is being fenced")
	}
	return r.Cause()
}

// hasUnheardOwner applies if the leader has had no sign of life from the owner since it started. It covers the seconds after a
// power failure in which the Raft log still shows the group as running or stopping.
func (c *troubleCase) hasUnheardOwner() *Trouble {
	x, known := c.f.node(c.group.Owner.Node)
	t := timingOf(c.s)
	isUnheard := known && x.Name != c.f.Self && !x.Ever && !c.f.hasReallyAnswered(x, t) && !x.hasRenewedWithin(t.Dead)
	if !c.isRunning() && !c.isInTransition() || c.group.Epoch == 0 || !isUnheard || c.f.Uptime < t.Dead {
		return nil
	}
	return &Trouble{Silent: true, Problem: reason.New(reason.NodeLost, "node", c.owner(), "why", neverHeardText).Problem(c.owner())}
}

// hasExpiredLease applies if the owner has not renewed its lease for so long that it must have stopped the group, or that its addresses
// have expired. The Raft log shows the group as running until the owner has reported its stop.
func (c *troubleCase) hasExpiredLease() *Trouble {
	x, _ := c.f.node(c.group.Owner.Node)
	t := timingOf(c.s)
	if !c.isRunning() || c.s.IsKeptWithoutQuorum(c.group) {
		return nil
	}
	age, limit := c.f.Settled+c.f.Leaderless, t.Lease-t.StopBudget
	if x.TickAge >= 0 && (x.TickAge < c.f.Settled || !x.NeverRenewed) {
		age = x.TickAge
	}
	if proof := c.group.Proof(); proof.Lifetime > 0 {
		limit = min(limit, proof.ServingWindow())
	}
	if age < limit {
		return nil
	}
	cause := reason.Remark("the lease of {node} has expired, and the node has not reported since", "node", c.owner())
	p := reason.Problem{Code: reason.LeaseLost, Causes: []reason.Cause{cause}}
	p.SetDeadline(max(t.OwnerLostTimeout()-min(age, c.f.Settled), time.Second))
	return &Trouble{Silent: true, For: age - limit, Problem: p}
}
