package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// StartBlocker records that a check found a node unable to start one resource of a group, and why.
type StartBlocker struct {
	Group    ids.Group    `json:"group"`
	Resource ids.Resource `json:"resource"`
	Node     ids.Node     `json:"node"`
	Why      string       `json:"why"`
}

// Reason says it to people.
func (c StartBlocker) Reason() reason.Reason {
	return reason.New(reason.CannotStartThere, "group", string(c.Group), "node", string(c.Node), "resource", string(c.Resource), "why", c.Why)
}

// StillApplies reports whether the log has not overtaken the finding. A group that runs there by now lacks nothing, whatever
// was found, and neither does a copy that is ready.
func (c StartBlocker) StillApplies(s *state.State) bool {
	g, x := s.Group(c.Group), s.Copy(c.Resource, c.Node)
	return g != nil && (x == nil || x.Is != state.CopyReady) && (g.Phase != state.PhaseStarted || g.Owner.Node != c.Node)
}

// compareByGroupAndNode orders findings by group and node. Those of one place stay in the order of the group's resources.
func compareByGroupAndNode(a, b StartBlocker) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Node, b.Node))
}

// startBlockerReason says that a node lacks what a group needs, or nothing. A finding may be old or wrong, so it yields to an
// operator's move, to a start that is under way, and to having no other node (lastResort). Addresses are left to
// connectivity.go, which hears of a NIC at once.
func (p *placement) startBlockerReason(f Facts, n ids.Node) reason.Reason {
	if p.group.MoveTo == n || p.group.Epoch != 0 && p.group.Owner.Node == n {
		return reason.Reason{}
	}
	key := StartBlocker{Group: p.group.Name, Node: n}
	first, _ := slices.BinarySearchFunc(f.Cannot, key, compareByGroupAndNode)
	for _, c := range f.Cannot[first:] {
		if compareByGroupAndNode(c, key) != 0 {
			break
		}
		if slices.ContainsFunc(p.conf.Resources, func(r state.ResourceConfig) bool { return r.ID == c.Resource && r.IP == nil }) {
			return c.Reason()
		}
	}
	return reason.Reason{}
}

// startBlockerConditions tells the first finding of each group and node.
func startBlockerConditions(f Facts) []Condition {
	var out []Condition
	for i, c := range f.Cannot {
		if i == 0 || compareByGroupAndNode(f.Cannot[i-1], c) != 0 {
			out = append(out, Condition{Subject: string(c.Group), Reason: c.Reason()})
		}
	}
	return out
}
