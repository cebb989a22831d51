package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// MaxOverrideDuration bounds how long an order of an operator may last that has an end.
const MaxOverrideDuration = 366 * 24 * time.Hour

// OverrideExpiry bounds an operator's order in time. It ends by an entry of the leader (Expire), which waits on a clock that only runs
// forwards; no node looks at its own calendar. A leader that has not applied the order itself, because it was started anew since,
// counts from its start: an order may last longer than asked for, and never shorter.
type OverrideExpiry struct {
	Entry uint64        `json:"entry"` // log index of the order
	For   time.Duration `json:"for"`
	At    int64         `json:"at,omitempty"` // wall clock of the order, ms; display only
}

// IsZero reports whether the order has no end.
func (t OverrideExpiry) IsZero() bool { return t == OverrideExpiry{} }

// Ban keeps a group from one node.
type Ban struct {
	Node ids.Node       `json:"node"`
	Term OverrideExpiry `json:"term,omitzero"`
}

// Ban returns the group's ban of a node, or nil.
func (g *Group) Ban(n ids.Node) *Ban {
	for i := range g.Bans {
		if g.Bans[i].Node == n {
			return &g.Bans[i]
		}
	}
	return nil
}

// OverrideExpiries returns every term that runs, in the order of the nodes and groups.
func (s *State) OverrideExpiries() []OverrideExpiry {
	var out []OverrideExpiry
	add := func(t OverrideExpiry) {
		if !t.IsZero() {
			out = append(out, t)
		}
	}
	for i := range s.Nodes {
		add(s.Nodes[i].StandbyTerm)
		add(s.Nodes[i].MaintenanceTerm)
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		add(g.MoveTerm)
		add(g.UnmanagedTerm)
		for _, b := range g.Bans {
			add(b.Term)
		}
	}
	return out
}

// IsUnmanaged reports whether nothing of an owned group is started, stopped or fenced for now: it is unmanaged, or its owner's
// machine is in maintenance. A node that leaves gives up what it has all the same.
func (s *State) IsUnmanaged(g *Group) bool {
	n := s.Node(g.Owner.Node)
	if g.Epoch == 0 || n == nil || n.Leaving {
		return false
	}
	return g.Unmanaged || n.Maintenance
}

// overrideExpiry makes the term of an order that is being applied; zero where it has no end.
func (c applyContext) overrideExpiry(d time.Duration) OverrideExpiry {
	if d == 0 {
		return OverrideExpiry{}
	}
	return OverrideExpiry{Entry: c.index, For: d, At: c.at}
}

func checkOverrideDuration(d time.Duration) Result {
	if d < 0 || d > MaxOverrideDuration {
		return refuse(reason.RefusedConfig, "why", fmt.Sprintf("the duration must be between 0 (no limit) and %d days, not %v", MaxOverrideDuration/(24*time.Hour), d))
	}
	return Result{}
}

// requireManaged refuses what would touch a group that nobody is to touch.
func (c applyContext) requireManaged(g *Group) Result {
	switch {
	case !c.s.IsUnmanaged(g):
		return Result{}
	case g.Unmanaged:
		return refuse(reason.RefusedUnmanaged, "group", string(g.Name))
	}
	return refuse(reason.RefusedMaintenance, "node", string(g.Owner.Node))
}

// requireControllable refuses an operator's start, stop or move of a group that is not touched for now: it would lie in wait.
func (c applyContext) requireControllable(g *Group) Result {
	if g.Unmanaged {
		return refuse(reason.RefusedUnmanaged, "group", string(g.Name))
	}
	return c.requireManaged(g)
}

// nilIfEmpty keeps one form of nothing: a state that was decoded has no empty lists.
func nilIfEmpty[T any](s []T) []T {
	if len(s) == 0 {
		return nil
	}
	return s
}

// dropUnlistedBans drops the bans from nodes that a new configuration does not list for the group any more.
func (g *Group) dropUnlistedBans(gc *GroupConfig) {
	if gc != nil && slices.ContainsFunc(g.Bans, func(b Ban) bool { return !slices.Contains(gc.Nodes, b.Node) }) {
		g.Bans = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Bans), func(b Ban) bool { return !slices.Contains(gc.Nodes, b.Node) }))
	}
}

// checkOverrides re-checks what is kept of operators' orders.
func checkOverrides(s State, violate func(rule, f string, a ...any)) {
	for _, t := range s.OverrideExpiries() {
		if t.Entry == 0 || t.Entry > s.Index || t.For <= 0 || t.For > MaxOverrideDuration {
			violate("orders", "the operator request of entry %d has the duration %v at index %d", t.Entry, t.For, s.Index)
		}
	}
	for _, n := range s.Nodes {
		if n.Quarantined > s.Index || n.Cleared > s.Index || (n.Quarantined != 0 && n.Quarantined < n.Cleared) {
			violate("orders", "node %s is quarantined since %d and was cleared at %d", n.Name, n.Quarantined, n.Cleared)
		}
		if (!n.Standby && !n.StandbyTerm.IsZero()) || (!n.Maintenance && !n.MaintenanceTerm.IsZero()) {
			violate("orders", "node %s has a time limit for an operator request that has ended", n.Name)
		}
	}
	for _, g := range s.Groups {
		if (g.MoveTo == "" && !g.MoveTerm.IsZero()) || (!g.Unmanaged && !g.UnmanagedTerm.IsZero()) {
			violate("orders", "group %s has a time limit for an operator request that has ended", g.Name)
		}
		for i := range g.Bans {
			if i > 0 && g.Bans[i-1].Node >= g.Bans[i].Node {
				violate("orders", "group %s: its bans are not sorted", g.Name)
			}
		}
	}
}
