package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// policyGraph holds the constraints of a configuration as adjacency lists, indexed like Config.Groups. Their
// combined effects are computed for all groups at once, in a number of steps that is roughly proportional to
// the number of constraints.
type policyGraph struct {
	with, apart, after [][]int
	// requires[i] contains group i and all groups that its node must also own. requiredBy is the inverse
	// relation.
	requires, requiredBy []bitSet
	// unplaceable contains the groups that no node can own together with all the groups that they require.
	unplaceable bitSet
}

// bitSet is a set of small non-negative integers.
type bitSet []uint64

func newBitSet(n int) bitSet { return make(bitSet, (n+63)/64) }

func (s bitSet) has(i int) bool { return s[i/64]&(1<<(i%64)) != 0 }
func (s bitSet) add(i int)      { s[i/64] |= 1 << (i % 64) }

// union adds the elements of o to s.
func (s bitSet) union(o bitSet) {
	for i := range s {
		s[i] |= o[i]
	}
}

// intersect removes the elements of s that are not in o, and reports whether any remain.
func (s bitSet) intersect(o bitSet) (any bool) {
	for i := range s {
		s[i] &= o[i]
		any = any || s[i] != 0
	}
	return any
}

func (s bitSet) overlaps(o bitSet) bool {
	for i := range s {
		if s[i]&o[i] != 0 {
			return true
		}
	}
	return false
}

// newPolicyGraph builds the graph for c. It returns an error if a constraint list is unsorted, or names its own
// group or an unknown one.
func newPolicyGraph(c *Config) (*policyGraph, *PolicyError) {
	n := len(c.Groups)
	at := make(map[ids.Group]int, n)
	for i := range c.Groups {
		at[c.Groups[i].Name] = i
	}
	t := &policyGraph{with: make([][]int, n), apart: make([][]int, n), after: make([][]int, n)}
	for i := range c.Groups {
		g := &c.Groups[i]
		for k, to := range [][][]int{t.with, t.apart, t.after} {
			l := g.policies()[k]
			to[i] = make([]int, len(l.names))
			for x, name := range l.names {
				j, ok := at[name]
				if err := checkPolicyEntry(g, l, x, ok); err != nil {
					return nil, err
				}
				to[i][x] = j
			}
		}
	}
	return t, nil
}

// topologicalOrder orders the groups so that each follows those on which it depends. It returns an error for a
// cycle of 'with' and 'after', in which each group would wait for another forever.
func (t *policyGraph) topologicalOrder(c *Config) ([]int, *PolicyError) {
	order := make([]int, 0, len(t.with))
	depth := make([]int, len(t.with)) // 1-based position on the current path, or -1 once ordered
	var path []int
	var keys []string
	var visit func(i int) *PolicyError
	visit = func(i int) *PolicyError {
		switch at := depth[i] - 1; {
		case at >= 0:
			return cycleError(c, append(path[at:], i), keys[at:])
		case at < -1:
			return nil
		}
		path = append(path, i)
		depth[i] = len(path)
		for _, l := range []struct {
			key  string
			list []int
		}{{"with", t.with[i]}, {"after", t.after[i]}} {
			for _, j := range l.list {
				keys = append(keys, l.key)
				if err := visit(j); err != nil {
					return err
				}
				keys = keys[:len(keys)-1]
			}
		}
		path = path[:len(path)-1]
		depth[i] = -1
		order = append(order, i)
		return nil
	}
	for i := range t.with {
		if err := visit(i); err != nil {
			return nil, err
		}
	}
	return order, nil
}

// computeClosures computes requires, requiredBy and unplaceable from the transitive closure of 'with'.
func (t *policyGraph) computeClosures(c *Config, order []int) {
	n, node := len(order), map[ids.Node]int{}
	t.requires, t.requiredBy, t.unplaceable = make([]bitSet, n), make([]bitSet, n), newBitSet(n)
	for i := range c.Groups {
		t.requires[i], t.requiredBy[i] = newBitSet(n), newBitSet(n)
		t.requires[i].add(i)
		t.requiredBy[i].add(i)
		for _, x := range c.Groups[i].Nodes {
			if _, ok := node[x]; !ok {
				node[x] = len(node)
			}
		}
	}
	eligible := make([]bitSet, n) // the nodes that may own all groups in requires[i]
	for _, i := range order {
		eligible[i] = newBitSet(len(node))
		for _, x := range c.Groups[i].Nodes {
			eligible[i].add(node[x])
		}
		for _, j := range t.with[i] {
			t.requires[i].union(t.requires[j])
			if !eligible[i].intersect(eligible[j]) {
				t.unplaceable.add(i)
			}
		}
	}
	for _, i := range slices.Backward(order) {
		for _, j := range t.with[i] {
			t.requiredBy[j].union(t.requiredBy[i])
		}
	}
}

