package plan_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// randomConstrainedConfig returns a random cluster configuration whose groups have constraints.
func randomConstrainedConfig(r *rand.Rand) string {
	var b strings.Builder
	for i := 1; i <= 3; i++ {
		fmt.Fprintf(&b, "node n%d ipmi-1\n", i)
	}
	names := []string{"a", "b", "c", "d"}[:2+r.IntN(3)]
	for i, g := range names {
		var nodes []string
		for _, n := range r.Perm(3)[:2+r.IntN(2)] {
			nodes = append(nodes, fmt.Sprintf("n%d", n+1))
		}
		fmt.Fprintf(&b, "group %s %s ip%d%s", g, strings.Join(nodes, ","), i+1, []string{"", " failback"}[r.IntN(2)])
		for _, tie := range []string{"with", "apart", "after"} {
			if j := r.IntN(len(names)); j != i && r.IntN(4) == 0 {
				fmt.Fprintf(&b, " %s=%s", tie, names[j])
			}
		}
		b.WriteString("\n")
	}
	return b.String()
}

// runUntilStable applies the planner's operations, and completes all starts and stops, until nothing more
// happens. It returns how often each group was stopped.
func runUntilStable(t *testing.T, s *state.State) map[ids.Group]int {
	t.Helper()
	stops := map[ids.Group]int{}
	tryApply := func(cmd state.Command) bool {
		next, res := state.Apply(*s, s.Index+1, state.Entry{Cmd: cmd})
		if res.OK() {
			*s = next
		}
		return res.OK()
	}
	for range 100 {
		f, err := parseFacts(*s, "")
		if err != nil {
			t.Fatal(err)
		}
		progressed := false
		p := plan.Decide(*s, f)
		checkPartialPlans(t, *s, f, p)
		for _, op := range p.Ops {
			if !tryApply(op.Cmd) {
				continue
			}
			progressed = true
			if r, ok := op.Cmd.(state.Revoke); ok {
				stops[r.Group]++
			}
		}
		for _, g := range s.Groups {
			switch g.Phase {
			case state.PhaseGranted:
				progressed = tryApply(state.Started{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch}) || progressed
			case state.PhaseRevoked:
				progressed = tryApply(state.Released{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, Why: g.Why}) || progressed
			}
		}
		if !progressed {
			return stops
		}
	}
	t.Fatal("the plan does not converge")
	return nil
}

// threeNodes returns a cluster of three announced nodes without a configuration.
func threeNodes(t *testing.T) state.State {
	s := scenario.NewState()
	for _, l := range []string{"admit n1 member eth0=10.0.0.1", "mint a", "mint b", "admit n2 member eth0=10.0.0.2 tok=a",
		"admit n3 member eth0=10.0.0.3 tok=b", "up n1 boot=a uuid=1", "up n2 boot=b uuid=2", "up n3 boot=c uuid=3"} {
		cmd, err := scenario.ParseCommand(s, l)
		if err != nil {
			t.Fatal(err)
		}
		s = mustApply(t, s, cmd)
	}
	return s
}

// TestStandbyStopsGroupAtMostOnce checks that, with any constraints, putting a node on standby or bringing it
// back stops each group at most once.
func TestStandbyStopsGroupAtMostOnce(t *testing.T) {
	tried := 0
	for seed := range uint64(1500) {
		r := rand.New(rand.NewPCG(seed, 1))
		file := randomConstrainedConfig(r)
		conf, err := scenario.ParseConfig(file)
		if err != nil {
			continue
		}
		s := threeNodes(t)
		do := func(line string) {
			cmd, err := scenario.ParseCommand(s, line)
			if err != nil {
				t.Fatal(err)
			}
			s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
		}
		next, res := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Config: conf}})
		if !res.OK() {
			continue
		}
		s = next
		runUntilStable(t, &s)
		tried++
		node := fmt.Sprintf("n%d", 1+r.IntN(3))
		for _, what := range []string{"standby " + node, "standby " + node + " off"} {
			do(what)
			for g, n := range runUntilStable(t, &s) {
				if n > 1 {
					t.Errorf("seed %d: %s stops group %s %d times:\n%s", seed, what, g, n, file)
				}
			}
		}
	}
	if tried < 500 {
		t.Errorf("only %d configurations were tested, want at least 500", tried)
	}
}

// TestDependentInCompanionsSlotSettles checks that a failback is not begun and withdrawn forever because a group that it stops has the
// slot that a companion needs.
func TestDependentInCompanionsSlotSettles(t *testing.T) {
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1 max=2\nnode n3 ipmi-1\n" +
		"group a n2,n3 ip1 after=b\ngroup b n1,n2 ip2 failback\ngroup c n2 ip3 with=b\n")
	if err != nil {
		t.Fatal(err)
	}
	s := mustApply(t, threeNodes(t), state.ConfigSet{Config: conf})
	if stops := runUntilStable(t, &s); len(stops) > 0 {
		t.Errorf("groups were stopped: %v", stops)
	}
}
