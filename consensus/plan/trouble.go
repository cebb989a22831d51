package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Trouble summarizes a problem for an on-call operator: the affected groups, the impact, the root cause and the
// remedy.
type Trouble struct {
	// Groups lists the groups that share the cause.
	Groups []ids.Group
	// Down is true if no node serves the groups. Silent is true if it is unknown whether they are served, for
	// example because a health check gets no answer. If neither is set, the groups are running but at risk.
	Down, Silent bool
	// For is how long the groups have been down or silent, or 0 if that is unknown.
	For time.Duration
	// Ordered is true if the trouble results from a request and not from a failure, as with a slow switchover
	// or an unmanaged group.
	Ordered bool
	// Where is "on all nodes" or "".
	Where string
	// Cause describes the cause for all the groups. Action is the remedy, or "" if none is needed.
	Cause, Action string
	Code          reason.Code
	// Node is the node that Cause is about, or "". Summary is the beginning of Cause if that names the root cause on
	// its own, and otherwise "".
	Node    ids.Node
	Summary string
}

// Text describes the groups, the impact and the cause in one sentence.
func (t Trouble) Text() string {
	is := map[bool]string{true: " is ", false: " are "}[len(t.Groups) == 1]
	return FormatGroups(t.Groups) + is + t.Impact() + ": " + t.Cause
}

// Impact describes the state of the groups, such as "DOWN on all nodes".
func (t Trouble) Impact() string {
	how := [...]string{"at risk", "NOT RESPONDING", "DOWN"}[t.severity()]
	if t.Silent && t.Code == reason.Releasing {
		how = "BEING STOPPED"
	} else if t.Silent && t.Code == reason.LeaseLost {
		how = "PROBABLY DOWN"
	}
	return strings.TrimSpace(how + " " + t.Where)
}

// severity returns the severity: 2 for down, 1 for silent and 0 for at risk.
func (t Trouble) severity() int {
	switch {
	case t.Down:
		return 2
	case t.Silent:
		return 1
	}
	return 0
}

// Troubles returns the troubles of all groups that should be running and are down, silent or at risk, in that
// order. p must be the plan for s and f, and survivals is the result of PredictSurvival. A group that is
// waiting for another group has that group's cause, and groups with the same cause and impact share one
// Trouble.
func Troubles(s state.State, f Facts, p Plan, survivals []Survival) []Trouble {
	var out []Trouble
	add := func(g ids.Group, t Trouble) {
		for i := range out {
			if o := &out[i]; o.severity() == t.severity() && o.Ordered == t.Ordered && o.Where == t.Where && o.Cause == t.Cause {
				o.Groups, o.For = append(o.Groups, g), max(o.For, t.For)
				return
			}
		}
		t.Groups = []ids.Group{g}
		out = append(out, t)
	}
	for i := range p.Groups {
		gv := lastAwaitedGroup(p.Groups, &p.Groups[i])
		if g := s.Group(p.Groups[i].Name); g == nil || g.Stopped || s.Config.Group(g.Name) == nil {
			continue
		} else if t := groupTrouble(s, f, p, gv, f.outage(g), survivals); t.Cause != "" {
			if t.severity() > 0 {
				t.For = f.outage(g).Age
			}
			add(g.Name, t)
		}
	}
	slices.SortStableFunc(out, func(a, b Trouble) int { return b.severity() - a.severity() })
	return out
}

// RootCauseGroup returns the view of the group that is the root cause of g's status. That is g itself unless a
// constraint makes it wait for another group. It returns nil if g is unknown.
func RootCauseGroup(p Plan, g ids.Group) *GroupView {
	i := slices.IndexFunc(p.Groups, func(x GroupView) bool { return x.Name == g })
	if i < 0 {
		return nil
	}
	return lastAwaitedGroup(p.Groups, &p.Groups[i])
}

