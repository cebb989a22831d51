package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// expectedFences holds the number of fences that each scenario requires. Only the node that the fault targets
// may be fenced.
var expectedFences = map[string]int{"switchover": 0, "one-cable": 0, "both-cables": 1, "kill": 1, "power": 1, "cord": 1}

// An outcome is the result of one run of one scenario.
type outcome struct {
	Scenario               string
	Round                  int
	Failures               []string // descriptions of the failed checks
	Checks                 int      // the number of checks evaluated
	Owners                 int
	Observations           int
	OutageMS               float64 // excludes the time for which the group was deliberately left blocked
	Fences, ExpectedFences int
	log                    []string
}

// scenarioStats aggregates all runs of one scenario.
type scenarioStats struct {
	key                        string
	runs, passed, maxOwners    int
	checks, observations       int
	fences, expected, needless int
	outage                     []float64
}

func (r *scenarioStats) cells() []string {
	c := []string{r.key}
	for _, n := range []int{r.runs, r.passed, r.maxOwners, r.observations} {
		c = append(c, strconv.Itoa(n))
	}
	c = append(c, harness.NewDistribution(r.outage).Cells(0)...)
	return append(c, strconv.Itoa(r.fences), strconv.Itoa(r.expected), strconv.Itoa(r.needless))
}

// results aggregates the runs of all scenarios.
type results struct {
	opt         options
	scenarios   []*scenarioStats
	began       time.Time
	evidenceDir string // the directory with the evidence of the first failure
	failures    []string
}

func (t *results) add(o outcome) {
	for _, r := range t.scenarios {
		if r.key != o.Scenario {
			continue
		}
		r.runs++
		if len(o.Failures) == 0 {
			r.passed++
		}
		r.maxOwners = max(r.maxOwners, o.Owners)
		r.checks += o.Checks
		r.observations += o.Observations
		r.fences += o.Fences
		r.expected += o.ExpectedFences
		r.needless += max(0, o.Fences-o.ExpectedFences)
		if o.OutageMS > 0 {
			r.outage = append(r.outage, o.OutageMS)
		}
	}
	for _, b := range o.Failures {
		t.failures = append(t.failures, fmt.Sprintf("round %d, %s: %s", o.Round, o.Scenario, b))
	}
}

// failedRuns returns the number of runs that failed.
func (t *results) failedRuns() int {
	n := 0
	for _, r := range t.scenarios {
		n += r.runs - r.passed
	}
	return n
}

// ok reports whether every scenario ran the requested number of times, always passed, and was observed with
// exactly one owner and no needless fence.
func (t *results) ok() bool {
	for _, r := range t.scenarios {
		if r.runs != t.opt.count || r.passed != r.runs || r.maxOwners != 1 || r.observations == 0 || r.needless != 0 {
			return false
		}
	}
	return len(t.scenarios) > 0
}

// replayCommand returns the command that repeats a scenario. A real cluster is not deterministic, so a failure
// that occurred once in many runs may need as many to recur.
func replayCommand(o options, scenario string) string {
	s := fmt.Sprintf("go run ./integration/soak -picket %s -count 20 -scene %s", o.picket, scenario)
	if o.witness {
		s += " -witness"
	}
	return s
}

// markdown formats the results as a Markdown section.
func (t *results) markdown() string {
	var b strings.Builder
	args := fmt.Sprintf("COUNT=%d make soak", t.opt.count)
	if t.opt.witness || t.opt.scenarios != "" {
		args = replayCommand(t.opt, t.opt.scenarios)
	}
	fmt.Fprintf(&b, "\n%s\n\n", harness.Provenance(args, t.began))
	head := []string{"scenario", "runs", "passed", "maximum simultaneous owners", "observations"}
	for _, h := range harness.DistributionColumns {
		head = append(head, "outage ms: "+h)
	}
	rows := [][]string{append(head, "fences", "expected", "needless")}
	sum := scenarioStats{key: "**all**"}
	for _, r := range t.scenarios {
		rows = append(rows, r.cells())
		sum.runs, sum.passed, sum.maxOwners = sum.runs+r.runs, sum.passed+r.passed, max(sum.maxOwners, r.maxOwners)
		sum.checks, sum.observations = sum.checks+r.checks, sum.observations+r.observations
		sum.fences, sum.expected, sum.needless = sum.fences+r.fences, sum.expected+r.expected, sum.needless+r.needless
	}
	b.WriteString(harness.Table(append(rows, sum.cells())...))
	fmt.Fprintf(&b, "\n%d checks were evaluated. The outage of `cord` is measured from the manual confirmation.\n", sum.checks)
	for _, x := range t.failures {
		fmt.Fprintf(&b, "\n* FAILED: %s\n", x)
	}
	return b.String()
}
