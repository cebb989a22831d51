package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/resources"
)

// listTroubles returns the groups that are down or at risk, with the causes. Only the leader knows them; other
// nodes fall back to troublesWithoutLeader.
func (r *Status) listTroubles(v core.View, q control.Quorum, conditions []timedCondition) []control.Trouble {
	if !v.Leading {
		return withDeadlines(r.troublesWithoutLeader(v, q, conditions), conditions)
	}
	out, isStartedManually := []control.Trouble{}, r.startedByHandPredicate(v)
	for _, t := range r.findTroubles(v, r.survival.getPredictions(v)) {
		if t.Groups = slices.DeleteFunc(t.Groups, isStartedManually); len(t.Groups) > 0 {
			out = append(out, renderTrouble(r.refineTrouble(v, t, conditions)))
		}
	}
	return withDeadlines(out, conditions)
}

// refineTrouble adds to a trouble what the planner does not know: the nodes' reports, and the duration of
// outages that began before this daemon started.
func (r *Status) refineTrouble(v core.View, t plan.Trouble, conditions []timedCondition) plan.Trouble {
	p := r.Reports.FailedStarts.explain(t.Problem)
	cannotStart := slices.IndexFunc(conditions, func(c timedCondition) bool {
		return c.Reason.Code == reason.CannotStartThere && c.Reason.Get("group") == string(t.Groups[0])
	})
	restored := slices.IndexFunc(conditions, func(c timedCondition) bool {
		return c.Reason.Code == reason.DatabaseRestored && c.Subject == string(t.Groups[0])
	})
	switch {
	case restored >= 0 && slices.Contains([]reason.Code{reason.WaitsForNewer, reason.CopyFailed, reason.CopyBehind}, t.Code):
		// Accepting the loss on another node would ignore the restore.
		why := conditions[restored].Reason
		p.Remedy = why.Remedy()
		if t.Code == reason.WaitsForNewer {
			p.Causes = append([]reason.Cause{why.Cause()}, p.Causes...)
		}
	case t.Code == reason.NoCandidate && !t.Down && t.Summary != "" && cannotStart >= 0:
		// The planner's cause comes from a forecast, and reads as if the start had already failed.
		why := conditions[cannotStart].Reason
		p.Causes, p.Remedy = []reason.Cause{p.Causes[0], why.Cause()}, why.Remedy()
	case t.Code == reason.NodeNotAdmitted && slices.ContainsFunc(conditions, isForeignCluster):
		p.Remedy = reason.Remedy{
			reason.Do("do not start any services here, because another cluster counts this machine as one of its nodes and may be running them"),
			reason.Do("to rejoin that cluster, stop picket here, move /var/lib/picket and /etc/picket/node.yaml aside, and run picket join"),
		}
	case t.Code == reason.CopyBehind && !t.Down:
		p = withLinkFaults(p, conditions)
	case t.Code == reason.AddedFailed:
		t.For = max(t.For, longestAge(conditions, t.Code, t.Groups))
	case t.Code == reason.WaitsForNewer:
		if root := plan.RootCauseGroup(v.Plan, t.Groups[0]); root != nil && root.Reason.Code == t.Code {
			nodes := strings.Split(root.Reason.Get("nodes"), ", ")
			wait := root.Reason.CauseAs("{group} is waiting for {nodes}, which may have newer writes")
			t.Summary, p.Subject = wait.Text(), nodes[0]
			p.Causes = []reason.Cause{wait, reason.Remark("{why}", "why", root.Reason.Get("why"))}
			for _, n := range nodes {
				if failure := r.Reports.FailedStarts.reason(ids.Node(n)); !failure.IsZero() {
					p.Causes, p.Remedy = append(p.Causes, failure.Cause()), failure.Remedy()
				}
			}
		}
	}
	if t.Down {
		t.For = max(t.For, downtimePredatingDaemon(v, t.Groups))
	}
	return t.WithProblem(p)
}

