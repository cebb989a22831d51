package main

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestExpectedFences checks that every scenario has an entry in expectedFences. Without one, any fence in that
// scenario would count as needless.
func TestExpectedFences(t *testing.T) {
	for _, s := range cluster.Scenarios() {
		if _, ok := expectedFences[s.Key]; !ok {
			t.Errorf("scenario %s is not in expectedFences", s.Key)
		}
	}
}

func passingResults(o options) *results {
	t := &results{opt: o, scenarios: []*scenarioStats{{key: "kill"}, {key: "one-cable"}}}
	for i := range o.count {
		t.add(
			outcome{
				Scenario:       "kill",
				Round:          i + 1,
				Checks:         5,
				Owners:         1,
				Observations:   100,
				OutageMS:       float64(500 + i),
				Fences:         1,
				ExpectedFences: 1,
			},
		)
		t.add(outcome{Scenario: "one-cable", Round: i + 1, Checks: 4, Owners: 1, Observations: 80, OutageMS: 20})
	}
	return t
}

// TestOK checks that a soak test fails on a failed or missing run, a second owner, a needless fence, or a lack
// of observations.
func TestOK(t *testing.T) {
	o := options{count: 3, picket: "bin/picket"}
	if x := passingResults(o); !x.ok() {
		t.Error("ok() = false for passing results")
	}
	for name, change := range map[string]func(*results){
		"failed run": func(x *results) { x.scenarios[0].passed-- },
		"two owners": func(x *results) { x.scenarios[1].maxOwners = 2 },
		"needless": func(x *results) {
			x.add(outcome{Scenario: "one-cable", Owners: 1, Observations: 1, Fences: 1})
			x.opt.count++
		},
		"no observations": func(x *results) { x.scenarios[0].observations = 0 },
		"one missing":     func(x *results) { x.opt.count = 4 },
		"no scenarios":    func(x *results) { x.scenarios = nil },
		"nobody owned":    func(x *results) { x.scenarios[0].maxOwners = 0 },
	} {
		x := passingResults(o)
		if change(x); x.ok() {
			t.Errorf("%s: ok() = true, want false", name)
		}
	}
}

// TestMarkdown checks the rows and the failure list of the report.
func TestMarkdown(t *testing.T) {
	x := passingResults(options{count: 3, picket: "bin/picket"})
	x.add(
		outcome{
			Scenario:       "kill",
			Round:          4,
			Checks:         5,
			Owners:         1,
			Observations:   100,
			OutageMS:       900,
			Fences:         2,
			ExpectedFences: 1,
			Failures:       []string{"2 fences, 1 are expected"},
		},
	)
	text := x.markdown()
	for _, want := range []string{"COUNT=3 make soak", "| kill | 4 | 3 | 1 | 400 | 501 | 900 | 900 | 900 | 5 | 4 | 1 |", "| one-cable | 3 | 3 | 1 | 240 | 20 | 20 | 20 | 20 | 0 | 0 | 0 |",
		"| **all** | 7 | 6 | 1 | 640 | - | - | - | - | 5 | 4 | 1 |", "FAILED: round 4, kill: 2 fences"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from the report:\n%s", want, text)
		}
	}
}
