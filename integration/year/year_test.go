//go:build integration && slow

package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/integration/history"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/stall"
	"github.com/picket-ha/picket/integration/tier"
)

func TestMain(m *testing.M) {
	netlab.Reexec()
	runLabProgram()
	if filepath.Base(os.Args[0]) == "picket" { // upgrade-broken installs this program as picket, where it must not run the tests.
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// runScenarios runs scenarios as parallel subtests.
func runScenarios(t *testing.T, names []string, scenarios []scenario) {
	t.Parallel()
	env, cleanup, err := newTestEnv(t.Context(), t.TempDir(), "", relaxedTiming, scenarios)
	if errors.Is(err, history.ErrCommitNotFound) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cleanup)
	for i, s := range scenarios {
		t.Run(names[i], func(t *testing.T) {
			t.Parallel()
			stall.AwaitSpareCPU(t)
			stall.LogStallsOnFailure(t)
			runAndCheckScenario(t, env, s)
		})
	}
}

func runAndCheckScenario(t *testing.T, env *testEnv, s scenario) {
	played := 0
	err := env.runScenario(t.Context(), filepath.Join(t.TempDir(), "lab"), s, func(v weekResult) {
		for _, flt := range v.facts.faults {
			if flt.err == nil {
				played++
			}
		}
		if len(v.facts.hostStalls) > 0 {
			t.Logf("week %d: the time limits did not apply after these stalls of the host: %v", v.week+1, v.facts.hostStalls)
		}
		for _, violations := range v.violations {
			t.Errorf("week %d: %s", v.week+1, violations)
		}
		if len(v.violations) > 0 {
			t.Errorf("%s\n%s\n%s", v.weekOnly, v.facts.timeline(v.violations), v.cluster.Logs(60))
		}
	})
	switch {
	case errors.Is(err, netlab.ErrUnsupported):
		t.Skip(err)
	case err != nil:
		t.Fatal(err)
	case played < (s.countEvents()+1)/2:
		t.Errorf("only %d of %d events were executed, want at least half", played, s.countEvents())
	}
}

// TestYear runs some weeks on three nodes and on each kind of two-node cluster, and the weeks in which the last release is upgraded.
func TestYear(t *testing.T) {
	names := []string{"three nodes", "upgrade"}
	scenarios := []scenario{generateYear(1, tier.Rounds(3, 11)).withDatabase(1), generateYear(18, mixedVersionWeeks+1).withDatabase(18)}
	for _, witnessKind := range witnessKinds {
		names = append(names, "two machines, "+witnessKind)
		scenarios = append(scenarios, generateTwoNodeYear(witnessKind, 1, tier.Rounds(2, 5)).withDatabase(1))
	}
	runScenarios(t, names, scenarios)
}

// TestRegressions checks that the scenarios in testdata, which reproduce earlier bugs, violate no rule.
func TestRegressions(t *testing.T) {
	files, err := filepath.Glob("testdata/*.scenario")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no scenario files: %v", err)
	}
	names, scenarios, err := selectScenarios(options{}, files)
	if err != nil {
		t.Fatal(err)
	}
	runScenarios(t, names, scenarios)
}
