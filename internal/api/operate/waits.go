package operate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
)

// wait is an effect of a command that does not happen until something else changes. It concerns a group or a node.
type wait struct {
	group ids.Group
	node  ids.Node
	// effect describes the missing effect, such as "group web cannot start yet".
	effect string
	cause  reason.Reason
	// trouble is the problem that the status shows for the same obstacle, or nil.
	trouble *reason.Problem
}

func (w wait) problem() *reason.Problem {
	return cmp.Or(w.trouble, new(w.cause.Problem(string(w.node))))
}

func (w wait) text() string { return w.effect + ": " + reason.Sentence(w.problem().Causes) }

// recommendedAction returns the remedy, in which the steps that can destroy data come last and have their warning.
func (w wait) recommendedAction() string {
	harmless, risky := w.problem().Remedy.Split()
	text := cmp.Or(harmless.String(), "see: picket why "+cmp.Or(string(w.group), string(w.node)))
	for _, step := range risky {
		text += "; " + headline.LastResort + step.String()
	}
	return text
}

// refusal turns a wait into an error, for a command that would not take effect later either.
func (w wait) refusal() error {
	return control.Refused(string(w.cause.Code), w.text(), w.recommendedAction())
}

// newGroupWait returns the wait of a group. If cause blocks the group already, the wait has the problem that the status shows.
func (o *prediction) newGroupWait(g ids.Group, effect string, cause reason.Reason) wait {
	w, current := wait{group: g, effect: effect, cause: cause}, findGroupView(o.plan.Groups, g).Reason
	if o.status == nil || !current.Cause().SameFact(cause.Cause()) {
		return w
	}
	s := o.status()
	// The nodes that are excluded, and thus the remedy, can differ after the command.
	isSame := cause.Code != reason.NoCandidate || slices.Equal(current.Args, cause.Args)
	if t := s.TroubleOf(string(g)); t != nil && t.IsOutage() && isSame {
		w.cause, w.trouble = current, t.Problem
	}
	return w
}

func findGroupView(views []plan.GroupView, g ids.Group) plan.GroupView {
	i, found := slices.BinarySearchFunc(views, g, func(v plan.GroupView, g ids.Group) int { return cmp.Compare(v.Name, g) })
	if !found {
		return plan.GroupView{}
	}
	return views[i]
}

func findNodeView(views []plan.NodeView, n ids.Node) plan.NodeView {
	if i := slices.IndexFunc(views, func(v plan.NodeView) bool { return v.Name == n }); i >= 0 {
		return views[i]
	}
	return plan.NodeView{}
}

// groupWait returns a wait whose cause is the predicted reason of the group.
func (o *prediction) groupWait(g ids.Group, what string) []wait {
	return []wait{o.newGroupWait(g, fmt.Sprintf("group %s %s", g, what), findGroupView(o.forecast.Groups, g).Reason)}
}

// runsOn returns the node on which a group is predicted to run, or "".
func (o *prediction) runsOn(name ids.Group) ids.Node {
	g := o.forecast.State.Group(name)
	if g == nil || g.Phase != state.PhaseStarted || findGroupView(o.forecast.Groups, name).Is(state.GroupHeld) {
		return ""
	}
	return g.Owner.Node
}

// settleWaits returns the waits that keep a group from reaching its requested state, which is running or
// stopped.
func (o *prediction) settleWaits(name ids.Group) []wait {
	g := o.forecast.State.Group(name)
	switch {
	case g == nil:
	case g.Stopped || o.forecast.State.Config.Group(name) == nil:
		if g.Epoch != 0 {
			return o.groupWait(name, "cannot be stopped yet")
		}
	case o.runsOn(name) == "":
		return o.groupWait(name, "cannot start yet")
	}
	return nil
}

// moveOffWaits returns the waits that keep a group that is currently on node n from running elsewhere.
func (o *prediction) moveOffWaits(name ids.Group, n ids.Node) []wait {
	before, after := o.before.Group(name), o.forecast.State.Group(name)
	switch {
	case before == nil || before.Owner.Node != n || after == nil:
		return nil
	case after.Owner.Node == n:
		return o.groupWait(name, fmt.Sprintf("cannot leave %s yet", n))
	case !after.Stopped && o.runsOn(name) == "":
		return o.groupWait(name, "is down until it can start on a node")
	}
	return nil
}

