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
	// Unreachable is set if the resource is a virtual IP that the node could add, but that clients would not reach
	// there, for example because the node has no BGP session.
	Unreachable bool `json:"unreachable,omitempty"`
}

// AffectsPlacement reports whether the blocker keeps the group with configuration g away from the node. A blocker
// that concerns the NIC of a virtual IP does not, because the connectivity reports reflect the state of a NIC
// immediately.
func (c StartBlocker) AffectsPlacement(g *state.GroupConfig) bool {
	r := g.Resource(c.Resource)
	return r != nil && (r.IP == nil || c.Unreachable)
}

// Reason returns the blocker as a reason that can be shown to an operator.
func (c StartBlocker) Reason() reason.Reason {
	return reason.New(reason.CannotStartThere, "group", string(c.Group), "node", string(c.Node), "resource", string(c.Resource), "why", c.Why)
}

// StillApplies reports whether the blocker is consistent with the current state. It no longer applies if the
// group no longer exists, if the group has since started on the node, or if the node's replica of the resource
// is ready.
func (c StartBlocker) StillApplies(s *state.State) bool {
	g, x := s.Group(c.Group), s.LatestReplicaReport(c.Resource, c.Node)
	return g != nil && (x == nil || x.Is != state.CopyReady) && (g.Phase != state.PhaseStarted || g.Owner.Node != c.Node)
}

// compareByGroupAndNode orders blockers by group and then by node. A stable sort keeps the blockers of one
// group and node in the order of the group's resources.
func compareByGroupAndNode(a, b StartBlocker) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Node, b.Node))
}

// startBlockerReason returns the reason for the first blocker of the group on node n, or the zero Reason if
// there is none. A blocker may be outdated or wrong, so it is ignored for the target of an operator's move and
// for the current owner, and chooseLastResort overrides it if there is no other node.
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
		if c.AffectsPlacement(p.conf) {
			return c.Reason()
		}
	}
	return reason.Reason{}
}

// startBlockerConditions returns a condition for the first blocker of each group and node.
func startBlockerConditions(f Facts) []Condition {
	var out []Condition
	for i, c := range f.Cannot {
		if i == 0 || compareByGroupAndNode(f.Cannot[i-1], c) != 0 {
			out = append(out, Condition{Subject: string(c.Group), Reason: c.Reason()})
		}
	}
	return out
}

// RepairedFailures returns the log indexes of the failed starts whose cause is gone: one examination found that the node could
// not start the resource that failed, and the next one did not.
func RepairedFailures(s *state.State, before, after []StartBlocker) (entries []uint64) {
	for _, b := range before {
		g := s.Group(b.Group)
		if g == nil || slices.ContainsFunc(after, func(a StartBlocker) bool { return compareByGroupAndNode(a, b) == 0 && a.Resource == b.Resource }) {
			continue
		}
		for _, fl := range g.Failures {
			if fl.Start && fl.Node == b.Node && fl.Resource == b.Resource {
				entries = append(entries, fl.Index)
			}
		}
	}
	return entries
}
