package pacemaker

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

var seeds = flag.Uint64("seeds", defaultSeeds(), "how many configurations are drawn")

func defaultSeeds() uint64 {
	if tier.Slow {
		return 1000
	}
	return 200
}

// TestRandomConfigurations checks that a random configuration yields the same valid cluster configuration in
// every syntax. Each resource and constraint must be preserved or reported as lost, and only the resources that
// ran under Pacemaker may start. The checks examine the parsed cluster configuration.
func TestRandomConfigurations(t *testing.T) {
	seen := map[string]int{}
	for seed := range *seeds {
		m := randomModel(rand.New(rand.NewPCG(seed, 0)))
		r, err := Import([]byte(m.formatCIB(false)), Options{})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		c, err := converttest.Parse("cluster.yaml", []byte(r.ClusterFile()))
		j := &importChecker{model: m, result: r, file: c.Config, seen: seen}
		if err != nil {
			j.fail("%v", err)
		} else {
			j.compareFormats()
			j.checkResources()
			j.checkConstraints()
		}
		if len(j.failures) > 0 {
			t.Fatalf("seed %d:\n%s\n\n%s\n%s\n%s",
				seed, strings.Join(j.failures, "\n"), m.formatCRM(), r.ClusterFile(), converttest.FormatFindings(r))
		}
		seen[fmt.Sprint("lacks: ", r.HasLosses())]++
	}
	t.Log(seen)
	for _, what := range []string{"lacks: true", "lacks: false", "stopped", "beside", "promoted", "with", "apart", "after", "lost"} {
		if seen[what] < int(*seeds/50) {
			t.Errorf("case '%s' was generated only %d times", what, seen[what])
		}
	}
}

// importChecker compares the result of one import with the model that it was generated from.
type importChecker struct {
	*model
	result   convert.Result
	file     state.Config
	failures []string
	seen     map[string]int
}

func (j *importChecker) fail(format string, args ...any) {
	j.failures = append(j.failures, fmt.Sprintf(format, args...))
}

// gradesFor returns the grades of the findings that give a verdict on the named resource or constraint.
func gradesFor(r convert.Result, name string) (out []convert.Grade) {
	for _, f := range r.Findings {
		head, _, _ := strings.Cut(f.Text, ": ")
		words := strings.Fields(strings.NewReplacer(",", "", " and ", " ").Replace(head))
		if slices.Contains(words, name) && !slices.ContainsFunc(words, func(w string) bool { return len(w) > 3 }) {
			out = append(out, f.Grade)
		}
	}
	return out
}

func (j *importChecker) compareFormats() {
	for form, text := range map[string]string{
		"Heartbeat 2": j.formatCIB(true), "crm": j.formatCRM(), "pcs 0.10": j.formatPCS(true), "pcs 0.11": j.formatPCS(false),
	} {
		r, err := Import([]byte(text), Options{})
		if err != nil {
			j.fail("%s: %v", form, err)
			continue
		}
		if r.ClusterFile() != j.result.ClusterFile() || r.HasLosses() != j.result.HasLosses() {
			j.fail("%s (-CIB +this):\n%s%s", form, cmp.Diff(j.result.ClusterFile(), r.ClusterFile()), converttest.FormatFindings(r))
		}
		for _, s := range j.constraints {
			if got, want := gradesFor(r, s.id), gradesFor(j.result, s.id); !slices.Equal(got, want) {
				j.fail("%s: %s is %v, and in the CIB %v", form, s.id, got, want)
			}
		}
	}
}

// findResource returns the group that contains a primitive and the primitive's index in it. The group is nil if
// there is none.
func (j *importChecker) findResource(it *modelResource) (*state.GroupConfig, int) {
	for i := range j.file.Groups {
		for k, r := range j.file.Groups[i].Resources {
			if strings.HasSuffix(strings.TrimSuffix(string(r.ID), ".service"), ":"+it.id) {
				return &j.file.Groups[i], k
			}
		}
	}
	return nil, 0
}

// metaValue returns the value of a meta attribute of the resource or of its nearest ancestor that sets it, or
// else otherwise.
func (it *modelResource) metaValue(name, otherwise string) string {
	for ; it != nil; it = it.parent {
		if it.meta[0] == name {
			return it.meta[1]
		}
	}
	return otherwise
}

// stoppedPrimitives returns the primitives that Pacemaker would not run, because of their target-role, because
// no node is allowed, or because a dependency is stopped.
func (m *model) stoppedPrimitives() map[*modelResource]bool {
	idle, banned := map[*modelResource]bool{}, map[*modelResource]map[string]bool{}
	var needs, beside [][2]*modelResource
	for _, it := range m.resources {
		for i, p := range it.leaves() {
			banned[p] = map[string]bool{}
			if i > 0 {
				beside = append(beside, [2]*modelResource{p, it.members[i-1]})
			}
		}
	}
	for _, s := range m.constraints {
		for _, p := range s.refs[0].leaves() {
			if s.kind == "location" && s.score == "-INFINITY" {
				banned[p][s.node] = true
			}
		}
		for _, pair := range s.pairs() {
			for _, a := range pair[0].leaves() {
				for _, b := range pair[1].leaves() {
					switch s.score {
					case "INFINITY":
						beside = append(beside, [2]*modelResource{a, b})
					case "Mandatory":
						needs = append(needs, [2]*modelResource{a, b})
					}
				}
			}
		}
	}
	for range len(banned) {
		for _, e := range beside {
			for n := range banned[e[1]] {
				banned[e[0]][n] = true
			}
		}
	}
	for range len(banned) + 1 {
		for p := range banned {
			without := slices.ContainsFunc(slices.Concat(needs, beside), func(e [2]*modelResource) bool { return e[0] == p && idle[e[1]] })
			idle[p] = p.metaValue("is-managed", "") == "" &&
				(without || p.metaValue("target-role", m.defaultRole) == "Stopped" || len(banned[p]) == len(m.nodes))
		}
	}
	return idle
}

