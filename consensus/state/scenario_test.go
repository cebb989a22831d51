package state_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestScenarios runs the data-driven scenarios in testdata/scenarios and checks every invariant after every
// entry. Each begins with an empty cluster in the newest log format. The directives are:
//
//	new     [format=N] begin again with an empty cluster, by default in the newest format
//	config  [base=N] [confirm=D] [running=(GROUP,NODE)] apply the input as a ConfigSet (see scenario.ParseConfig)
//	apply   [at=MS] [id=ID] apply one command per line (see scenario.ParseCommand), and print its
//	        index followed by "ok" or the reason for its refusal
//	repeat  n=N apply the input N times, replacing {i}, and print the results of the last pass
//	show    print the state
//	links   print the links of every node
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		w := scenarioRunner{scenario.NewState()}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "new":
				format := state.Format
				d.MaybeScanArgs(t, "format", &format)
				w.s = scenario.NewStateInFormat(format)
				return ""
			case "config":
				c, err := scenario.ParseConfig(d.Input)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				base := w.s.Revision
				d.MaybeScanArgs(t, "base", &base)
				set := state.ConfigSet{Base: base, Config: c, Operator: "op", Summary: summaryOf(w.s, c)}
				d.MaybeScanArgs(t, "confirm", &set.ConfirmWithin)
				if d.HasArg("running") {
					var g, n string
					d.ScanArgs(t, "running", &g, &n)
					set.Running = map[ids.Group]ids.Node{ids.Group(g): ids.Node(n)}
				}
				return w.apply(t, state.Entry{Cmd: set})
			case "apply":
				var e state.Entry
				d.MaybeScanArgs(t, "at", &e.At)
				d.MaybeScanArgs(t, "id", &e.ID)
				return w.applyLines(t, e, d.Input)
			case "repeat":
				var n int
				d.ScanArgs(t, "n", &n)
				out := ""
				for i := range n {
					out = w.applyLines(t, state.Entry{}, strings.ReplaceAll(d.Input, "{i}", fmt.Sprint(i)))
				}
				return out
			case "show":
				return scenario.FormatState(w.s)
			case "links":
				var b strings.Builder
				for _, n := range w.s.Nodes {
					fmt.Fprintf(&b, "%s %v\n", n.Name, n.Links)
				}
				return b.String()
			}
			d.Fatalf(t, "unknown verb %s", d.Cmd)
			return ""
		})
	})
}

type scenarioRunner struct{ s state.State }

func (w *scenarioRunner) applyLines(t *testing.T, e state.Entry, input string) string {
	t.Helper()
	var b strings.Builder
	for _, line := range strings.Split(strings.TrimSpace(input), "\n") {
		cmd, err := scenario.ParseCommand(w.s, line)
		if err != nil {
			t.Fatal(err)
		}
		e.Cmd = cmd
		b.WriteString(w.apply(t, e))
	}
	return b.String()
}

// apply applies one entry at the next index, checks all invariants, and returns the line to print for it.
func (w *scenarioRunner) apply(t *testing.T, e state.Entry) string {
	t.Helper()
	before, was, cmd := w.s, w.s.Digest(), e.Cmd
	after, r := state.Apply(w.s, w.s.Index+1, e)
	if before.Digest() != was {
		t.Fatalf("%#v modified its input state", cmd)
	}
	for _, v := range append(state.Check(after), state.CheckStep(before, after, cmd)...) {
		t.Errorf("after %#v: %s: %s", cmd, v.Rule, v.Text)
	}
	w.s = after
	if !r.OK() {
		return fmt.Sprintf("%d %s\n", after.Index, r.Refused)
	}
	if tick, ok := cmd.(state.LeaseTick); ok {
		return fmt.Sprintf("%d ok: %d of %d ticks\n", after.Index, len(r.Accepted), len(tick.Ticks))
	}
	return fmt.Sprintf("%d ok\n", after.Index)
}

// TestScenariosCoverEveryRefusal checks that every refusal code of this package appears in a scenario.
func TestScenariosCoverEveryRefusal(t *testing.T) {
	files, err := filepath.Glob("testdata/scenarios/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("found no scenario files:", err)
	}
	var all strings.Builder
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(b)
	}
	// The daemon returns these before it proposes an entry.
	own := []reason.Code{reason.RefusedAlive, reason.RefusedShadow, reason.RefusedInvariant, reason.RefusedSwitchoverLoss}
	for _, e := range reason.All() {
		refusal := strings.HasPrefix(string(e.Code), "REFUSED_") && !slices.Contains(own, e.Code)
		if (refusal || e.Code == reason.ResourceKept || e.Code == reason.NodeNotAdmitted) && !strings.Contains(all.String(), " "+string(e.Code)+" ") {
			t.Errorf("no scenario covers %s", e.Code)
		}
	}
}