// longestAge returns the age of the oldest condition of the groups that has the given code.
func longestAge(conditions []timedCondition, code reason.Code, groups []ids.Group) (longest time.Duration) {
	for _, c := range conditions {
		if c.Reason.Code == code && slices.Contains(groups, ids.Group(c.Subject)) {
			longest = max(longest, c.age())
		}
	}
	return longest
}

// withLinkFaults adds the link faults of the nodes whose replicas are behind. Their remedy comes first, because a replica may catch up
// without an operator, but a cable does not repair itself.
func withLinkFaults(p reason.Problem, conditions []timedCondition) reason.Problem {
	for _, c := range conditions {
		why := c.Reason
		isBehind := func(x reason.Cause) bool { return x.Code == reason.CopyBehind && x.Get("node") == why.Get("node") }
		if why.Code.Has(reason.AboutLink) && why.Code.Has(reason.NeedsRepair) && slices.ContainsFunc(p.Causes, isBehind) && !p.Remedy.Includes(why.Remedy()) {
			p.Causes, p.Remedy = append(p.Causes, why.Cause()), append(why.Remedy(), p.Remedy...)
		}
	}
	return p
}

func renderTrouble(t plan.Trouble) control.Trouble {
	out := control.Trouble{
		Groups:      ids.Strings(t.Groups),
		State:       control.TroubleDanger,
		Text:        reason.WithDuration(t.Text(), t.For),
		Action:      t.Action,
		Code:        string(t.Code),
		Impact:      t.Impact(),
		Cause:       t.Cause,
		Summary:     t.Summary,
		Node:        string(t.Node),
		ForMS:       t.For.Milliseconds(),
		Ordered:     t.Ordered,
		Unconfirmed: t.Unconfirmed,
		Reachable:   t.Reachable,
		Problem:     &t.Problem,
	}
	if t.Down {
		out.State = control.TroubleDown
	} else if t.Silent {
		out.State = control.TroubleUnknown
	}
	return out
}

// troublesWithoutLeader reports which groups this node is still running, and that it cannot determine the state
// of the others. It uses the first of conditions as the cause.
func (r *Status) troublesWithoutLeader(v core.View, q control.Quorum, conditions []timedCondition) []control.Trouble {
	out := []control.Trouble{}
	var wanted []ids.Group
	for i := range v.State.Groups {
		if g := &v.State.Groups[i]; !g.Stopped && v.State.Config.Group(g.Name) != nil {
			wanted = append(wanted, g.Name)
		}
	}
	if len(wanted) == 0 || len(conditions) == 0 || q.OK && conditions[0].Reason.Code != reason.Leaderless {
		return out
	}
	why, self := conditions[0].Reason, string(r.node().Self())
	problem := why.Problem("")
	switch why.Code {
	case reason.NodeRemoved, reason.NodeReplaced:
		return append(out, control.Trouble{
			Groups: ids.Strings(wanted), State: control.TroubleUnknown, Action: why.Advice(), Code: string(why.Code), Text: why.Text(),
			Problem: &problem,
		})
	case reason.Leaderless:
		problem.Causes[0] = why.CauseAs("{why}; {node} has had no leader for {age}")
	}
	var here, kept, unplugged, unknown []ids.Group
	lacksCarrier := func(r state.ResourceConfig) bool { return r.IP != nil && slices.Contains(v.Reach.Down, r.IP.Interface) }
	for _, g := range wanted {
		serves := func(l core.LocalGroup) bool { return l.Name == g && l.Phase == resources.PhaseRunning && !l.Expired }
		switch i := slices.IndexFunc(v.Local, serves); {
		case i < 0:
			unknown = append(unknown, g)
		case slices.ContainsFunc(v.State.Group(g).Held, lacksCarrier):
			unplugged = append(unplugged, g)
		case v.Local[i].Kept:
			kept = append(kept, g)
		default:
			here = append(here, g)
		}
	}
	add := func(groups []ids.Group, state, impact string, remarks ...reason.Cause) {
		if len(groups) == 0 {
			return
		}
		p := problem
		p.Causes = slices.Concat(p.Causes, remarks)
		cause, are := reason.Sentence(p.Causes), "are"
		if len(groups) == 1 {
			are = "is"
		}
		out = append(out, control.Trouble{
			Groups:  ids.Strings(groups),
			State:   state,
			Action:  why.Advice(),
			Code:    string(why.Code),
			Text:    fmt.Sprintf("%s %s %s: %s", plan.FormatGroups(groups), are, impact, cause),
			Impact:  impact,
			Cause:   cause,
			Problem: &p,
		})
	}
	elsewhere := reason.Remark("{node} cannot tell what is running on other nodes; clients are probably not served, unless those nodes have quorum without it", "node", self)
	if leader := why.Get("others_leader"); leader != "" {
		elsewhere = reason.Remark("the other nodes have quorum, and picket status on {leader} shows whether clients are served", "leader", leader)
	}
	add(unknown, control.TroubleUnknown, "not running on "+self, elsewhere)
	add(unplugged, control.TroubleUnknown, "unreachable on "+self, reason.Remark("the interface of a virtual IP has no carrier on {node}", "node", self))
	add(here, control.TroubleDanger, "running on "+self+" only until its lease expires")
	add(kept, control.TroubleDanger, "running on "+self+", but cannot fail over")
	return out
}

