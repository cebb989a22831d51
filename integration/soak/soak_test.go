package main

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// Every scene says how many fences it needs: a new one without would count any fence as needless.
func TestExpectedFences(t *testing.T) {
	for _, s := range cluster.Scenarios() {
		if _, ok := expectedFences[s.Key]; !ok {
			t.Errorf("scene %s is not in expectedFences", s.Key)
		}
	}
}

func full(o options) *tally {
	t := &tally{opt: o, scenes: []*row{{key: "kill"}, {key: "one-cable"}}}
	for i := range o.count {
		t.add(
			outcome{
				Scene:        "kill",
				Round:        i + 1,
				Checks:       5,
				Owners:       1,
				Observations: 100,
				OutageMS:     float64(500 + i),
				Fences:       1,
				Expected:     1,
			},
		)
		t.add(outcome{Scene: "one-cable", Round: i + 1, Checks: 4, Owners: 1, Observations: 80, OutageMS: 20})
	}
	return t
}

// A soak fails for one play that did not hold, a second owner, a needless fence, blind observers, and a
// play that is missing.
func TestOK(t *testing.T) {
	o := options{count: 3, picket: "bin/picket"}
	if x := full(o); !x.ok() {
		t.Error("a good soak is not ok")
	}
	for name, change := range map[string]func(*tally){
		"not held":   func(x *tally) { x.scenes[0].held-- },
		"two owners": func(x *tally) { x.scenes[1].owners = 2 },
		"needless": func(x *tally) {
			x.add(outcome{Scene: "one-cable", Owners: 1, Observations: 1, Fences: 1})
			x.opt.count++
		},
		"blind":        func(x *tally) { x.scenes[0].observations = 0 },
		"one missing":  func(x *tally) { x.opt.count = 4 },
		"no scenes":    func(x *tally) { x.scenes = nil },
		"nobody owned": func(x *tally) { x.scenes[0].owners = 0 },
	} {
		x := full(o)
		if change(x); x.ok() {
			t.Errorf("%s: it is ok", name)
		}
	}
}

func TestMarkdown(t *testing.T) {
	x := full(options{count: 3, picket: "bin/picket"})
	x.add(
		outcome{
			Scene:        "kill",
			Round:        4,
			Checks:       5,
			Owners:       1,
			Observations: 100,
			OutageMS:     900,
			Fences:       2,
			Expected:     1,
			Broken:       []string{"2 fences, 1 are expected"},
		},
	)
	text := x.markdown()
	for _, want := range []string{"COUNT=3 make soak", "| kill | 4 | 3 | 1 | 400 | 501 | 900 | 900 | 900 | 5 | 4 | 1 |", "| one-cable | 3 | 3 | 1 | 240 | 20 | 20 | 20 | 20 | 0 | 0 | 0 |",
		"| **all** | 7 | 6 | 1 | 640 | - | - | - | - | 5 | 4 | 1 |", "FAILED: round 4, kill: 2 fences"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
