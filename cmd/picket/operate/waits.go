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
)

// wait is an effect of a command that does not happen until something else changes. It concerns a group or a node.
type wait struct {
	group ids.Group
	node  ids.Node
	// what names the missing effect, such as "group web cannot start yet".
	what string
	why  reason.Reason
}

func (w wait) action() string {
	return cmp.Or(w.why.Action(), "see: picket why "+cmp.Or(string(w.group), string(w.node)))
}

// refusal turns a wait into an error, for a command that would not take effect later either.
func (w wait) refusal() error {
	return control.Refused(string(w.why.Code), w.what+": "+w.why.Text(), w.action())
}

func groupView(views []plan.GroupView, g ids.Group) plan.GroupView {
	i, found := slices.BinarySearchFunc(views, g, func(v plan.GroupView, g ids.Group) int { return cmp.Compare(v.Name, g) })
	if !found {
		return plan.GroupView{}
	}
	return views[i]
}

func nodeView(views []plan.NodeView, n ids.Node) plan.NodeView {
	if i := slices.IndexFunc(views, func(v plan.NodeView) bool { return v.Name == n }); i >= 0 {
		return views[i]
	}
	return plan.NodeView{}
}

// groupWait returns a wait whose cause is the predicted reason of the group.
func (o *outlook) groupWait(g ids.Group, what string) []wait {
	return []wait{{group: g, what: fmt.Sprintf("group %s %s", g, what), why: groupView(o.then.Groups, g).Reason}}
}

// runsOn returns the node on which a group is predicted to run, or "".
func (o *outlook) runsOn(name ids.Group) ids.Node {
	g := o.then.State.Group(name)
	if g == nil || g.Phase != state.PhaseStarted || groupView(o.then.Groups, name).State == "held" {
		return ""
	}
	return g.Owner.Node
}

// untilSettled returns what keeps a group from its requested state, which is running or stopped.
func (o *outlook) untilSettled(name ids.Group) []wait {
	g := o.then.State.Group(name)
	switch {
	case g == nil:
	case g.Stopped || o.then.State.Config.Group(name) == nil:
		if g.Epoch != 0 {
			return o.groupWait(name, "cannot be stopped yet")
		}
	case o.runsOn(name) == "":
		return o.groupWait(name, "cannot start yet")
	}
	return nil
}

// untilMovedOff returns what keeps a group that is on a node now from running elsewhere.
func (o *outlook) untilMovedOff(name ids.Group, n ids.Node) []wait {
	was, is := o.before.Group(name), o.then.State.Group(name)
	switch {
	case was == nil || was.Owner.Node != n || is == nil:
		return nil
	case is.Owner.Node == n:
		return o.groupWait(name, fmt.Sprintf("cannot leave %s yet", n))
	case !is.Stopped && o.runsOn(name) == "":
		return o.groupWait(name, "is down until it can start on a node")
	}
	return nil
}

// untilEvacuated returns what keeps the groups of the operation's node from running elsewhere.
func untilEvacuated(o *outlook, op control.Operation) (out []wait) {
	for _, g := range o.before.Groups {
		out = append(out, o.untilMovedOff(g.Name, ids.Node(op.Node))...)
	}
	return out
}

// untilGroupSettled is untilSettled for the group of the operation.
func untilGroupSettled(o *outlook, op control.Operation) []wait {
	return o.untilSettled(ids.Group(op.Group))
}

// untilFenced returns what keeps the operation's node from being confirmed down, or else its groups from failing over.
func untilFenced(o *outlook, op control.Operation) []wait {
	n := ids.Node(op.Node)
	if v := nodeView(o.then.Nodes, n); v.State == "fencing" {
		return []wait{{node: n, what: fmt.Sprintf("fencing of %s is not expected to succeed yet", n), why: v.Reason}}
	}
	return untilEvacuated(o, op)
}

// untilAvailable returns what else keeps the operation's node from running groups. A witness never runs any.
func untilAvailable(o *outlook, op control.Operation) []wait {
	s, name := &o.then.State, ids.Node(op.Node)
	n := s.Node(name)
	if n == nil || n.Role != state.Member {
		return nil
	}
	why := nodeView(o.then.Nodes, name).Reason
	if why.IsZero() && n.Leaving {
		why = reason.New(reason.NodeLeft, "node", op.Node)
	} else if why.IsZero() {
		why = s.QuarantineReason(n)
	}
	for _, g := range o.then.Groups {
		for _, v := range g.Nodes {
			if v.Node == name && why.IsZero() && slices.Contains(nodeWideExclusions, v.Reason.Code) {
				why = v.Reason
			}
		}
	}
	if why.IsZero() {
		return nil
	}
	return []wait{{node: name, what: fmt.Sprintf("%s cannot run groups yet", name), why: why}}
}

// nodeWideExclusions keep every group from a node although the planner shows the node as online.
var nodeWideExclusions = []reason.Code{reason.WatchdogMissing, reason.LateAttempt, reason.NodeFencing, reason.NodeLeft,
	reason.LogUnreached, reason.LogStands}

// untilLeftAlone returns a wait if picket stops or fences a group that it is supposed to leave alone. Neither
// unmanaged mode nor maintenance cancels a stop or a fence that has begun.
func (o *outlook) untilLeftAlone(name ids.Group) []wait {
	was, is := o.before.Group(name), o.then.State.Group(name)
	if was == nil || was.Epoch == 0 || is != nil && is.Epoch == was.Epoch && !o.then.State.IsMarkedForFencing(is.Owner.Node, is.Owner.Boot) {
		return nil
	}
	what := fmt.Sprintf("picket first finishes stopping group %s or fencing %s", name, was.Owner.Node)
	return []wait{{group: name, what: what, why: o.departure(name)}}
}

// departure returns why a group is predicted to leave its current owner, or why it is held there.
func (o *outlook) departure(name ids.Group) reason.Reason {
	for _, s := range o.then.Steps {
		if s.Kind == plan.StepRevoke && s.Group == name {
			return s.Reason
		}
	}
	return groupView(o.now.Groups, name).Reason
}

// sideEffects returns the groups that run now and are predicted to be down, apart from those that the answer covers.
func (o *outlook) sideEffects(op control.Operation, waits []wait) (out []wait) {
	covered := map[ids.Group]bool{ids.Group(op.Group): true}
	for _, w := range waits {
		covered[w.group] = true
	}
	for _, v := range o.now.Groups {
		if g := o.then.State.Group(v.Name); v.State == "running" && !covered[v.Name] && g != nil && g.Epoch == 0 && !g.Stopped {
			out = append(out, o.groupWait(v.Name, "will be down")...)
		}
	}
	return out
}
