package plan_test

import (
	"math/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestScenarios runs the golden scenarios in testdata/scenarios. Each begins with an empty cluster in the newest
// log format. The commands are:
//
//	new [format=N]                          begin again with an empty cluster, by default in the newest format
//	config [running=(GROUP,NODE)]           apply the input as a ConfigSet (scenario.ParseConfig)
//	apply                                   apply one command per input line (scenario.ParseCommand)
//	decide                                  print the plan for the facts in the input (parseFacts)
//	do                                      like decide, but also apply the plan's operations
//	simulate [lose=N,N] [proof=given|none]  print the forecast for the facts in the input
//	promise                                 print the result of PredictSurvival
//	stop [allow=G,G] [unconfirmed=N] [canceled]
//	                                        print the result of StopObstacle for every node
//	drain node=N [keep] [allow=G,G] [waiting] [unconfirmed=N]
//	                                        print the result of DecideDrain, and apply its entry
//	troubles                                print the result of Troubles
//
// A decision that a daemon has saved in the decisions directory of its state directory can be added as a
// scenario without changes.
//
// The plans of decide and do must also pass checkPlan, checkWhyAnswers and checkPresentation.
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		if strings.HasSuffix(path, ".json") {
			checkReplay(t, path)
			return
		}
		s := scenario.NewState()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "new":
				s = newState(t, d)
				return ""
			case "config":
				c, err := scenario.ParseConfig(d.Input)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				set := state.ConfigSet{Base: s.Revision, Config: c}
				d.MaybeScanArgs(t, "confirm", &set.ConfirmWithin)
				if d.HasArg("running") {
					var g, n string
					d.ScanArgs(t, "running", &g, &n)
					set.Running = map[ids.Group]ids.Node{ids.Group(g): ids.Node(n)}
				}
				s = mustApply(t, s, set)
				return ""
			case "apply":
				for _, line := range strings.Split(strings.TrimSpace(d.Input), "\n") {
					cmd, err := scenario.ParseCommand(s, line)
					if err != nil {
						d.Fatalf(t, "%v", err)
					}
					var r state.Result
					if s, r = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
						return line + ": " + r.Refused.String() + "\n" // Show the refusal in the scenario's output.
					}
				}
				return ""
			case "decide", "do":
				f, err := parseFacts(s, d.Input)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				p := plan.Decide(s, f)
				checkWhyAnswers(t, s, f, p)
				checkPresentation(t, d.Pos, s, f)
				next := checkPlan(t, s, f, p)
				if d.Cmd == "do" {
					s = next
				}
				if p.Yield { // Render omits this field.
					return "yield leadership\n" + plan.Render(p)
				}
				return plan.Render(p)
			case "stop", "drain":
				f, err := parseFacts(s, d.Input)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				return runDrainCommand(t, d, &s, f)
			case "simulate", "promise", "troubles":
				f, err := parseFacts(s, d.Input)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				checkPartialPlans(t, s, f, plan.Decide(s, f))
				checkPresentation(t, d.Pos, s, f)
				return runForecastCommand(t, d, s, f)
			}
			d.Fatalf(t, "unknown verb %s", d.Cmd)
			return ""
		})
	})
}

// newState returns the empty cluster that the command "new" asks for.
func newState(t *testing.T, d *datadriven.TestData) state.State {
	format := state.Format
	d.MaybeScanArgs(t, "format", &format)
	return scenario.NewStateInFormat(format)
}

type failer interface {
	Helper()
	Fatalf(string, ...any)
}

func mustApply(t failer, s state.State, cmd state.Command) state.State {
	t.Helper()
	s, r := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
	if !r.OK() {
		t.Fatalf("%#v was refused: %s", cmd, r.Refused)
	}
	return s
}

