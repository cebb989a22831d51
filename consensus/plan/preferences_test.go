package plan_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/integration/tier"
)

// withRandomPreferences returns c with valid preferences.
func withRandomPreferences(c state.Config, r *rand.Rand) state.Config {
	c.Groups = slices.Clone(c.Groups)
	for range 6 {
		g, other := &c.Groups[r.IntN(len(c.Groups))], c.Groups[r.IntN(len(c.Groups))].Name
		before := *g
		if r.IntN(3) == 0 {
			g.RecoverWith = other
		} else {
			g.PreferApart = append(slices.Clone(g.PreferApart), other)
		}
		if state.CheckPolicies(&c) != nil {
			*g = before
		}
	}
	return c
}

// TestPreferencesSettle checks, with any constraints and group limits, that adding preferences leaves every running group running, and
// that the moves end after each standby and each return of a node.
func TestPreferencesSettle(t *testing.T) {
	seeds, moved := uint64(400), 0
	if tier.Slow {
		seeds = 5000
	}
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 2))
		file := randomConstrainedConfig(r)
		conf, err := scenario.ParseConfig(file)
		if err != nil || state.CheckPolicies(&conf) != nil {
			continue
		}
		conf.Nodes[1].MaxGroups = r.IntN(3)
		preferring := withRandomPreferences(conf, r)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Logf("n2 has max=%d\n%s", conf.Nodes[1].MaxGroups, file)
			for _, g := range preferring.Groups {
				t.Logf("%s: prefer_apart=%v recover_with=%s", g.Name, g.PreferApart, g.RecoverWith)
			}
			s := mustApply(t, threeNodes(t), state.ConfigSet{Config: conf})
			runUntilStable(t, &s)
			before := s
			s = mustApply(t, s, state.ConfigSet{Base: s.Revision, Config: preferring})
			moved += len(runUntilStable(t, &s))
			for _, g := range s.Groups {
				if was := before.Group(g.Name).Owner.Node; g.Epoch == 0 && was != "" {
					t.Errorf("the preferences have stopped group %s, which ran on %s", g.Name, was)
				}
			}
			for range 6 {
				n := &s.Nodes[r.IntN(3)]
				s = mustApply(t, s, state.NodeMode{Node: n.Name, Standby: !n.Standby, Operator: "root"})
				runUntilStable(t, &s)
			}
		})
	}
	if moved == 0 {
		t.Error("the preferences have moved no group")
	}
}
