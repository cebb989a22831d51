package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// MaxOverrideDuration is the longest time limit that an operator override may have.
const MaxOverrideDuration = 366 * 24 * time.Hour

// OverrideExpiry is the time limit of an operator override: standby, maintenance mode, unmanaged mode, a move
// or a ban.
//
// The leader ends the override with an Expire entry, after waiting on a monotonic clock. No node consults its
// wall clock. A leader that has restarted since it applied the override measures from its own start, so an
// override may last longer than requested but never shorter.
type OverrideExpiry struct {
	Entry uint64        `json:"entry"` // log index of the override
	For   time.Duration `json:"for"`
	At    int64         `json:"at,omitempty"` // time of the override in Unix ms; display only
}

// IsZero reports whether the override has no time limit.
func (t OverrideExpiry) IsZero() bool { return t == OverrideExpiry{} }

// Ban forbids a group to run on one node.
type Ban struct {
	Node ids.Node       `json:"node"`
	Term OverrideExpiry `json:"term,omitzero"`
}

// BanFrom returns the group's ban from node n, or nil.
func (g *Group) BanFrom(n ids.Node) *Ban {
	for i := range g.Bans {
		if g.Bans[i].Node == n {
			return &g.Bans[i]
		}
	}
	return nil
}

// OverrideExpiries returns the time limits of all active overrides, first those of nodes and then those of
// groups.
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
	add(s.Drain.Pending)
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

// IsUnmanaged reports whether g has an owner and picket must currently not start, stop or fence anything for
// it, because g is in unmanaged mode or its owner is in maintenance mode. It returns false if the owner is
// shutting down, because such a node releases its groups regardless.
func (s *State) IsUnmanaged(g *Group) bool { return s.UnmanagedBy(g) != Unrestricted }

// UnmanagedBy returns the restriction because of which [State.IsUnmanaged] is true, or Unrestricted.
func (s *State) UnmanagedBy(g *Group) Restriction {
	n := s.Node(g.Owner.Node)
	if g.Epoch == 0 || n == nil || n.Leaving {
		return Unrestricted
	}
	return s.Restrictions(n, g).Forbidding(ActManage).Dominant()
}

// overrideExpiry returns the time limit for an override of duration d that the current entry creates. It
// returns the zero value if d is 0.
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

// requireManaged refuses the command if State.IsUnmanaged is true for g.
func (c applyContext) requireManaged(g *Group) Result {
	if r := c.s.UnmanagedBy(g); r != Unrestricted {
		return Result{Refused: r.refusal(g.Name, g.Owner.Node)}
	}
	return Result{}
}

// requireControllable is like requireManaged, but also refuses an unmanaged group that has no owner. It guards
// an operator's start, stop and move requests, which would otherwise stay pending and take effect later.
func (c applyContext) requireControllable(g *Group) Result {
	if r := g.Restrictions(g.Owner.Node).Forbidding(ActManage).First(); r != Unrestricted {
		return Result{Refused: r.refusal(g.Name, g.Owner.Node)}
	}
	return c.requireManaged(g)
}

// nilIfEmpty returns nil if s is empty, and s otherwise. Empty lists need a single representation, because an
// omitted list is nil in a decoded state.
func nilIfEmpty[T any](s []T) []T {
	if len(s) == 0 {
		return nil
	}
	return s
}

// dropUnlistedBans removes the bans from nodes that the new configuration gc no longer lists for the group.
func (g *Group) dropUnlistedBans(gc *GroupConfig) {
	if gc != nil && slices.ContainsFunc(g.Bans, func(b Ban) bool { return !slices.Contains(gc.Nodes, b.Node) }) {
		g.Bans = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Bans), func(b Ban) bool { return !slices.Contains(gc.Nodes, b.Node) }))
	}
}

// checkOverrides checks the invariants of operator overrides and quarantines.
func checkOverrides(s State, violate func(rule, f string, a ...any)) {
	for _, t := range s.OverrideExpiries() {
		if t.Entry == 0 || t.Entry > s.Index || t.For <= 0 || t.For > MaxOverrideDuration {
			violate("orders", "the operator request of entry %d has the duration %v at index %d", t.Entry, t.For, s.Index)
		}
	}
	for _, n := range s.Nodes {
		if n.Quarantined > s.Index || n.QuarantineClearedAt > s.Index || (n.Quarantined != 0 && n.Quarantined < n.QuarantineClearedAt) {
			violate("orders", "node %s is quarantined since %d and was cleared at %d", n.Name, n.Quarantined, n.QuarantineClearedAt)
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
