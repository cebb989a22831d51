package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// troubleCase holds what is known about the group that is the root cause of another group's status, or of its own.
type troubleCase struct {
	s         state.State
	f         Facts
	p         Plan
	survivals []Survival
	group     *state.Group
	view      *GroupView
	activity  *GroupActivity
	// outage is that of the root cause group, and ownOutage is that of the group whose trouble is wanted.
	outage, ownOutage Outage
}

// troubleRules describe what is wrong with a group. The first rule that returns a trouble wins.
var troubleRules = []func(*troubleCase) *Trouble{
	(*troubleCase).lacksElectedLeader,
	(*troubleCase).isLeftStopped,
	(*troubleCase).lacksCarrier,
	(*troubleCase).failsWhileUnmanaged,
	(*troubleCase).recoversSlowly,
	(*troubleCase).hasInconclusiveCheck,
	(*troubleCase).startsAfterFailure,
	(*troubleCase).stopsSlowly,
	(*troubleCase).awaitsStartOfOther,
	(*troubleCase).isInLongTransition,
	(*troubleCase).awaitsDaemon,
	(*troubleCase).isHeldOrFailed,
	(*troubleCase).hasUnheardOwner,
	(*troubleCase).hasExpiredLease,
	(*troubleCase).isUnreachableForClients,
	(*troubleCase).failsRepeatedly,
	(*troubleCase).cannotFailOver,
}

// find returns the trouble of the group, or nil if it has none.
func (c *troubleCase) find() *Trouble {
	if len(NodesRunningClones(&c.s, c.group.Name, c.p.Nodes)) > 0 {
		return nil // Its clones are serving, regardless of the owner.
	}
	for _, rule := range troubleRules {
		if t := rule(c); t != nil {
			if c.view.TimeoutIn > 0 {
				t.Problem.SetDeadline(c.view.TimeoutIn)
			}
			return t
		}
	}
	return nil
}

func (c *troubleCase) owner() string     { return string(c.group.Owner.Node) }
func (c *troubleCase) code() reason.Code { return c.view.Reason.Code }
func (c *troubleCase) isRunning() bool   { return c.view.Is(state.GroupRunning) }
func (c *troubleCase) isInTransition() bool {
	return c.view.Is(state.GroupStarting, state.GroupStopping)
}

// problem returns the problem that the group's reason describes, with any further causes.
func (c *troubleCase) problem(more ...reason.Cause) reason.Problem {
	p := c.view.Reason.Problem("")
	p.Causes = append(p.Causes, more...)
	return p
}

func (c *troubleCase) lacksElectedLeader() *Trouble {
	if c.code() != reason.NobodyLeads || c.outage.Age < externalElectionTimeout {
		return nil
	}
	p := c.problem()
	p.Remedy = reason.Remedy{reason.Do("check the service that elects the leader"), reason.Do("the group only follows that leader")}
	return &Trouble{Down: true, Problem: p}
}

func (c *troubleCase) isLeftStopped() *Trouble {
	isStopped := c.group.Epoch == 0 || c.group.Phase != state.PhaseStarted && c.outage.isReportable()
	if !c.view.Is(state.GroupUnmanaged) || !isStopped {
		return nil
	}
	p := c.problem()
	p.Causes[0] = c.view.Reason.With("name", string(c.group.Name)).CauseAs("group {name} is unmanaged, so picket does not start it")
	return &Trouble{Down: true, Ordered: true, Problem: p}
}

