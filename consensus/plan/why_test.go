package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/internal/report/status"
)

// checkWhyAnswers runs picket why for every node and group, both as the leader and as a node without a leader.
// It checks that each answer has a verdict, only catalogued codes and no empty lines. It returns the number of
// subjects.
func checkWhyAnswers(t failer, s state.State, f plan.Facts, p plan.Plan) int {
	t.Helper()
	var subjects []string
	for _, n := range s.Nodes {
		subjects = append(subjects, string(n.Name))
	}
	for _, g := range s.Groups {
		subjects = append(subjects, string(g.Name))
	}
	known := func(what, code string) {
		if code != "" && reason.Explain(reason.Code(code)).Text == code {
			t.Fatalf("%s: code %q is not in the catalogue", what, code)
		}
	}
	for _, v := range []core.View{{State: s, Plan: p, Facts: f, Leader: f.Self, Leading: true}, {State: s}} {
		for _, x := range subjects {
			e, err := status.Explain(v, x, time.Time{}, nil)
			if err != nil {
				t.Fatalf("why %s: %v", x, err)
			}
			if e.Verdict == "" || e.Lines == nil || (e.Kind == "group" && e.Code == "" && !s.Group(ids.Group(x)).Why.IsZero()) {
				t.Fatalf("why %s (leader %t): the explanation is incomplete: %+v", x, v.Leading, e)
			}
			known("why "+x, e.Code)
			for _, l := range e.Lines {
				if l.Name == "" || l.Verdict == "" || l.Text == "" {
					t.Fatalf("why %s has an empty line: %+v", x, l)
				}
				known("why "+x+": "+l.Name, l.Code)
			}
		}
	}
	return len(subjects)
}

// TestWhyInStateScenarios runs checkWhyAnswers after every entry of package state's scenarios, with no node
// silent, with one silent, and with both of the leader's peers silent.
func TestWhyInStateScenarios(t *testing.T) {
	answers := 0
	datadriven.Walk(t, "../state/testdata/scenarios", func(t *testing.T, path string) {
		s := scenario.NewState()
		apply := func(cmd state.Command) {
			s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
			for _, text := range []string{"", "node n1 silent=10s agreed", "node n1 silent=1m agreed\nnode n2 silent=1m agreed\nself n3 settled=0s uptime=0s"} {
				f, err := parseFacts(s, text)
				if err != nil {
					t.Fatal(err)
				}
				answers += checkWhyAnswers(t, s, f, plan.Decide(s, f))
			}
		}
		lines := func(input string) {
			for _, line := range strings.Split(strings.TrimSpace(input), "\n") {
				cmd, err := scenario.ParseCommand(s, line)
				if err != nil {
					t.Fatal(err)
				}
				apply(cmd)
			}
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "new":
				s = newState(t, d)
			case "config":
				c, err := scenario.ParseConfig(d.Input)
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				base := s.Revision
				d.MaybeScanArgs(t, "base", &base)
				apply(state.ConfigSet{Base: base, Config: c, Operator: "op"})
			case "apply":
				lines(d.Input)
			case "repeat":
				lines(strings.ReplaceAll(d.Input, "{i}", "1"))
			}
			return d.Expected // Package state's own test checks the output.
		})
	})
	if answers < 1000 {
		t.Fatalf("only %d answers were checked, so the scenarios were probably not found", answers)
	}
}
