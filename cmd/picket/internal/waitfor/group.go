package waitfor

import (
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// GroupRunning is the condition that a group is running and passes its health checks, with no stop, restart or
// change of its resources pending. Unless node is empty, the group must be running on that node.
func GroupRunning(name, node string) Condition {
	description := "group " + name + " is running"
	if node != "" {
		description += " on " + node
	}
	return Condition{Description: description, Check: func(o Observation) Result {
		return withGroup(o, name, func(g control.GroupStatus) Result {
			if node == "" {
				return metUnless(whyNotRunning(o, g))
			}
			return withNode(o, node, func(n control.NodeStatus) Result { return metUnless(whyNotRunningOn(o, g, n)) })
		})
	}}
}

// GroupStopped is the condition that a group is set to stop and has stopped.
func GroupStopped(name string) Condition {
	return Condition{Description: "group " + name + " is stopped", Check: func(o Observation) Result {
		return withGroup(o, name, func(g control.GroupStatus) Result { return metUnless(whyNotStopped(o, g)) })
	}}
}

// withGroup returns the result of check for the named group, or explains that there is no such group.
func withGroup(o Observation, name string, check func(control.GroupStatus) Result) Result {
	if g := findGroup(o.Status, name); g != nil {
		return check(*g)
	}
	return unknownName(o.Status, "group", name)
}

func findGroup(s control.Status, name string) *control.GroupStatus {
	if i := slices.IndexFunc(s.Groups, func(g control.GroupStatus) bool { return g.Name == name }); i >= 0 {
		return &s.Groups[i]
	}
	return nil
}

// unsettledRunningCodes are the reasons of a group whose state is "running" although a resource is not known to
// work or the group is about to stop.
var unsettledRunningCodes = []reason.Code{reason.MonitorUnsure, reason.ProbeFailed, reason.FailedIgnored, reason.WaitsForAfterStop,
	reason.ClientCheckExhausted, reason.ClientCheckBlocked}

// whyNotRunning explains why a group is not serving steadily, or returns nil if it is. An unmanaged group counts
// as running if it is assigned to a node and the status reports no outage.
func whyNotRunning(o Observation, g control.GroupStatus) []Finding {
	switch {
	case !g.Is(state.GroupRunning, state.GroupUnmanaged), g.Owner == "", slices.Contains(unsettledRunningCodes, reason.Code(g.Reason.Code)):
		return []Finding{{g.Name, g.Reason}}
	case g.Pending != nil:
		return []Finding{{g.Name, *g.Pending}}
	case g.Wanted == control.WantedStopped:
		return []Finding{newFinding(g.Name, reason.GroupStopped, "group", g.Name, "by", "an operator")}
	}
	out := findConditions(o.Status, g.Name, reason.AddedFailed)
	for _, r := range g.Resources {
		if r.Failure != nil {
			out = append(out, newFinding(g.Name, reason.MonitorFailed, "group", g.Name, "resource", r.ID, "node", r.Failure.Node, "why", r.Failure.Text))
		}
	}
	for _, t := range o.Troubles {
		if t.IsOutage() && slices.Contains(t.Groups, g.Name) {
			out = append(out, problemFinding(g.Name, control.ReasonText{Code: t.Code, Text: t.Text, Action: t.Action}, t.Problem))
		}
	}
	if owner := findNode(o.Status, g.Owner); owner != nil {
		out = append(out, whyAbsent(o, *owner)...)
	}
	return out
}

func whyNotRunningOn(o Observation, g control.GroupStatus, n control.NodeStatus) []Finding {
	if missing := whyNotRunning(o, g); len(missing) > 0 {
		return missing
	}
	if g.Owner != n.Name && !slices.Contains(g.RunsOn, n.Name) {
		return []Finding{runsOnOwner(g)}
	}
	return whyAbsent(o, n)
}

func runsOnOwner(g control.GroupStatus) Finding {
	return newFinding(g.Name, reason.GroupRuns, "group", g.Name, "node", g.Owner)
}

// whyNotStopped explains why a group is not stopped on request, or returns nil if it is.
func whyNotStopped(o Observation, g control.GroupStatus) (out []Finding) {
	switch {
	case g.Pending != nil:
		return []Finding{{g.Name, *g.Pending}}
	case g.Is(state.GroupRunning) && g.Wanted != control.WantedStopped:
		return []Finding{runsOnOwner(g)}
	case g.Wanted != control.WantedStopped || g.Owner != "":
		return []Finding{{g.Name, g.Reason}}
	}
	// Each node stops its clones after the group has been released, unless the node is in maintenance mode.
	for _, c := range g.Copies {
		n := findNode(o.Status, c.Node)
		if c.Kind == "cloned" && (c.State == "ready" || c.State == "busy") && n != nil && !n.Restriction().Forbids(state.ActManage) {
			out = append(out, newFinding(g.Name, reason.Releasing, "node", c.Node, "why", "its clone of "+c.Resource+" is still running"))
		}
	}
	return out
}

// whyNotAsRequested explains why a group is not in its requested state, which is running or stopped. An operator
// has taken over an unmanaged group, so only an outage of such a group counts.
func whyNotAsRequested(o Observation, g control.GroupStatus) []Finding {
	switch {
	case g.Is(state.GroupUnmanaged) && (g.Wanted == control.WantedStopped || len(findConditions(o.Status, g.Name, reason.GroupByHand)) > 0):
		return nil
	case g.Wanted == control.WantedStopped:
		return whyNotStopped(o, g)
	}
	return whyNotRunning(o, g)
}