// lacksCarrier applies if the resources run, but the interface of a virtual IP cannot pass traffic.
func (c *troubleCase) lacksCarrier() *Trouble {
	owner := c.group.Owner.Node
	at := slices.IndexFunc(c.f.Reach, func(r ReachFact) bool { return r.Node == owner })
	if at < 0 || !c.view.Is(state.GroupRunning, state.GroupUnmanaged) {
		return nil
	}
	report, nics := c.f.Reach[at], addressInterfaces(&state.GroupConfig{Resources: c.group.Held})
	x := report.connectivityForNICs(nil, nics, true)
	if x.downNICs == 0 {
		return nil
	}
	why := NICDownReason(owner, x.firstDownNIC, report.Off)
	if slices.Contains(report.Absent, x.firstDownNIC) {
		why = MissingNICReason(owner, x.firstDownNIC, report.NICs)
	}
	t := &Trouble{Down: x.downNICs == len(nics), Silent: x.downNICs < len(nics), For: report.Since, Problem: why.Problem(c.owner())}
	p := &t.Problem
	t.Summary = why.Text()
	if left, err := time.ParseDuration(c.view.Reason.Get("left")); err == nil && c.code() == reason.ReachDamped {
		p.Causes = append(p.Causes, reason.Remark("the group moves if this persists"))
		p.SetDeadline(max(left, time.Millisecond))
	} else if c.isAboutToMove() {
		p.Causes = append(p.Causes, reason.Remark("the group is moving to another node"))
		p.SetDeadline(timingOf(c.s).Lease)
	} else if c.view.Is(state.GroupUnmanaged) {
		p.Causes = append(p.Causes, c.view.Reason.Cause())
	} else if others := c.otherNodes(); areAllExcluded(others.Nodes) {
		blocked := noCandidateTrouble(c.s, &state.Group{Name: c.group.Name}, others).Problem
		p.Causes = slices.Concat(p.Causes, []reason.Cause{reason.Remark("no other node can take over")}, blocked.Causes)
		p.Remedy = append(p.Remedy, asAlternative(blocked.Remedy)...)
	}
	return t
}

func (c *troubleCase) isAboutToMove() bool {
	return slices.ContainsFunc(c.p.Ops, func(op Op) bool {
		revoke, ok := op.Cmd.(state.Revoke)
		return ok && revoke.Group == c.group.Name
	})
}

// otherNodes returns the view of a running group without its owner.
func (c *troubleCase) otherNodes() *GroupView {
	isOwner := func(x Verdict) bool { return x.Node == c.group.Owner.Node }
	return &GroupView{Name: c.group.Name, State: string(state.GroupRunning), Nodes: slices.DeleteFunc(slices.Clone(c.view.Nodes), isOwner)}
}

func areAllExcluded(nodes []Verdict) bool {
	return !slices.ContainsFunc(nodes, func(x Verdict) bool { return x.Is != VerdictExcluded })
}

func (c *troubleCase) failsWhileUnmanaged() *Trouble {
	a := c.activity
	if !c.view.Is(state.GroupUnmanaged) || a == nil || a.Op != "monitor" && !a.Failed || a.checksOldDefinition(&c.s, c.group) {
		return nil
	}
	p := c.problem(reason.New(reason.MonitorFailed, "resource", string(a.Resource), "node", c.owner(), "why", a.Why).Cause())
	p.Remedy = reason.Remedy{
		reason.Do("fix the resource on " + c.owner()),
		reason.Run("or, to have it restarted automatically, run", resumeCommand(c.view.Reason)),
	}
	return &Trouble{Down: a.Failed, Silent: !a.Failed, Ordered: true, Problem: p}
}

func (c *troubleCase) recoversSlowly() *Trouble {
	if c.code() != reason.RestartLasts && c.code() != reason.StopLasts {
		return nil
	}
	p := c.problem()
	for _, f := range c.group.Failures { // The reason has only the latest error, and not the failure that began the outage.
		if c.outage.Failed && f.Node == c.group.Owner.Node && !f.Start && f.Why != c.view.Reason.Get("why") {
			failure := reason.New(reason.MonitorFailed, "resource", string(f.Resource), "node", c.owner(), "why", f.Why)
			p.Causes = slices.Insert(p.Causes, 0, failure.CauseAs("the group failed on {node}: {why}"))
		}
	}
	return &Trouble{Down: true, Ordered: !c.outage.Failed, Problem: p}
}

func (c *troubleCase) hasInconclusiveCheck() *Trouble {
	if c.code() != reason.MonitorUnsure {
		return nil
	}
	p := c.problem()
	if c.activity.Unasked {
		p.Remedy = reason.Remedy{reason.Do("fix the problem on " + c.owner() + ", because a restart of the resource would fail")}
	}
	return &Trouble{Silent: !c.activity.Unasked, Problem: p}
}

