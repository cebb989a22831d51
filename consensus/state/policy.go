package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// PolicyError is a contradiction in the policies between groups: no order of starts could ever keep all of them.
type PolicyError struct {
	Group ids.Group // whose policy it is
	Key   string    // with, apart or after
	Text  string    // one sentence, without the group's file and line
}

// Error is the sentence.
func (e *PolicyError) Error() string { return e.Text }

// CheckPolicies checks what with, apart and after say together. The error names the group and the key at fault; it is
// the first in the order of the groups.
func CheckPolicies(c *Config) *PolicyError {
	if !slices.ContainsFunc(c.Groups, func(g GroupConfig) bool { return len(g.With)+len(g.Apart)+len(g.After) > 0 }) {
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
		if n := t.yieldsToDependent(i, livelocked); n >= 0 {
			g, n := c.Groups[i].Name, c.Groups[n].Name
			return &PolicyError{g, "apart", fmt.Sprintf("group %s yields to group %s ('apart'), which depends on it ('after' or 'with'): list %s under 'apart' of group %s instead", g, n, g, n)}
		}
	}
	return nil
}

type policyList struct {
	key   string
	names []ids.Group
}

func (g *GroupConfig) policies() []policyList {
	return []policyList{{"with", g.With}, {"apart", g.Apart}, {"after", g.After}}
}

// checkPolicyEntry checks the group that stands at a place of a list.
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

// cycleError names the groups of a circle of with and after, the first one twice.
func cycleError(c *Config, path []int, keys []string) *PolicyError {
	var steps []string
	for i, key := range keys {
		steps = append(steps, fmt.Sprintf("%s needs %s (%s)", c.Groups[path[i]].Name, c.Groups[path[i+1]].Name, key))
	}
	return &PolicyError{c.Groups[path[0]].Name, keys[0], "groups that depend on each other could never start: " + strings.Join(steps, ", ")}
}

// colocatedGroups are a group and everything that its node has to own besides it.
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

// checkColocation refuses groups that would have to share a node, and cannot.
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

// whyPolicyDenies says why the policies of a configuration forbid that a node is granted a group now; "" where they do
// not. They only ever restrict what the rules of ownership allow.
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
	owns := 0
	for i := range s.Groups {
		if o := &s.Groups[i]; o.Epoch != 0 && o.Owner.Node == to {
			owns++
		}
	}
	if nc := s.Config.Node(to); nc != nil && nc.MaxGroups > 0 && owns >= nc.MaxGroups {
		return fmt.Sprintf("it has %d groups, and its max_groups is %d", owns, nc.MaxGroups)
	}
	return ""
}

// listsApart reports whether a group names another one in 'apart'.
func (g *GroupConfig) listsApart(n ids.Group) bool {
	_, ok := slices.BinarySearch(g.Apart, n)
	return ok
}

// antiColocatedGroups returns the groups that never run beside a group, whichever of the two says so.
func (c *Config) antiColocatedGroups(gc *GroupConfig) []ids.Group {
	out := slices.Clone(gc.Apart)
	for i := range c.Groups {
		if c.Groups[i].listsApart(gc.Name) {
			out = append(out, c.Groups[i].Name)
		}
	}
	return out
}

// IsRunning reports whether a group runs as far as the log knows: started, by an owner that is not condemned.
func (s *State) IsRunning(g *Group) bool {
	return g.Phase == PhaseStarted && !s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
}
