package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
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
	// outage belongs to the root cause group, and ownOutage belongs to the group whose trouble is wanted.
	outage, ownOutage Outage
}

// troubleRules describe what is wrong with a group. The first rule that returns a trouble wins.
var troubleRules = []func(*troubleCase) *Trouble{
	(*troubleCase).lacksElectedLeader,
	(*troubleCase).isLeftStopped,
	(*troubleCase).hasUnresponsiveOwner,
	(*troubleCase).lacksCarrier,
	(*troubleCase).hasFailedLocalProbes,
	(*troubleCase).failsWhileUnmanaged,
	(*troubleCase).recoversSlowly,
	(*troubleCase).deniesService,
	(*troubleCase).hasInconclusiveCheck,
	(*troubleCase).startsAfterFailure,
	(*troubleCase).stopsSlowly,
	(*troubleCase).awaitsOtherGroup,
	(*troubleCase).isInLongTransition,
	(*troubleCase).awaitsDaemon,
	(*troubleCase).isHeldOrFailed,
	(*troubleCase).hasUnheardOwner,
	(*troubleCase).hasExpiredLease,
	(*troubleCase).lacksResource,
	(*troubleCase).lacksReplacement,
	(*troubleCase).failoverAwaitsDependent,
	(*troubleCase).lacksStandbys,
	(*troubleCase).isUnreachableForClients,
	(*troubleCase).isCutOffFromClients,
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

// otherNodes returns the view of a running group without its owner.
func (c *troubleCase) otherNodes() *GroupView {
	isOwner := func(x Verdict) bool { return x.Node == c.group.Owner.Node }
	return &GroupView{Name: c.group.Name, State: string(state.GroupRunning), Nodes: slices.DeleteFunc(slices.Clone(c.view.Nodes), isOwner)}
}

func areAllExcluded(nodes []Verdict) bool {
	return !slices.ContainsFunc(nodes, func(x Verdict) bool { return x.Is != VerdictExcluded })
}

// hasFailedLocalProbes applies while a built-in check counts failed probes toward its limit.
func (c *troubleCase) hasFailedLocalProbes() *Trouble {
	a, why := c.activity, c.activity.reason(c.group)
	if why.Code != reason.ProbeFailed || !c.isRunning() || c.toleratesProbes() || a.checksOldDefinition(&c.s, c.group) {
		return nil
	}
	unreached := c.failingProbers()
	p := why.Problem("")
	p.SetDeadline(max(a.Left, time.Second))
	if c.hasCheckFailedRecently() {
		p.Causes = append(p.Causes, reason.Remark("the same check has recently caused a restart"))
	}
	if len(unreached) > 0 {
		p.Causes = append(p.Causes, probeFailureReason(reason.ClientCheckFailed, c.group, unreached).Cause())
	}
	return &Trouble{Silent: true, Problem: p}
}

// toleratesProbes reports whether the failed probes of a check are no outage, because the check is ignored or because
// only one has failed and neither a client check nor a recent failure confirms it.
func (c *troubleCase) toleratesProbes() bool {
	return c.group.OnFail(c.activity.Resource) == state.OnFailIgnore ||
		c.activity.FailedProbes == 1 && len(c.failingProbers()) == 0 && !c.hasCheckFailedRecently()
}

// hasCheckFailedRecently reports whether the check that is losing probes has failed on the owner within the restart window.
func (c *troubleCase) hasCheckFailedRecently() bool {
	return slices.ContainsFunc(c.group.Failures, func(f state.Failure) bool {
		return f.Node == c.group.Owner.Node && f.Resource == c.activity.Resource && !f.Start && f.RecentCount() > 0
	})
}

func (c *troubleCase) failingProbers() []ClientCheckFact {
	return slices.DeleteFunc(c.f.ClientCheckResults(&c.s, c.group.Name), func(x ClientCheckFact) bool {
		return x.Outcome != ProbeUnreachable || x.Discounted
	})
}

func (c *troubleCase) failsWhileUnmanaged() *Trouble {
	a := c.activity
	if !c.view.Is(state.GroupUnmanaged) || a == nil || a.Op != "monitor" && !a.Failed || a.checksOldDefinition(&c.s, c.group) {
		return nil
	}
	if a.FailedProbes > 0 && c.toleratesProbes() {
		return nil
	}
	p := c.problem(reason.New(reason.MonitorFailed, "resource", string(a.Resource), "node", c.owner(), "why", a.Why).Cause())
	p.Remedy = reason.Remedy{
		whyStep(c.group.Name),
		reason.Do("fix the resource on " + c.owner()),
		reason.Run("or, to have it restarted automatically, run", resumeCommand(c.view.Reason)),
	}
	return &Trouble{Down: a.Failed, Silent: !a.Failed, For: a.For, Ordered: true, Problem: p}
}

func (c *troubleCase) recoversSlowly() *Trouble {
	if c.code() != reason.RestartLasts && c.code() != reason.StopLasts {
		return nil
	}
	p := c.problem()
	if c.code() == reason.RestartLasts && c.activity.check(c.group) != nil {
		p.Causes[0] = c.view.Reason.CauseAs("the check {resource} does not pass on {node} yet: {why}")
		p.Remedy = c.unblockingRemedy()
		c.escalateFailingCheck(&p)
	}
	for _, f := range c.group.Failures { // The reason has only the latest error, and not the failure that began the outage.
		if c.outage.Failed && f.Node == c.group.Owner.Node && !f.Start && f.Why != c.view.Reason.Get("why") {
			failure := reason.New(reason.MonitorFailed, "resource", string(f.Resource), "node", c.owner(), "why", f.Why)
			p.Causes = slices.Insert(p.Causes, 0, failure.CauseAs("the group failed on {node}: {why}"))
		}
	}
	return &Trouble{Down: true, Unconfirmed: c.code() == reason.StopLasts && c.mayStillServe(), Ordered: !c.outage.Failed, Problem: p}
}

// deniesService applies if a running resource has reported that it cannot serve its clients.
func (c *troubleCase) deniesService() *Trouble {
	if !c.view.Is(state.GroupRunning, state.GroupUnmanaged) {
		return nil
	}
	var t *Trouble
	for _, x := range c.p.Conditions {
		if x.Subject != string(c.group.Name) || !x.Reason.Code.Has(reason.DeniesService) {
			continue
		}
		if t == nil {
			t = &Trouble{Down: true, Problem: reason.Problem{Code: x.Reason.Code}}
		}
		age, _ := time.ParseDuration(x.Reason.Get("age"))
		t.For = max(t.For, age)
		t.Problem.Causes, t.Problem.Remedy = append(t.Problem.Causes, x.Reason.Cause()), append(t.Problem.Remedy, x.Reason.Remedy()...)
	}
	return t
}

// lacksReplacement applies if a new configuration has stopped a resource, and the one that takes its place does not run.
func (c *troubleCase) lacksReplacement() *Trouble {
	isUnmanaged := c.view.Is(state.GroupUnmanaged)
	isLate := len(c.group.Dropped) == 0 && c.f.order(c.group.Name).Age >= briefSwitchover
	i := slices.IndexFunc(c.group.Added, func(a state.AddedResource) bool { return a.ReplacedAt != 0 && (a.Why != "" || isLate) })
	if i < 0 {
		return nil
	}
	added := c.group.Added[i]
	if added.Why == "" {
		p := c.problem(reason.Remark("{resource} replaces another resource, and has not started yet", "resource", string(added.Resource)))
		return &Trouble{Down: true, Ordered: true, Problem: p}
	}
	why := addedFailureReason(c.group, added)
	p := reason.Problem{
		Code:   why.Code,
		Causes: []reason.Cause{why.CauseAs("{resource} has replaced another resource, but fails to start on {node}: {why}")},
		Remedy: reason.Remedy{reason.Do("fix the cause, and picket retries automatically")},
	}
	if isUnmanaged {
		p.Remedy = reason.Remedy{reason.Run("fix the cause, then run", resumeCommand(c.view.Reason))}
	}
	if added.ReplacedAt == c.s.Revision {
		blameCurrentRevision(&p, c.s, c.group)
	}
	return &Trouble{Down: true, Problem: p}
}

// escalateFailingCheck asks for an operator if a service has been started again after a failure, and its check still does not pass.
// All that picket does from then on is to wait, which takes minutes by default.
func (c *troubleCase) escalateFailingCheck(p *reason.Problem) {
	if c.outage.Failed && c.activity.Op == "start" && c.activity.For >= SlowOperationThreshold {
		p.Overdue = true
		p.Causes = append(p.Causes, reason.Remark("starting the service again has not helped so far, and nothing else is tried until the start_timeout expires"))
	}
}

func (c *troubleCase) hasInconclusiveCheck() *Trouble {
	if c.code() != reason.MonitorUnsure {
		return nil
	}
	if t := c.failsProbes(); t != nil && c.activity.Unasked {
		return t
	}
	return &Trouble{Silent: !c.activity.Unasked, Problem: c.problem()}
}

func (c *troubleCase) startsAfterFailure() *Trouble {
	if !c.view.Is(state.GroupStarting) || !c.outage.Failed {
		return nil
	}
	p := noCandidateTrouble(c.s, c.group, c.view).Problem
	p.Causes = append(p.Causes, c.view.Reason.Cause())
	if c.repeatsFailedStart() { // An operator is needed during the attempt as much as before it.
		p.Code = reason.StartFailedHere
	} else {
		p.Remedy = nil
	}
	if c.activity.check(c.group) != nil && c.activity.For >= SlowOperationThreshold {
		p.Causes, p.Remedy = append(p.Causes, c.awaitedResource()), c.unblockingRemedy()
		c.escalateFailingCheck(&p)
	}
	return &Trouble{Down: true, Problem: p}
}

// repeatsFailedStart reports whether the group is starting on a node where a start has already failed during this outage, and nothing
// shows that the cause has been repaired.
func (c *troubleCase) repeatsFailedStart() bool {
	return slices.ContainsFunc(c.group.Failures, func(f state.Failure) bool {
		isCurrent := func(x FailureFact) bool { return x.Entry == f.Index && !x.Repaired && x.Age <= c.outage.Age }
		isTarget := c.code() == reason.Starting && string(f.Node) == c.view.Reason.Get("node")
		return f.Start && isTarget && slices.ContainsFunc(c.f.Failures, isCurrent)
	})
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

// unblockingRemedy returns the advice for a slow start or stop. Only an operator can tell whether a check that does not pass
// is worth waiting for, because a database in crash recovery looks the same as a broken one.
func (c *troubleCase) unblockingRemedy() reason.Remedy {
	if !c.view.Is(state.GroupStarting) || c.activity.check(c.group) == nil {
		return reason.Remedy{reason.Do(fmt.Sprintf("if %s is usually faster, read the logs on %s to find out what is blocking it", c.activity.Resource, c.owner()))}
	}
	steps := reason.Remedy{whyStep(c.group.Name), reason.Do("read the service's own log on " + c.owner()),
		reason.Do("check what the service depends on, such as its backends or its database")}
	if !areAllExcluded(c.otherNodes().Nodes) { // A stop never waits for a check.
		steps = append(steps, reason.Run("if the cause is limited to "+c.owner()+" and the service is not recovering its data, run",
			"picket group move "+string(c.group.Name)))
	}
	return steps
}

// whyStep points to the output of failed actions and the responses to failed probes, which the status does not quote.
func whyStep(g ids.Group) reason.Step {
	return reason.Run("to see any output or response of the service, run", "picket why "+string(g))
}

func (c *troubleCase) awaitsOtherGroup() *Trouble {
	if !c.isInTransition() || !c.ownOutage.isReportable() || c.outage.isReportable() {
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
	isStopping := c.view.Is(state.GroupStopping) && (c.activity == nil || c.activity.Op == "stop")
	return &Trouble{Down: true, Unconfirmed: isStopping && c.mayStillServe(), Ordered: !c.outage.Failed, Problem: p}
}

// repeatedFailureThreshold is the number of failures within the restart window, across all nodes, at which a
// group is reported as repeatedly failing. It may be running at the moment, but its clients are interrupted
// each time.
const repeatedFailureThreshold = 3

func (c *troubleCase) failsRepeatedly() *Trouble {
	var nodes []string
	count, newest := 0, state.Failure{}
	for _, f := range c.group.Failures {
		if f.RecentCount() == 0 || f.Start { // The attempts to start a broken service are one outage, which is over.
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
	step := reason.Do("look for the cause on " + string(newest.Node) + ", in what the service logged before it failed")
	if fix.Exists() {
		step = fix.On(string(newest.Node))
	}
	p := reason.Problem{Code: reason.FailedOften, Causes: []reason.Cause{cause}, Remedy: reason.Remedy{whyStep(c.group.Name), step}}
	addRollbackAdvice(&p, c.s, c.group)
	return &Trouble{Problem: p}
}