func (j *importChecker) checkResources() {
	idle := j.stoppedPrimitives()
	for _, top := range j.resources {
		for _, p := range top.leaves() {
			reported := gradesFor(j.result, p.id)
			if p != top {
				reported = append(reported, gradesFor(j.result, top.id)...)
			}
			g, i := j.findResource(p)
			if left := slices.Contains(j.result.Unserved, top.id); top.kind == "master" && !idle[p] && left == (g != nil && !g.Stopped) {
				j.fail("%s is replicated, and whether Pacemaker has to stay for it is told wrongly", p.id)
			}
			switch starts := g != nil && !g.Stopped; {
			case starts && (idle[p] || p.metaValue("is-managed", "") != ""):
				j.fail("%s is started", p.id)
			case starts && (top.kind == "master") != (g.Resources[i].Copies == state.Promoted):
				j.fail("%s is in a %s, and its copies are %q", p.id, top.kind, g.Resources[i].Copies)
			case starts:
				j.seen[string(g.Resources[i].Copies)]++
			case len(reported) == 0:
				j.fail("%s is not started, and nothing says so", p.id)
			case idle[p]:
				j.seen["stopped"]++
			case !slices.Contains(reported, convert.Lost):
				j.fail("%s ran, is not started, and is not lost", p.id)
			}
		}
	}
}

// closure returns g and all groups that can be reached from it through key.
func (j *importChecker) closure(g *state.GroupConfig, key func(*state.GroupConfig) []ids.Group) []*state.GroupConfig {
	all := []*state.GroupConfig{g}
	for _, name := range key(g) {
		all = append(all, j.closure(j.file.Group(name), key)...)
	}
	return all
}

// relationHolds reports whether the generated configuration enforces a mandatory relation from a, which it
// starts, to b.
func (j *importChecker) relationHolds(score string, a, b *modelResource) bool {
	ga, ia := j.findResource(a)
	gb, ib := j.findResource(b)
	with := func(g *state.GroupConfig) []ids.Group { return g.With }
	cloned := func(g *state.GroupConfig) bool { return g.Resources[0].Copies == state.Cloned }
	switch {
	case score == "-INFINITY" && gb == nil:
		return j.stoppedPrimitives()[b]
	case score == "-INFINITY" && (cloned(ga) || cloned(gb)):
		return gb.Stopped || !slices.ContainsFunc(ga.Nodes, func(n ids.Node) bool { return slices.Contains(gb.Nodes, n) })
	case score == "-INFINITY":
		j.seen["apart"]++
		return slices.Contains(ga.Apart, gb.Name) || slices.Contains(gb.Apart, ga.Name)
	case gb == nil, gb.Stopped:
		return false
	case cloned(gb):
		j.seen["beside"]++
		return slices.Contains(ga.Beside, gb.Name)
	case cloned(ga):
		return false
	case score == "INFINITY":
		j.seen["with"]++
		return slices.ContainsFunc(j.closure(ga, with), func(g *state.GroupConfig) bool {
			return slices.Contains(j.closure(gb, with), g)
		})
	case ga == gb:
		return ib < ia
	}
	j.seen["after"]++
	return slices.Contains(j.closure(ga, func(g *state.GroupConfig) []ids.Group { return g.After }), gb)
}

func (j *importChecker) checkConstraints() {
	starts := func(p *modelResource) bool {
		g, _ := j.findResource(p)
		return g != nil && !g.Stopped
	}
	for _, it := range j.resources {
		for i := 1; it.kind == "group" && i < len(it.members); i++ {
			a, b := it.members[i], it.members[i-1]
			if starts(a) && !(j.relationHolds("INFINITY", a, b) && j.relationHolds("Mandatory", a, b)) &&
				!slices.Contains(gradesFor(j.result, it.id), convert.Lost) {
				j.fail("group %s is torn apart", it.id)
			}
		}
	}
	for _, s := range j.constraints {
		reported := gradesFor(j.result, s.id)
		if len(reported) != 1 {
			j.fail("%s has the findings %v", s.id, reported)
			continue
		}
		if reported[0] == convert.Lost {
			j.seen["lost"]++
			continue
		}
		for _, p := range s.refs[0].leaves() {
			if g, _ := j.findResource(p); s.kind == "location" && s.score == "-INFINITY" && starts(p) &&
				slices.Contains(g.Nodes, ids.Node(s.node)) {
				j.fail("%s: %s may run on %s", s.id, p.id, s.node)
			}
		}
		for _, pair := range s.pairs() {
			for _, a := range pair[0].leaves() {
				for _, b := range pair[1].leaves() {
					if s.score != "100" && s.score != "Optional" && starts(a) && !j.relationHolds(s.score, a, b) {
						j.fail("%s does not hold between %s and %s, and is not lost", s.id, a.id, b.id)
					}
				}
			}
		}
	}
}