func (c *troubleCase) startsAfterFailure() *Trouble {
	if !c.view.Is(state.GroupStarting) || !c.outage.Failed {
		return nil
	}
	p := noCandidateTrouble(c.s, c.group, c.view).Problem
	p.Causes, p.Remedy = append(p.Causes, c.view.Reason.Cause()), nil
	return &Trouble{Down: true, Problem: p}
}

// stopsSlowly applies to a requested stop. The group is down once one of its resources has stopped. Until then, picket
// cannot tell whether it still serves clients.
func (c *troubleCase) stopsSlowly() *Trouble {
	isSlow := !c.outage.Failed && c.outage.Age >= briefSwitchover
	if !c.view.Is(state.GroupStopping) || !isSlow || c.activity == nil || c.activity.Op == "start" {
		return nil
	}
	p := c.problem(c.awaitedResource())
	if !c.activity.Incomplete {
		p.Causes = append(p.Causes, reason.Remark("the service may still respond"))
	}
	p.Remedy = c.unblockingRemedy()
	if limit := c.group.RevokeFor; limit > 0 {
		p.Remedy = append(p.Remedy, reason.Do(fmt.Sprintf("a stop that takes longer than %s counts as failed, and %s may then be fenced",
			formatDuration(limit), c.owner())))
	}
	return &Trouble{Down: c.activity.Incomplete, Silent: !c.activity.Incomplete, Ordered: true, Problem: p}
}

// awaitedResource describes the resource that a start or stop is waiting for. A stop does not interrupt a start,
// except for an operator's move, because the start may be performing a recovery.
func (c *troubleCase) awaitedResource() reason.Cause {
	template := "picket is waiting for resource {resource}"
	if c.activity.Op == "start" && c.code() == reason.Releasing {
		template = "the start of resource {resource} must first finish or exceed its start_timeout"
	}
	return reason.Remark(template, "resource", string(c.activity.Resource), "op", c.activity.Op)
}

func (c *troubleCase) unblockingRemedy() reason.Remedy {
	return reason.Remedy{reason.Do(fmt.Sprintf("find out what is blocking %s on %s, and fix it", c.activity.Resource, c.owner()))}
}

func (c *troubleCase) awaitsStartOfOther() *Trouble {
	if !c.view.Is(state.GroupStarting) || !c.ownOutage.isReportable() || c.outage.isReportable() {
		return nil
	}
	r, name := c.view.Reason, string(c.group.Name)
	cause := reason.Remark("the group is waiting for group {group}: {why}", "group", name, "why", r.Text())
	if r.Code == reason.Starting {
		cause = r.With("group", name).CauseAs("the group is waiting for group {group}, which is starting on {node}")
	}
	return &Trouble{Down: true, Ordered: !c.ownOutage.Failed, Problem: reason.Problem{Code: r.Code, Causes: []reason.Cause{cause}}}
}

func (c *troubleCase) isInLongTransition() *Trouble {
	if !c.isInTransition() || !c.outage.isReportable() {
		return nil
	}
	p := c.problem()
	if c.activity != nil {
		p.Causes = append(p.Causes, c.awaitedResource())
		if len(p.Remedy) == 0 {
			p.Remedy = c.unblockingRemedy()
		}
	}
	return &Trouble{Down: true, Ordered: !c.outage.Failed, Problem: p}
}