// downtimePredatingDaemon returns how long groups have been down according to the timestamps in the Raft log. It considers only
// outages that began before this daemon started, which the daemon could not time with its own clock.
func downtimePredatingDaemon(v core.View, groups []ids.Group) (longest time.Duration) {
	for _, u := range v.Facts.Unserved {
		if !u.Older || !slices.Contains(groups, u.Group) {
			continue
		}
		var since int64
		if g := v.State.Group(u.Group); g != nil && g.Phase != state.PhaseStarted {
			since = g.Since
		} else if g != nil {
			if f := v.State.OpenFence(g.Owner.Node, g.Owner.Boot); f != nil {
				since = f.At
			}
		}
		if since != 0 {
			longest = max(longest, time.Since(TimeFromLogMillis(since)))
		}
	}
	return longest
}

func isForeignCluster(c timedCondition) bool { return c.Reason.Code == reason.ForeignCluster }

// startedByHandPredicate returns a function that reports whether, according to some node, an unassigned,
// unmanaged group is running because it was started by hand.
func (r *Status) startedByHandPredicate(v core.View) func(ids.Group) bool {
	reported := r.reportedConditions(v.State, v.Leading)
	return func(g ids.Group) bool {
		return slices.ContainsFunc(reported, func(c plan.Condition) bool {
			return c.Reason.Code == reason.GroupByHand && c.Reason.Get("group") == string(g)
		})
	}
}

// withDeadlines gives a deadline to each trouble that picket is handling and for which the planner knows none. The time counts
// from the beginning of the current wait, because the outage may have had another cause before.
func withDeadlines(troubles []control.Trouble, conditions []timedCondition) []control.Trouble {
	for _, t := range troubles {
		if headline.TroubleUrgency(t) != control.ActWait && !t.Problem.Code.Has(reason.Transient) {
			t.Problem.DeadlineMS = 0
			continue
		}
		at := slices.IndexFunc(conditions, func(c timedCondition) bool {
			return c.Reason.Code == t.Problem.Code && reason.Seen(t.Problem.Causes).HasFact(c.Reason.Cause())
		})
		if at < 0 {
			at = slices.IndexFunc(conditions, func(c timedCondition) bool { return c.Reason.Code == reason.GroupsMove })
		}
		waited := time.Duration(t.ForMS) * time.Millisecond
		if at >= 0 && (!t.IsOutage() || t.ForMS == 0 || conditions[at].age() < waited) {
			waited = conditions[at].age()
		}
		headline.LimitWait(t.Problem, waited)
	}
	return troubles
}
