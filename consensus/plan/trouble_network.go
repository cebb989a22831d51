package plan

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file has the rules for a group whose resources run, but which clients may be unable to reach.

// lacksCarrier applies if the interface of a virtual IP cannot pass traffic.
func (c *troubleCase) lacksCarrier() *Trouble {
	conf, owner := &state.GroupConfig{Resources: c.group.Held}, c.group.Owner.Node
	nics := addressInterfaces(conf)
	x := c.f.connectivityOf(&c.s, conf, owner, nics)
	if x.downNICs == 0 || !c.view.Is(state.GroupRunning, state.GroupUnmanaged) {
		return nil
	}
	why := NICDownReason(owner, x.firstDownNIC, x.fact.Off)
	if slices.Contains(x.fact.Absent, x.firstDownNIC) {
		why = MissingNICReason(owner, x.firstDownNIC, x.fact.NICs)
	}
	p := why.Problem(c.owner())
	switch {
	case c.code() == reason.ReachDamped:
		left, _ := time.ParseDuration(c.view.Reason.Get("left"))
		p.Causes = append(p.Causes, reason.Remark("the group moves if this persists"))
		p.SetDeadline(max(left, time.Second))
	case c.isAboutToMove():
		p.Causes = append(p.Causes, reason.Remark("the group is moving to another node"))
		p.SetDeadline(timingOf(c.s).Lease)
	case c.failoverAwaitsDependent() != nil:
		t := c.failoverAwaitsDependent()
		t.Down, t.Silent, t.For = x.downNICs == len(nics), x.downNICs < len(nics), x.fact.Since
		return t
	default:
		c.explainWhyItStays(&p)
	}
	return &Trouble{Down: x.downNICs == len(nics), Silent: x.downNICs < len(nics), For: x.fact.Since, Summary: why.Text(), Problem: p}
}

func (c *troubleCase) isAboutToMove() bool {
	return slices.ContainsFunc(c.p.Ops, func(op Op) bool {
		revoke, ok := op.Cmd.(state.Revoke)
		return ok && revoke.Group == c.group.Name
	})
}

// explainWhyItStays adds to p why the group cannot move to another node, and reports whether it cannot.
func (c *troubleCase) explainWhyItStays(p *reason.Problem) bool {
	obstacle := c.problem()
	if c.isRunning() {
		others := c.otherNodes()
		if !areAllExcluded(others.Nodes) {
			return false
		}
		obstacle = noCandidateTrouble(c.s, &state.Group{Name: c.group.Name}, others).Problem
		p.Causes = append(p.Causes, reason.Remark("no other node can take over"))
	}
	p.Causes, p.Remedy = append(p.Causes, obstacle.Causes...), append(p.Remedy, asAlternative(obstacle.Remedy)...)
	return true
}

// cutOffThreshold is how long an interface with a carrier must have passed nothing before its groups count as not responding.
// The nodes do not all notice a change of the network at the same time.
const cutOffThreshold = 10 * time.Second

// isCutOffFromClients applies if the group cannot leave a node whose interface has a carrier but passes nothing, although
// that of another node does.
func (c *troubleCase) isCutOffFromClients() *Trouble {
	conf := c.s.Config.Group(c.group.Name)
	if conf == nil || !c.view.Is(state.GroupRunning, state.GroupUnmanaged) {
		return nil
	}
	nics := addressInterfaces(conf)
	own := c.f.connectivityOf(&c.s, conf, c.group.Owner.Node, nics)
	for _, n := range c.s.Nodes {
		other, t := c.f.connectivityOf(&c.s, conf, n.Name, nics), Trouble{Silent: true}
		switch deficit := own.deficitAgainst(other); {
		case deficit == heartbeatDeficit:
			why := reason.New(reason.NicUnheard, "node", c.owner(), "interface", own.unheardNIC(other), "to", string(n.Name))
			t.Problem, t.For = why.Problem(c.owner()), own.fact.Passing
		case deficit == pingDeficit && own.reached == 0 && len(nics) > 0:
			why := reason.New(reason.ReachesLess, "node", c.owner(), "count", "0", "total", strconv.Itoa(len(c.s.Config.Connectivity.Targets)),
				"to", string(n.Name), "more", strconv.Itoa(other.reached))
			t.Problem, t.For = why.Problem(c.owner()), own.fact.Since
		}
		if t.For >= cutOffThreshold && c.explainWhyItStays(&t.Problem) {
			return &t
		}
	}
	return nil
}

// failoverAwaitsDependent applies if the group is of no use where it is, but cannot leave before another group has stopped.
func (c *troubleCase) failoverAwaitsDependent() *Trouble {
	if c.code() != reason.WaitsForAfterStop || c.view.Reason.Get("failure") == "" {
		return nil
	}
	p, dependent := c.problem(), c.view
	for range c.p.Groups { // Cycles cannot occur, but the loop is bounded anyway.
		if dependent.Reason.Code == reason.WaitsForAfterStop {
			dependent = cmp.Or(RootCauseGroup(c.p, ids.Group(dependent.Reason.Get("group"))), dependent)
		}
	}
	p.Remedy = nil
	p.SetDeadline(dependent.TimeoutIn)
	if dependent.Is(state.GroupUnmanaged, state.GroupHeld) {
		p.Causes, p.Remedy = append(p.Causes, dependent.Reason.Cause()), dependent.Reason.Remedy()
	}
	return &Trouble{Silent: true, Problem: p}
}