// lastAwaitedGroup follows the chain of groups that gv is waiting for and returns the last one.
func lastAwaitedGroup(all []GroupView, gv *GroupView) *GroupView {
	for range all { // Cycles cannot occur, but the loop is bounded anyway.
		i := -1
		switch gv.Reason.Code {
		case reason.WithNowhere, reason.WaitsForWith, reason.WaitsForAfter, reason.AfterGone:
			i = slices.IndexFunc(all, func(o GroupView) bool { return string(o.Name) == gv.Reason.Get("group") })
		}
		if i < 0 {
			break
		}
		gv = &all[i]
	}
	return gv
}

// groupTrouble returns the trouble of a group, or the zero Trouble if it has none. gv is the view of its root
// cause group, and ownOutage is the outage of the group itself.
func groupTrouble(s state.State, f Facts, p Plan, gv *GroupView, ownOutage Outage, survivals []Survival) Trouble {
	g := s.Group(gv.Name)
	if g == nil {
		return Trouble{}
	}
	r, outage, activity := gv.Reason, f.outage(g), f.activity(g)
	inTransition := gv.Is(state.GroupStarting, state.GroupStopping)
	switch {
	case len(NodesRunningClones(&s, g.Name, p.Nodes)) > 0:
		return Trouble{} // Its clones are serving, regardless of the owner.
	case r.Code == reason.NobodyLeads && outage.Age >= externalElectionTimeout:
		return Trouble{Down: true, Cause: r.Text(), Action: "check the service that elects the leader; the group only follows that leader", Code: r.Code}
	case gv.Is(state.GroupUnmanaged) && (g.Epoch == 0 || g.Phase != state.PhaseStarted && outage.isReportable()):
		return Trouble{
			Down:    true,
			Cause:   fmt.Sprintf("group %s is unmanaged, so picket does not start it", g.Name),
			Action:  r.Advice(),
			Code:    r.Code,
			Ordered: true,
		}
	case gv.Is(state.GroupUnmanaged) && activity.checksOldDefinition(&s, g):
		return Trouble{}
	case gv.Is(state.GroupUnmanaged) && activity != nil && (activity.Op == "monitor" || activity.Failed):
		return Trouble{
			Down:    activity.Failed,
			Silent:  !activity.Failed,
			Cause:   fmt.Sprintf("%s; resource %s failed on %s: %s", r.Text(), activity.Resource, g.Owner.Node, activity.Why),
			Action:  fmt.Sprintf("fix the resource on %s; or, to have it restarted automatically, run: %s", g.Owner.Node, resumeCommand(r)),
			Code:    r.Code,
			Ordered: true,
		}
	case r.Code == reason.RestartLasts || r.Code == reason.StopLasts:
		return Trouble{Down: true, Cause: r.Text(), Action: r.Advice(), Code: r.Code, Ordered: !outage.Failed}
	case r.Code == reason.MonitorUnsure:
		t := Trouble{Silent: !activity.Unasked, Cause: r.Text(), Action: r.Advice(), Code: r.Code}
		if activity.Unasked {
			t.Action = "fix the problem on " + r.Get("node") + ", because a restart of the resource would fail"
		}
		return t
	case gv.Is(state.GroupStarting) && outage.Failed:
		t := noCandidateTrouble(s, g, gv)
		t.Where, t.Action = "", ""
		if t.Cause != "" {
			t.Cause += "; "
		}
		t.Cause += r.Text()
		return t
	case gv.Is(state.GroupStopping) && !outage.Failed && outage.Age >= briefSwitchover && activity != nil && activity.Op != "start":
		return slowStopTrouble(g, activity, r)
	case gv.Is(state.GroupStarting) && ownOutage.isReportable() && !outage.isReportable():
		cause := "the group is waiting for group " + string(g.Name)
		if r.Code == reason.Starting {
			cause += ", which is starting on " + r.Get("node")
		} else {
			cause += ": " + r.Text()
		}
		return Trouble{Down: true, Cause: cause, Code: r.Code, Ordered: !ownOutage.Failed}
	case inTransition && outage.isReportable():
		t := Trouble{Down: true, Cause: r.Text(), Action: r.Advice(), Code: r.Code, Ordered: !outage.Failed}
		if activity != nil {
			t.Cause += "; " + describeAwaitedResource(activity, r)
			if t.Action == "" {
				t.Action = fmt.Sprintf("find out what is blocking %s on %s, and fix it", activity.Resource, g.Owner.Node)
			}
		}
		return t
	case r.Code == reason.WaitsForFence && g.Phase == state.PhaseStarted && isInRestartGrace(s, f, g.Owner):
		return Trouble{
			Cause:  fmt.Sprintf("the group is still running but is not monitored; %s is fenced unless its daemon returns within %s", g.Owner.Node, formatDuration(timingOf(s).RestartGrace)),
			Action: fmt.Sprintf("to see why the daemon exited, run on %s: journalctl -u picket", g.Owner.Node),
			Code:   r.Code,
		}
	case gv.Is(state.GroupHeld, state.GroupFailed):
		return downTrouble(s, f, p, g, gv)
	case gv.Is(state.GroupRunning):
		if t := unheardOwnerTrouble(s, f, g); t.Cause != "" {
			return t
		}
		if t := expiredLeaseTrouble(s, f, g); t.Cause != "" {
			return t
		}
		if r.Code == reason.ClientCheckExhausted || r.Code == reason.ClientCheckBlocked {
			return Trouble{Silent: true, Cause: r.Text(), Action: r.Advice(), Code: r.Code}
		}
		if r.Code == reason.ReachDamped {
			return Trouble{Cause: "clients may be unable to reach the group: " + r.Get("why") + "; the group moves if this persists", Code: r.Code}
		}
		if t := repeatedFailureTrouble(s, g); t.Cause != "" {
			return t
		}
		return failoverRiskTrouble(s, p, g, gv, survivals)
	case inTransition && g.Epoch != 0:
		return unheardOwnerTrouble(s, f, g)
	}
	return Trouble{}
}