// checkPlan checks the properties that every plan must have, and returns the state after its operations. The
// plan must not depend on the order of the facts. Its operations must have unique keys, be accepted both alone
// and in sequence, preserve the state's invariants, and not be requested again afterward.
func checkPlan(t failer, s state.State, f plan.Facts, p plan.Plan) state.State {
	t.Helper()
	checkPartialPlans(t, s, f, p)
	rng := rand.New(rand.NewSource(1))
	g := f
	g.Nodes, g.Fences, g.Devices, g.Orders = slices.Clone(f.Nodes), slices.Clone(f.Fences), slices.Clone(f.Devices), slices.Clone(f.Orders)
	rng.Shuffle(len(g.Nodes), func(i, j int) { g.Nodes[i], g.Nodes[j] = g.Nodes[j], g.Nodes[i] })
	rng.Shuffle(len(g.Fences), func(i, j int) { g.Fences[i], g.Fences[j] = g.Fences[j], g.Fences[i] })
	rng.Shuffle(len(g.Devices), func(i, j int) { g.Devices[i], g.Devices[j] = g.Devices[j], g.Devices[i] })
	g.Reach, g.Ahead = slices.Clone(f.Reach), slices.Clone(f.Ahead)
	rng.Shuffle(len(g.Reach), func(i, j int) { g.Reach[i], g.Reach[j] = g.Reach[j], g.Reach[i] })
	rng.Shuffle(len(g.Ahead), func(i, j int) { g.Ahead[i], g.Ahead[j] = g.Ahead[j], g.Ahead[i] })
	g.ClientChecks = slices.Clone(f.ClientChecks)
	slices.Reverse(g.ClientChecks)
	g.Endings = slices.Clone(f.Endings)
	rng.Shuffle(len(g.Endings), func(i, j int) { g.Endings[i], g.Endings[j] = g.Endings[j], g.Endings[i] })
	g.Lapses = slices.Clone(f.Lapses)
	rng.Shuffle(len(g.Lapses), func(i, j int) { g.Lapses[i], g.Lapses[j] = g.Lapses[j], g.Lapses[i] })
	rng.Shuffle(len(g.Orders), func(i, j int) { g.Orders[i], g.Orders[j] = g.Orders[j], g.Orders[i] })
	if a, b := plan.Render(p), plan.Render(plan.Decide(s, g)); a != b {
		t.Fatalf("the plan depends on the order of the facts:\n%s\nor\n%s", a, b)
	}
	next, keys := s, map[string]bool{}
	for _, op := range p.Ops {
		if keys[op.Key] {
			t.Fatalf("two ops have the key %s", op.Key)
		}
		keys[op.Key] = true
		mustApply(t, s, op.Cmd)
		before := next
		next = mustApply(t, next, op.Cmd)
		for _, v := range append(state.Check(next), state.CheckStep(before, next, op.Cmd)...) {
			t.Fatalf("after %s: %s: %s", op.Key, v.Rule, v.Text)
		}
	}
	for _, op := range plan.Decide(next, f).Ops {
		if keys[op.Key] {
			t.Fatalf("%s is planned again after it was applied:\n%s", op.Key, scenario.FormatState(next))
		}
	}
	return next
}

// TestScenariosCoverEveryCode checks that each reason code that this package uses appears in a scenario.
func TestScenariosCoverEveryCode(t *testing.T) {
	scenarios, err := filepath.Glob("testdata/scenarios/*.txt")
	if err != nil || len(scenarios) == 0 {
		t.Fatal("no scenarios found:", err)
	}
	src, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	scenarioText, source := readFiles(t, scenarios), ""
	for _, f := range src {
		if !strings.HasSuffix(f, "_test.go") {
			source += readFiles(t, []string{f})
		}
	}
	for name, code := range parseReasonCodes(t) {
		if strings.Contains(source, "reason."+name) && !strings.Contains(scenarioText, "["+string(code)) {
			t.Errorf("no scenario covers %s", code)
		}
	}
}

func readFiles(t *testing.T, files []string) string {
	t.Helper()
	out := ""
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		out += string(b)
	}
	return out
}

// parseReasonCodes reads the source of package reason and returns its codes by constant name.
func parseReasonCodes(t *testing.T) map[string]reason.Code {
	t.Helper()
	out := map[string]reason.Code{}
	for _, line := range strings.Split(readFiles(t, []string{"../reason/codes.go"}), "\n") {
		w := strings.Fields(line)
		if len(w) == 4 && w[1] == "Code" && w[2] == "=" {
			out[w[0]] = reason.Code(strings.Trim(w[3], "\""))
		}
	}
	return out
}
