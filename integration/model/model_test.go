package model

import (
	"flag"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
	"github.com/picket-ha/picket/integration/tier"
)

var depth = flag.Int("depth", tierDepth(6), "how many steps the schedules of TestEverySchedule have")

// tierDepth returns depth in the slow tier and one step less otherwise. Each step multiplies the cost of a
// search.
func tierDepth(depth int) int {
	if tier.Slow {
		return depth
	}
	return depth - 1
}

func TestMain(m *testing.M) {
	flag.Parse()
	if *depth <= 6 {
		debug.SetGCPercent(400) // A search allocates heavily. Deeper searches retain gigabytes and cannot afford this setting.
	}
	m.Run()
}

// logSearch prints how much of a model was covered, and the counterexample if there is one.
func logSearch(t *testing.T, s search.Stats, schedule []string) {
	t.Helper()
	switch {
	case schedule != nil:
		t.Logf("%d states, counterexample of %d steps:\n%s", s.States, len(schedule), strings.Join(schedule, "\n"))
	case s.Complete:
		t.Logf("%d states, depth %d, no further state is reachable", s.States, s.Depth)
	default:
		t.Logf("%d states, every schedule of %d steps", s.States, s.Depth)
	}
}

// TestEverySchedule checks that, with all rules enforced, no schedule ends with a machine running a group that
// the log does not assign to it.
func TestEverySchedule(t *testing.T) {
	result, err := Check(Options{Depth: *depth})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d states, %d steps between them, every schedule of %d steps", result.States, result.Steps, *depth)
	if result.Schedule != nil {
		t.Errorf("counterexample:\n%s", strings.Join(result.Schedule, "\n"))
	}
}

// TestInvariants checks that state.Check and state.CheckStep find no violation after any entry of any schedule.
func TestInvariants(t *testing.T) {
	apply := func(s state.State, index uint64, e state.Entry) (state.State, state.Result) {
		next, r := state.Apply(s, index, e)
		if bad := append(state.Check(next), state.CheckStep(s, next, e.Cmd)...); len(bad) > 0 {
			t.Fatalf("%T: %v", e.Cmd, bad)
		}
		return next, r
	}
	result, err := Check(Options{Depth: 4, Apply: apply})
	if err != nil || result.Schedule != nil {
		t.Fatal(err, result.Schedule)
	}
}

// TestDeepRestrictedSchedules searches deeper with fewer kinds of steps: once with only the steps of a single
// owner, and once with only the power steps of a machine that has two power supplies.
func TestDeepRestrictedSchedules(t *testing.T) {
	for name, opt := range map[string]Options{
		"owner": {Depth: tierDepth(9), From: Scenarios[1:2], StepFilter: []string{"n2"}},
		"power": {Depth: tierDepth(8), From: []Scenario{markedForFencing, Scenarios[2]}, StepFilter: []string{"outlet", "it was read off"}},
	} {
		result, err := Check(opt)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: %d states, every schedule of %d steps", name, result.States, opt.Depth)
		if result.Schedule != nil {
			t.Errorf("counterexample:\n%s", strings.Join(result.Schedule, "\n"))
		}
	}
}