// isInRestartGrace reports whether the owner's machine is up and its daemon still has time to restart before
// the node is fenced.
func isInRestartGrace(s state.State, f Facts, owner ids.Incarnation) bool {
	x, _ := f.node(owner.Node)
	return x.Refused && x.Boot == owner.Boot && x.Age < timingOf(s).RestartGrace && !s.IsMarkedForFencing(owner.Node, owner.Boot)
}

// unheardOwnerTrouble returns a trouble if the leader has had no sign of life from the group's owner since it
// started, and otherwise the zero Trouble. It covers the seconds after a power failure in which the Raft log
// still shows the group as running or stopping.
func unheardOwnerTrouble(s state.State, f Facts, g *state.Group) Trouble {
	x, known := f.node(g.Owner.Node)
	if t := timingOf(s); known && g.Owner.Node != f.Self && !x.Ever && !f.hasReallyAnswered(x, t) && !x.hasRenewedWithin(t.Dead) &&
		f.Uptime >= t.Dead {
		r := reason.New(reason.NodeLost, "node", string(g.Owner.Node), "why", neverHeardText)
		return Trouble{Silent: true, Cause: r.Text(), Action: r.Advice(), Code: r.Code, Node: g.Owner.Node}
	}
	return Trouble{}
}

// expiredLeaseTrouble returns a trouble if the cluster has just been without a leader for longer than a lease lasts and
// the group's owner has not renewed its lease since, and otherwise the zero Trouble. The Raft log shows the group as running
// until the owner has reported its stop.
func expiredLeaseTrouble(s state.State, f Facts, g *state.Group) Trouble {
	x, _ := f.node(g.Owner.Node)
	if t := timingOf(s); f.Leaderless < t.Lease || f.Settled >= t.Lease || x.hasRenewedWithin(t.Lease) || s.IsKeptWithoutQuorum(g) {
		return Trouble{}
	}
	cause := fmt.Sprintf("the lease of %s expired while the cluster had no leader, and the node has not reported since", g.Owner.Node)
	return Trouble{Silent: true, Cause: cause, Code: reason.LeaseLost}
}