// evacuationWaits returns the waits that keep the groups on the operation's node from running elsewhere.
func evacuationWaits(o *prediction, op control.Operation) (out []wait) {
	for _, g := range o.before.Groups {
		out = append(out, o.moveOffWaits(g.Name, ids.Node(op.Node))...)
	}
	return out
}

// groupSettleWaits returns settleWaits for the operation's group.
func groupSettleWaits(o *prediction, op control.Operation) []wait {
	return o.settleWaits(ids.Group(op.Group))
}

// fenceWaits returns a wait if the operation's node is not predicted to be confirmed down, and otherwise the
// waits that keep its groups from failing over.
func fenceWaits(o *prediction, op control.Operation) []wait {
	n := ids.Node(op.Node)
	if v := findNodeView(o.forecast.Nodes, n); v.Is(state.NodeFencing) {
		return []wait{{node: n, effect: fmt.Sprintf("fencing of %s is not expected to succeed yet", n), cause: v.Reason}}
	}
	return evacuationWaits(o, op)
}

// availabilityWaits returns a wait if something else still keeps the operation's node from running groups. It
// returns nil for a witness, which never runs any.
func availabilityWaits(o *prediction, op control.Operation) []wait {
	s, name := &o.forecast.State, ids.Node(op.Node)
	n := s.Node(name)
	if n == nil || n.Role != state.Member {
		return nil
	}
	why := findNodeView(o.forecast.Nodes, name).Reason
	if why.IsZero() && n.Leaving {
		why = reason.New(reason.NodeLeft, "node", op.Node)
	} else if why.IsZero() {
		why = s.QuarantineReason(n)
	}
	for _, g := range o.forecast.Groups {
		for _, v := range g.Nodes {
			if v.Node == name && why.IsZero() && slices.Contains(nodeWideExclusions, v.Reason.Code) {
				why = v.Reason
			}
		}
	}
	if why.IsZero() {
		return nil
	}
	return []wait{{node: name, effect: fmt.Sprintf("%s cannot run groups yet", name), cause: why}}
}

// nodeWideExclusions are the reasons that exclude a node from every group even though the planner shows the
// node as online.
var nodeWideExclusions = []reason.Code{reason.WatchdogMissing, reason.LateAttempt, reason.NodeFencing, reason.NodeLeft,
	reason.LogUnreached, reason.LogStands}

// unmanageWaits returns a wait if picket is predicted to stop or fence a group that it is supposed to leave
// alone. Neither unmanaged mode nor maintenance mode cancels a stop or a fence that has begun.
func (o *prediction) unmanageWaits(name ids.Group) []wait {
	before, after := o.before.Group(name), o.forecast.State.Group(name)
	if before == nil || before.Epoch == 0 || after != nil && after.Epoch == before.Epoch && !o.forecast.State.IsMarkedForFencing(after.Owner.Node, after.Owner.Boot) {
		return nil
	}
	what := fmt.Sprintf("picket first finishes stopping group %s or fencing %s", name, before.Owner.Node)
	return []wait{o.newGroupWait(name, what, o.departureReason(name))}
}

// departureReason returns why a group is predicted to leave its current owner, or why it is held there.
func (o *prediction) departureReason(name ids.Group) reason.Reason {
	for _, s := range o.forecast.Steps {
		if s.Kind == plan.StepRevoke && s.Group == name {
			return s.Reason
		}
	}
	return findGroupView(o.plan.Groups, name).Reason
}

// groupsLeftDown returns the groups that should run and are predicted to have no node, if the operation may be a
// cause: the group was running or between two nodes before, or the operation excludes one of its nodes.
func (o *prediction) groupsLeftDown(verb Verb, op control.Operation) (out []ids.Group) {
	for _, v := range o.forecast.Groups {
		g, conf := o.forecast.State.Group(v.Name), o.forecast.State.Config.Group(v.Name)
		if g == nil || conf == nil || g.Epoch != 0 || g.Stopped || g.Unmanaged {
			continue
		}
		wasUp := findGroupView(o.plan.Groups, v.Name).Is(state.GroupRunning, state.GroupStarting, state.GroupStopping)
		losesNode := verb.excludesNode && slices.Contains(conf.Nodes, ids.Node(op.Node)) && (verb.Object != "group" || op.Group == string(v.Name))
		if wasUp || losesNode {
			out = append(out, v.Name)
		}
	}
	return out
}
