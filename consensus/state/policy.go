package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// PolicyError describes placement or ordering constraints that are invalid, or that no sequence of starts could
// satisfy.
type PolicyError struct {
	Group ids.Group // the group that has the constraint
	Key   string    // with, apart, after, prefer_apart or recover_with
	Text  string    // one sentence, without file name or line number
}

// Error returns e.Text.
func (e *PolicyError) Error() string { return e.Text }

// CheckPolicies checks that the constraints and preferences of all groups are consistent with each
// other. It returns the first error in the order of the groups, or nil.
func CheckPolicies(c *Config) *PolicyError {
	if !slices.ContainsFunc(c.Groups, func(g GroupConfig) bool { return len(g.RelatedGroups()) > 0 }) {
		return nil
	}
	t, err := newPolicyGraph(c)
	if err != nil {
		return err
	}
	order, err := t.topologicalOrder(c)
	if err != nil {
		return err
	}
	t.computeClosures(c, order)
	apart := t.colocationConflicts()
	livelocked := t.livelockedGroups()
	for i := range c.Groups {
		if apart.has(i) {
			return checkColocation(c, &c.Groups[i])
		}
		if n := t.findDependentYieldedTo(i, livelocked); n >= 0 {
			g, n := c.Groups[i].Name, c.Groups[n].Name
			return &PolicyError{g, "apart", fmt.Sprintf("group %s yields to group %s ('apart'), which depends on it ('after' or 'with'): list %s under 'apart' of group %s instead", g, n, g, n)}
		}
	}
	if !slices.ContainsFunc(c.Groups, func(g GroupConfig) bool { return g.HasPreferences() }) {
		return nil
	}
	return t.checkPreferences(c)
}

type policyList struct {
	key   string
	names []ids.Group
}

func (g *GroupConfig) policies() []policyList {
	return []policyList{{"with", g.With}, {"apart", g.Apart}, {"after", g.After}}
}

// checkPolicyEntry checks element i of a constraint list of g. known states whether the named group exists.
func checkPolicyEntry(g *GroupConfig, l policyList, i int, known bool) *PolicyError {
	switch n := l.names[i]; {
	case n == g.Name:
		return &PolicyError{g.Name, l.key, fmt.Sprintf("group %s lists itself in '%s'", g.Name, l.key)}
	case !known:
		return &PolicyError{g.Name, l.key, fmt.Sprintf("group %s lists group %s in '%s', but there is no such group", g.Name, n, l.key)}
	case i > 0 && l.names[i-1] >= n:
		return &PolicyError{g.Name, l.key, fmt.Sprintf("the groups in '%s' of group %s are not sorted or contain a duplicate: %s", l.key, g.Name, n)}
	}
	return nil
}

// cycleError returns the error for a cycle of 'with' and 'after' constraints. path holds the indexes of the
// groups, with the first one repeated at the end, and keys holds the constraint for each edge.
func cycleError(c *Config, path []int, keys []string) *PolicyError {
	var steps []string
	for i, key := range keys {
		steps = append(steps, fmt.Sprintf("%s needs %s (%s)", c.Groups[path[i]].Name, c.Groups[path[i+1]].Name, key))
	}
	return &PolicyError{c.Groups[path[0]].Name, keys[0], "groups that depend on each other could never start: " + strings.Join(steps, ", ")}
}

// colocatedGroups returns g and all groups that its node must also own, following 'with' transitively.
func (c *Config) colocatedGroups(g *GroupConfig) []*GroupConfig {
	all := []*GroupConfig{g}
	for i := 0; i < len(all); i++ {
		for _, n := range all[i].With {
			if o := c.Group(n); !slices.Contains(all, o) {
				all = append(all, o)
			}
		}
	}
	return all
}

// checkColocation returns an error if the groups that must share a node with g cannot do so.
func checkColocation(c *Config, g *GroupConfig) *PolicyError {
	all := c.colocatedGroups(g)
	common := slices.Clone(g.Nodes)
	for _, o := range all[1:] {
		common = slices.DeleteFunc(common, func(n ids.Node) bool { return !slices.Contains(o.Nodes, n) })
		if len(common) == 0 {
			return &PolicyError{g.Name, "with", fmt.Sprintf("group %s must be colocated with group %s, but their lists of nodes have no node in common", g.Name, o.Name)}
		}
	}
	for _, a := range all {
		for _, b := range all {
			if a.listsApart(b.Name) {
				return &PolicyError{g.Name, "with", fmt.Sprintf("group %s puts groups %s and %s on one node ('with'), but %s must not share a node with %s ('apart')", g.Name, a.Name, b.Name, a.Name, b.Name)}
			}
		}
	}
	for _, n := range g.Apart {
		for _, o := range c.colocatedGroups(c.Group(n)) {
			if slices.Contains(all, o) {
				return &PolicyError{g.Name, "apart", fmt.Sprintf("groups %s and %s must both be colocated with group %s ('with'), but must not share a node ('apart')", g.Name, n, o.Name)}
			}
		}
	}
	return nil
}

// whyPolicyDenies explains why the constraints or the node's group limit currently forbid granting a group to a
// node. It returns "" if they do not. Constraints only ever restrict what the ownership rules allow.
func (s *State) whyPolicyDenies(gc *GroupConfig, to ids.Node) string {
	for _, n := range gc.With {
		if o := s.Group(n); o == nil || o.Owner.Node != to || (o.Phase != PhaseGranted && o.Phase != PhaseStarted) {
			return "the group must be colocated with group " + string(n) + ", which is not on that node"
		}
	}
	for _, n := range gc.After {
		if o := s.Group(n); o == nil || !s.IsRunning(o) {
			return "the group starts after group " + string(n) + ", which is not running"
		}
	}
	for _, n := range s.Config.antiColocatedGroups(gc) {
		if o := s.Group(n); o != nil && o.Epoch != 0 && o.Owner.Node == to {
			return "the group must not share a node with group " + string(n) + ", which is on that node"
		}
	}
	nc := s.Config.Node(to)
	if nc == nil || nc.MaxGroups <= 0 {
		return ""
	}
	owns := 0
	for i := range s.Groups {
		if o := &s.Groups[i]; o.Epoch != 0 && o.Owner.Node == to {
			owns++
		}
	}
	if owns >= nc.MaxGroups {
		return fmt.Sprintf("it has %d groups, and its max_groups is %d", owns, nc.MaxGroups)
	}
	return ""
}

// listsApart reports whether g lists group n under 'apart'.
func (g *GroupConfig) listsApart(n ids.Group) bool {
	_, ok := slices.BinarySearch(g.Apart, n)
	return ok
}

// antiColocatedGroups returns the groups that must not share a node with gc, regardless of which side declares
// the constraint.
func (c *Config) antiColocatedGroups(gc *GroupConfig) []ids.Group {
	out := slices.Clone(gc.Apart)
	for i := range c.Groups {
		if len(c.Groups[i].Apart) > 0 && c.Groups[i].listsApart(gc.Name) {
			out = append(out, c.Groups[i].Name)
		}
	}
	return out
}

// IsRunning reports whether g is running according to the Raft log: it has started, and its owner is not marked
// for fencing.
func (s *State) IsRunning(g *Group) bool {
	return g.Phase == PhaseStarted && !s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
}