// describeAwaitedResource describes the resource that a start or stop is waiting for. A stop does not interrupt a start,
// except for an operator's move, because the start may be performing a recovery.
func describeAwaitedResource(activity *GroupActivity, r reason.Reason) string {
	if activity.Op == "start" && r.Code == reason.Releasing {
		return "the start of resource " + string(activity.Resource) + " must first finish or exceed its start_timeout"
	}
	return "picket is waiting for resource " + string(activity.Resource)
}

// slowStopTrouble returns the trouble for a requested stop that is taking long. The group is down once one of
// its resources has stopped. Until then, picket cannot tell whether it still serves clients.
func slowStopTrouble(g *state.Group, activity *GroupActivity, r reason.Reason) Trouble {
	owner := g.Owner.Node
	trouble := Trouble{
		Silent:  true,
		Cause:   fmt.Sprintf("%s; %s, and the service may still respond", r.Text(), describeAwaitedResource(activity, r)),
		Action:  fmt.Sprintf("find out what is blocking %s on %s, and fix it", activity.Resource, owner),
		Code:    r.Code,
		Ordered: true,
	}
	if activity.Incomplete {
		trouble.Down, trouble.Silent, trouble.Cause = true, false, r.Text()+"; "+describeAwaitedResource(activity, r)
	}
	if g.RevokeFor > 0 {
		trouble.Action += fmt.Sprintf("; a stop that takes longer than %s counts as failed, and %s may then be fenced", formatDuration(g.RevokeFor), owner)
	}
	return trouble
}

// downTrouble returns the trouble for a group that is held or failed.
func downTrouble(s state.State, facts Facts, p Plan, g *state.Group, gv *GroupView) Trouble {
	r := gv.Reason
	t := Trouble{Down: true, Cause: r.Text(), Action: r.Advice(), Code: r.Code, Node: ids.Node(r.Get("node"))}
	switch {
	case r.Code == reason.WaitsForInitial:
		return Trouble{} // The cluster has just started, and no failure is known.
	case r.Code == reason.NoCandidate || r.Code == reason.GroupFailed:
		return noCandidateTrouble(s, g, gv)
	case g.Epoch == 0 || r.Code == reason.StopFailed || isRejoining(r):
		return t
	}
	owner := g.Owner.Node
	if f := s.OpenFence(owner, g.Owner.Boot); f != nil {
		cause := f.Reason.BriefPast(string(owner))
		if x, _ := facts.node(owner); x.Silent && owner != facts.Self {
			cause = f.Reason.Brief(string(owner))
			t.Summary = cause
		}
		t.Node = owner
		t.Cause = cause + "; " + describeFenceWait(r, owner)
		for _, x := range gv.Nodes {
			if x.Reason.Code == reason.NextAfterFence && r.Code == reason.WaitsForDrain { // The power-off is already proven.
				t.Cause += "; then " + string(x.Node) + " takes over"
			} else if x.Reason.Code == reason.NextAfterFence {
				t.Cause += "; once fencing is confirmed, " + string(x.Node) + " takes over"
			}
		}
		if isOnlyInSyncNode(&s, g.Name, owner) {
			t.Cause += fmt.Sprintf("; %s then waits for %s, which may have newer writes", g.Name, owner)
		}
		return t
	}
	for _, x := range p.Nodes {
		if x.Name == owner && !x.Is(state.NodeOnline) && !x.Reason.IsZero() && r.Code == reason.WaitsForFence {
			t.Node, t.Summary = owner, x.Reason.Brief(string(owner))
			t.Cause = x.Reason.Brief(string(owner)) + "; fencing of " + string(owner) + " has not begun yet"
		}
	}
	return t
}

// describeFenceWait briefly describes what the fence of owner is waiting for, given the fence's reason r.
func describeFenceWait(r reason.Reason, owner ids.Node) string {
	switch r.Code {
	case reason.FenceUnproven, reason.FenceIdentity, reason.RebootUnproven:
		return fmt.Sprintf("fencing of %s is not confirmed: %s", owner, r.Get("why"))
	case reason.WaitsForFence, reason.NodeFencing:
		return fmt.Sprintf("%s is being fenced", owner)
	}
	return r.Text()
}
