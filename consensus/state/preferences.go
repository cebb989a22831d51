package state

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// The placement preferences never make the state machine refuse a grant. This file rejects those that could have no effect, or that
// would move a group forever.

// The configuration keys of the preferences.
const (
	keyPreferApart = "prefer_apart"
	keyRecoverWith = "recover_with"
)

// HasPreferences reports whether the group has 'prefer_apart' or 'recover_with'.
func (g *GroupConfig) HasPreferences() bool { return len(g.PreferApart) > 0 || g.RecoverWith != "" }

// RelatedGroups returns the groups that g names in 'with', 'after', 'apart' and its preferences.
func (g *GroupConfig) RelatedGroups() []ids.Group {
	return slices.Concat(g.With, g.After, g.Apart, g.PreferApart, g.recoveryPartners())
}

func (g *GroupConfig) recoveryPartners() []ids.Group {
	if g.RecoverWith == "" {
		return nil
	}
	return []ids.Group{g.RecoverWith}
}

func (g *GroupConfig) preferences() []policyList {
	return []policyList{{keyPreferApart, g.PreferApart}, {keyRecoverWith, g.recoveryPartners()}}
}

// OwnsAvoidedGroup reports whether node n owns a group that gc lists under 'prefer_apart'.
func (s *State) OwnsAvoidedGroup(n ids.Node, gc *GroupConfig) bool {
	return slices.ContainsFunc(gc.PreferApart, func(name ids.Group) bool {
		o := s.Group(name)
		return o != nil && o.Owner.Node == n
	})
}

// keepsCompletedMove reports whether a move must remain in effect on its target, because the planner might otherwise undo it.
// The adoption of a running group is no request to override 'prefer_apart'.
func (s *State) keepsCompletedMove(gc *GroupConfig, to ids.Node, isAdoption bool) bool {
	return gc.Failback || !isAdoption && s.OwnsAvoidedGroup(to, gc)
}

// needsStopReason reports whether g is stopping for a reason on which its preferences will base the choice of its next node.
func (s *State) needsStopReason(g *Group) bool {
	gc := s.Config.Group(g.Name)
	return g.Phase == PhaseRevoked && gc != nil && gc.HasPreferences()
}

// checkPreferences returns the first error in the preferences of c, whose constraints t holds.
func (t *policyGraph) checkPreferences(c *Config) *PolicyError {
	at := make(map[ids.Group]int, len(c.Groups))
	for i := range c.Groups {
		at[c.Groups[i].Name] = i
	}
	// In this graph, an edge leads to each group whose move can make a group move or restart.
	reactions := policyGraph{with: t.with, after: t.after, apart: make([][]int, len(c.Groups))}
	for i := range c.Groups {
		g := &c.Groups[i]
		if err := checkOwnPreferences(c, g, at); err != nil {
			return err
		}
		names := slices.Concat(g.Apart, g.PreferApart)
		if g.ReplicaOf != nil && c.Group(g.ReplicaOf.Group) != nil {
			names = append(names, g.ReplicaOf.Group)
		}
		for _, name := range names {
			reactions.apart[i] = append(reactions.apart[i], at[name])
		}
	}
	component := reactions.components()
	for i := range c.Groups {
		g := &c.Groups[i]
		for _, other := range g.PreferApart {
			if component[at[other]] == component[i] {
				return &PolicyError{g.Name, keyPreferApart, fmt.Sprintf("group %s moves away from group %s ('prefer_apart'), which in turn "+
					"depends on it or avoids it, so they could move forever: remove %[2]s from 'prefer_apart' of group %[1]s", g.Name, other)}
			}
		}
	}
	return nil
}

// checkOwnPreferences checks the preferences of g against its other settings. at holds the index of every group.
func checkOwnPreferences(c *Config, g *GroupConfig, at map[ids.Group]int) *PolicyError {
	fail := func(key, format string, args ...any) *PolicyError {
		return &PolicyError{g.Name, key, fmt.Sprintf("group %s cannot have '%s', because ", g.Name, key) + fmt.Sprintf(format, args...)}
	}
	for _, l := range g.preferences() {
		for i, name := range l.names {
			_, known := at[name]
			if err := checkPolicyEntry(g, l, i, known); err != nil {
				return err
			}
		}
		switch {
		case len(l.names) == 0:
		case len(g.With) > 0:
			return fail(l.key, "group %s decides where it runs ('with'): put the preference on that group", g.With[0])
		case g.ReplicaOf != nil:
			return fail(l.key, "'replica_of' decides where it runs: remove one of them")
		}
	}
	switch partner := g.RecoverWith; {
	case partner == "":
	case g.Failback:
		return fail(keyRecoverWith, "'failback' would move it away from group %s again: remove one of them", partner)
	case slices.Contains(g.PreferApart, partner):
		return fail(keyRecoverWith, "its 'prefer_apart' would move it away again: give group %s 'prefer_apart: %s' instead", partner, g.Name)
	case slices.Contains(c.antiColocatedGroups(g), partner):
		return fail(keyRecoverWith, "it must not share a node with group %s: replace 'apart' with 'prefer_apart: %s' in group %[1]s", partner, g.Name)
	}
	return nil
}