// colocationConflicts returns the groups for which checkColocation returns an error.
func (t *policyGraph) colocationConflicts() bitSet {
	out := slices.Clone(t.unplaceable)
	for i, list := range t.apart {
		for _, j := range list {
			if t.requires[i].overlaps(t.requires[j]) {
				out.add(i)
			}
			if t.requiredBy[i].overlaps(t.requiredBy[j]) {
				both := slices.Clone(t.requiredBy[i])
				both.intersect(t.requiredBy[j])
				out.union(both)
			}
		}
	}
	return out
}

// livelockedGroups returns the groups in a cycle of constraints that contains both an 'apart' edge and a 'with'
// or 'after' edge. On a single node, such groups would displace each other forever. A cycle of only 'apart'
// edges is harmless.
func (t *policyGraph) livelockedGroups() bitSet {
	component := t.components()
	hasApart, hasDependency := map[int]bool{}, map[int]bool{}
	inside := func(of [][]int, mark map[int]bool) {
		for i, list := range of {
			for _, j := range list {
				if component[i] == component[j] {
					mark[component[i]] = true
				}
			}
		}
	}
	inside(t.apart, hasApart)
	inside(t.with, hasDependency)
	inside(t.after, hasDependency)
	out := newBitSet(len(t.apart))
	for i, c := range component {
		if hasApart[c] && hasDependency[c] {
			out.add(i)
		}
	}
	return out
}

// components returns a number for each group, such that two groups have the same number if each is reachable
// from the other through constraints. It finds these strongly connected components with Tarjan's algorithm
// (SIAM J. Comput. 1, 1972).
func (t *policyGraph) components() []int {
	n := len(t.apart)
	seen, low, component := make([]int, n), make([]int, n), make([]int, n)
	var stack []int
	count := 0
	var visit func(i int)
	visit = func(i int) {
		count++
		seen[i], low[i] = count, count
		stack = append(stack, i)
		for _, list := range [][]int{t.apart[i], t.with[i], t.after[i]} {
			for _, j := range list {
				if seen[j] == 0 {
					visit(j)
				}
				if component[j] == 0 {
					low[i] = min(low[i], low[j])
				}
			}
		}
		if low[i] != seen[i] {
			return
		}
		for component[i] == 0 {
			component[stack[len(stack)-1]] = i + 1
			stack = stack[:len(stack)-1]
		}
	}
	for i := range n {
		if seen[i] == 0 {
			visit(i)
		}
	}
	return component
}

// findDependentYieldedTo returns the first group to which g yields through 'apart' although that group depends on g,
// directly or indirectly. It returns -1 if there is none.
func (t *policyGraph) findDependentYieldedTo(g int, livelocked bitSet) int {
	if !livelocked.has(g) {
		return -1
	}
	type step struct {
		at    int
		needs bool // the path includes a 'with' or 'after' edge
	}
	from := make([][]step, len(t.apart)) // reversed edges
	for k, of := range [][][]int{t.apart, t.with, t.after} {
		for i, list := range of {
			for _, j := range list {
				from[j] = append(from[j], step{i, k > 0})
			}
		}
	}
	seen, queue := map[step]bool{}, []step{{g, false}}
	for k := 0; k < len(queue); k++ {
		for _, f := range from[queue[k].at] {
			f.needs = f.needs || queue[k].needs
			if f.at != g && !seen[f] {
				seen[f] = true
				queue = append(queue, f)
			}
		}
	}
	for _, n := range t.apart[g] {
		if seen[step{n, true}] {
			return n
		}
	}
	return -1
}
