package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// expectedFences is how many fences a scene needs: of the node that was struck, and no other.
var expectedFences = map[string]int{"switchover": 0, "one-cable": 0, "both-cables": 1, "kill": 1, "power": 1, "cord": 1}

// outcome is one play of one scene.
type outcome struct {
	Scene            string
	Round            int
	Broken           []string // what did not hold
	Checks           int      // expectations that were looked at
	Owners           int
	Observations     int
	OutageMS         float64 // without the time a group was held on purpose
	Fences, Expected int
	told             []string
}

// row is all plays of one scene.
type row struct {
	key                        string
	runs, held, owners         int
	checks, observations       int
	fences, expected, needless int
	outage                     []float64
}

func (r *row) cells() []string {
	c := []string{r.key}
	for _, n := range []int{r.runs, r.held, r.owners, r.observations} {
		c = append(c, strconv.Itoa(n))
	}
	c = append(c, harness.NewDistribution(r.outage).Cells(0)...)
	return append(c, strconv.Itoa(r.fences), strconv.Itoa(r.expected), strconv.Itoa(r.needless))
}

// tally is all plays.
type tally struct {
	opt         options
	scenes      []*row
	began       time.Time
	evidence    string // directory of the first failure
	brokenTexts []string
}

func (t *tally) add(o outcome) {
	for _, r := range t.scenes {
		if r.key != o.Scene {
			continue
		}
		r.runs++
		if len(o.Broken) == 0 {
			r.held++
		}
		r.owners = max(r.owners, o.Owners)
		r.checks += o.Checks
		r.observations += o.Observations
		r.fences += o.Fences
		r.expected += o.Expected
		r.needless += max(0, o.Fences-o.Expected)
		if o.OutageMS > 0 {
			r.outage = append(r.outage, o.OutageMS)
		}
	}
	for _, b := range o.Broken {
		t.brokenTexts = append(t.brokenTexts, fmt.Sprintf("round %d, %s: %s", o.Round, o.Scene, b))
	}
}

// broken counts the plays that did not hold.
func (t *tally) broken() int {
	n := 0
	for _, r := range t.scenes {
		n += r.runs - r.held
	}
	return n
}

// ok says that every scene was played as often as asked for, held every time, and was watched.
func (t *tally) ok() bool {
	for _, r := range t.scenes {
		if r.runs != t.opt.count || r.held != r.runs || r.owners != 1 || r.observations == 0 || r.needless != 0 {
			return false
		}
	}
	return len(t.scenes) > 0
}

// replay is the command that plays a scene again. A real cluster is never the same twice: what failed
// once in many runs may need as many.
func replay(o options, scene string) string {
	s := fmt.Sprintf("go run ./integration/soak -picket %s -count 20 -scene %s", o.picket, scene)
	if o.witness {
		s += " -witness"
	}
	return s
}

// markdown is the result as a section for docs/evidence.
func (t *tally) markdown() string {
	var b strings.Builder
	args := fmt.Sprintf("COUNT=%d make soak", t.opt.count)
	if t.opt.witness || t.opt.scenes != "" {
		args = replay(t.opt, t.opt.scenes)
	}
	fmt.Fprintf(&b, "\n%s\n\n", harness.Provenance(args, t.began))
	head := []string{"scenario", "runs", "passed", "maximum simultaneous owners", "observations"}
	for _, h := range harness.DistributionColumns {
		head = append(head, "outage ms: "+h)
	}
	rows := [][]string{append(head, "fences", "expected", "needless")}
	sum := row{key: "**all**"}
	for _, r := range t.scenes {
		rows = append(rows, r.cells())
		sum.runs, sum.held, sum.owners = sum.runs+r.runs, sum.held+r.held, max(sum.owners, r.owners)
		sum.checks, sum.observations = sum.checks+r.checks, sum.observations+r.observations
		sum.fences, sum.expected, sum.needless = sum.fences+r.fences, sum.expected+r.expected, sum.needless+r.needless
	}
	b.WriteString(harness.Table(append(rows, sum.cells())...))
	fmt.Fprintf(&b, "\n%d checks were evaluated. The outage of `cord` is measured from the manual confirmation.\n", sum.checks)
	for _, x := range t.brokenTexts {
		fmt.Fprintf(&b, "\n* FAILED: %s\n", x)
	}
	return b.String()
}