func (c *troubleCase) isUnreachableForClients() *Trouble {
	if c.view.Is(state.GroupUnmanaged) { // Its reason is its mode, so only a condition has the result of the client check.
		for _, x := range c.p.Conditions {
			if x.Subject == string(c.group.Name) && x.Reason.Code == reason.ClientCheckBlocked {
				return &Trouble{Silent: true, For: c.failingFor(), Problem: x.Reason.Problem("")}
			}
		}
	}
	if !c.isRunning() {
		return nil
	}
	if c.code() == reason.ClientCheckExhausted || c.code() == reason.ClientCheckBlocked {
		return &Trouble{Silent: true, For: c.failingFor(), Problem: c.problem()}
	}
	if t := c.failsProbes(); t != nil || c.code() != reason.ReachDamped {
		return t
	}
	cause := reason.Remark("clients may be unable to reach the group: {why}; the group moves if this persists", "why", c.view.Reason.Get("why"))
	return &Trouble{Problem: reason.Problem{Code: c.code(), Causes: []reason.Cause{cause}}}
}

// unreachableFor returns how long every node that counts the group as unreachable has done so.
func (c *troubleCase) unreachableFor() (age time.Duration) {
	for _, x := range c.f.ClientCheckResults(&c.s, c.group.Name) {
		if x.Outcome == ProbeUnreachable && (age == 0 || x.For < age) {
			age = x.For
		}
	}
	return age
}

// failingFor is like unreachableFor, but counts from the first failed probe.
func (c *troubleCase) failingFor() time.Duration {
	return c.unreachableFor() + shortestDetection(c.f.ClientCheckResults(&c.s, c.group.Name))
}

// failsProbes applies while the client check has yet to act, if no node reaches the group and more than one has failed to. After a
// move for that reason, one failure is enough, even in the grace period, because the move may not have helped.
func (c *troubleCase) failsProbes() *Trouble {
	var failing []ClientCheckFact
	results := c.f.ClientCheckResults(&c.s, c.group.Name)
	left := slices.DeleteFunc(slices.Clone(c.group.ClientFailures.Nodes), func(x state.ClientFailure) bool { return x.Expired || x.Node == c.group.Owner.Node })
	for _, x := range results {
		switch {
		case x.Discounted || x.Outcome == ProbeUnavailable:
		case x.LatestFailed, x.FailedSinceStart && len(left) > 0:
			failing = append(failing, x)
		case x.Outcome != ProbePending:
			return nil
		}
	}
	isPending := slices.ContainsFunc(results, func(x ClientCheckFact) bool { return x.Outcome == ProbePending })
	if len(failing) < 2 && (len(failing) == 0 || len(left) == 0 || !isPending) {
		return nil
	}
	p := probeFailureReason(reason.ClientCheckFailed, c.group, failing).Problem("")
	if len(left) > 0 {
		p.Causes = append(p.Causes, reason.Remark("they could not reach it on {node} either", "node", string(left[len(left)-1].Node)))
		p.Remedy = reason.Remedy{reason.Do("check what the nodes have in common, such as firewall rules, a router or a load balancer")}
	}
	p.Causes = append(p.Causes, reason.Remark("another node is tried if this persists"))
	t := &Trouble{Silent: true, For: c.unreachableFor(), Problem: p}
	for _, x := range failing {
		if x.Outcome == ProbePending && x.FailedSinceStart { // Without an age, the deadline would keep moving during the grace period.
			t.For = max(t.For, x.For)
		}
	}
	c.attributeToDeadPort(t, failing[0].Node)
	return t
}

// attributeToDeadPort turns failing probes into a certain outage if the group is about to leave an interface that passes no heartbeats
// either. Missing heartbeats alone prove nothing, because a virtual IP still works if only the link's address is gone.
func (c *troubleCase) attributeToDeadPort(t *Trouble, prober ids.Node) {
	conf := c.s.Config.Group(c.group.Name)
	nics := addressInterfaces(conf)
	own := c.f.connectivityOf(&c.s, conf, c.group.Owner.Node, nics)
	nic := own.unheardNIC(c.f.connectivityOf(&c.s, conf, prober, nics))
	if nic == "" || len(own.unheard) < len(nics) || c.code() != reason.ReachDamped && !c.isAboutToMove() {
		return
	}
	why := reason.New(reason.NicUnheard, "node", c.owner(), "interface", nic, "to", string(prober))
	t.Problem.Causes, t.Problem.Remedy = slices.Insert(t.Problem.Causes, 0, why.Cause()), why.Remedy()
	detection := time.Duration(conf.ClientCheck.Fall) * conf.ClientCheck.Interval
	t.Down, t.Silent, t.For = true, false, min(own.fact.Passing, t.For+detection)
}