// awaitsDaemon applies if the owner's machine is up and its daemon still has time to restart before the node is fenced.
func (c *troubleCase) awaitsDaemon() *Trouble {
	owner, grace := c.group.Owner, timingOf(c.s).RestartGrace
	x, _ := c.f.node(owner.Node)
	isInGrace := x.Refused && x.Boot == owner.Boot && x.Age < grace && !c.s.IsMarkedForFencing(owner.Node, owner.Boot)
	if c.code() != reason.WaitsForFence || c.group.Phase != state.PhaseStarted || !isInGrace {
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
	c.explainLostOwner(t)
	switch x, _ := c.f.node(c.group.Owner.Node); {
	case !t.Unconfirmed, r.Code == reason.StopBlocked: // The text of that code says that the group may still be running.
	case x.Ever && x.Boot != c.group.Owner.Boot:
	case x.Refused || x.Ever && !x.Silent:
		t.Problem.Causes = append(t.Problem.Causes, reason.Remark("{node} is up and may still be serving clients", "node", c.owner()))
	default:
		t.Problem.Causes = append(t.Problem.Causes, reason.Remark("if {node} has power, it may still be serving clients", "node", c.owner()))
	}
	return t
}

// mayStillServe reports whether nothing shows that the owner of a held group has stopped serving it.
func (c *troubleCase) mayStillServe() bool {
	g := c.group
	switch {
	case g.Epoch == 0, c.code() == reason.WaitsForDrain, isRejoining(c.view.Reason):
		return false
	case g.LapseAt != 0 && c.f.lapseAge(g.Name) >= g.LapseFor:
		return false
	case c.activity != nil && (c.activity.Incomplete || c.activity.Failed && g.Phase == state.PhaseStarted):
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
		loss = fence.Reason.BriefCause(c.owner())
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

// hasExpiredLease applies if the cluster has just been without a leader for longer than a lease lasts, and the owner has not
// renewed its lease since. The Raft log shows the group as running until the owner has reported its stop.
func (c *troubleCase) hasExpiredLease() *Trouble {
	x, _ := c.f.node(c.group.Owner.Node)
	lease := timingOf(c.s).Lease
	if !c.isRunning() || c.f.Leaderless < lease || c.f.Settled >= lease || x.hasRenewedWithin(lease) || c.s.IsKeptWithoutQuorum(c.group) {
		return nil
	}
	cause := reason.Remark("the lease of {node} expired while the cluster had no leader, and the node has not reported since", "node", c.owner())
	p := reason.Problem{Code: reason.LeaseLost, Causes: []reason.Cause{cause}}
	p.SetDeadline(lease - c.f.Settled)
	return &Trouble{Silent: true, Problem: p}
}

func (c *troubleCase) isUnreachableForClients() *Trouble {
	if !c.isRunning() {
		return nil
	}
	switch c.code() {
	case reason.ClientCheckExhausted, reason.ClientCheckBlocked:
		return &Trouble{Silent: true, Problem: c.problem()}
	case reason.ReachDamped:
		cause := reason.Remark("clients may be unable to reach the group: {why}; the group moves if this persists", "why", c.view.Reason.Get("why"))
		return &Trouble{Problem: reason.Problem{Code: c.code(), Causes: []reason.Cause{cause}}}
	}
	return nil
}

// repeatedFailureThreshold is the number of failures within the restart window, across all nodes, at which a
// group is reported as repeatedly failing. It may be running at the moment, but its clients are interrupted
// each time.
const repeatedFailureThreshold = 3

func (c *troubleCase) failsRepeatedly() *Trouble {
	var nodes []string
	count, newest := 0, state.Failure{}
	for _, f := range c.group.Failures {
		if f.RecentCount() == 0 {
			continue
		}
		count += f.RecentCount()
		nodes = append(nodes, string(f.Node))
		if f.Index > newest.Index {
			newest = f
		}
	}
	if !c.isRunning() || count < repeatedFailureThreshold {
		return nil
	}
	why, fix := reason.ParseResourceError(newest.Why)
	cause := reason.Remark("the group keeps failing, {count} times within {window} on {nodes}: {why}", "count", strconv.Itoa(count),
		"window", formatDuration(c.s.Config.Group(c.group.Name).RestartLimit().Window), "nodes", strings.Join(nodes, ", "), "why", why)
	step := reason.Do(cmp.Or(fix, "look for the cause on "+string(newest.Node)+", in what the service logged before it failed"))
	p := reason.Problem{Code: reason.FailedOften, Causes: []reason.Cause{cause}, Remedy: reason.Remedy{step}}
	addRollbackAdvice(&p, c.s, c.group)
	return &Trouble{Problem: p}
}
