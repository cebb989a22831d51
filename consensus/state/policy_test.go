package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
)

// naiveCheckPolicies is a reference implementation of CheckPolicies. It searches the constraints separately
// from each group and from each group that it lists, without caching.
func naiveCheckPolicies(c *Config) *PolicyError {
	if t, err := newPolicyGraph(c); err != nil {
		return err
	} else if _, err := t.topologicalOrder(c); err != nil {
		return err
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		if err := checkColocation(c, g); err != nil {
			return err
		}
		for _, n := range g.Apart {
			if naiveDependsOn(c, n, g.Name, false, nil) {
				return &PolicyError{Group: g.Name, Key: "apart", Text: string(n)}
			}
		}
	}
	return nil
}

// naiveDependsOn reports whether a path of constraints leads from one group to another and includes a 'with' or
// 'after' edge.
func naiveDependsOn(c *Config, from, to ids.Group, needs bool, path []string) bool {
	at := fmt.Sprint(from, needs)
	if from == to || slices.Contains(path, at) {
		return from == to && needs
	}
	path = append(slices.Clone(path), at)
	for _, l := range c.Group(from).policies() {
		for _, n := range l.names {
			if naiveDependsOn(c, n, to, needs || l.key != "apart", path) {
				return true
			}
		}
	}
	return false
}

// randomPolicyConfig returns a few groups with random constraints, which may be contradictory.
func randomPolicyConfig(r *rand.Rand) *Config {
	c := &Config{}
	n := 2 + r.IntN(5)
	name := func(i int) ids.Group { return ids.Group(fmt.Sprintf("g%d", i)) }
	few := func(not int) (out []ids.Group) {
		for i := range n {
			if i != not && r.IntN(2*n) < 2 {
				out = append(out, name(i))
			}
		}
		return out
	}
	for i := range n {
		g := GroupConfig{Name: name(i), Nodes: []ids.Node{"n1", "n2", "n3"}, With: few(i), Apart: few(i), After: few(i)}
		if r.IntN(4) == 0 {
			g.Nodes = []ids.Node{g.Nodes[r.IntN(3)]}
		}
		c.Groups = append(c.Groups, g)
	}
	return c
}

// TestCheckPoliciesMatchesNaiveSearch checks that CheckPolicies agrees with naiveCheckPolicies on random
// configurations.
func TestCheckPoliciesMatchesNaiveSearch(t *testing.T) {
	kinds := map[string]int{}
	for seed := range uint64(5000) {
		c := randomPolicyConfig(rand.New(rand.NewPCG(seed, 1)))
		got, want := CheckPolicies(c), naiveCheckPolicies(c)
		if (got == nil) != (want == nil) || got != nil && (got.Group != want.Group || got.Key != want.Key) {
			t.Fatalf("seed %d: %v, and a walk finds %v, in %+v", seed, got, want, c.Groups)
		}
		if got != nil {
			kinds[got.Key]++
		} else {
			kinds["fine"]++
		}
	}
	if len(kinds) < 4 || kinds["fine"] < 200 {
		t.Errorf("the generated groups are not varied enough: %v", kinds)
	}
}
