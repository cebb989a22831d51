package main

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// checkConsoleText checks that text is printable ASCII, fits in 80 columns and has no trailing spaces.
func checkConsoleText(t *testing.T, text string) {
	t.Helper()
	for _, l := range strings.Split(text, "\n") {
		if len(l) > demoWidth || strings.TrimRight(l, " ") != l {
			t.Errorf("%d columns: %q", len(l), l)
		}
		for _, r := range l {
			if r < 32 || r > 126 {
				t.Errorf("not plain ASCII: %q", l)
				break
			}
		}
	}
}

// TestDemoText checks that the demo's output fits a console, hides the join token, and makes failures obvious.
func TestDemoText(t *testing.T) {
	var b strings.Builder
	s := &demoPrinter{w: &b}
	s.printIntro()
	s.printCommand("node1", []string{"picket", "join", "--token", "picket1.secret.secret", "--name", "node2"}, netlab.Output{})
	var results []cluster.Result
	for i, sc := range cluster.Scenarios() {
		s.printScenarioHeading(i+1, sc)
		for _, k := range []string{cluster.OutputCommand, cluster.OutputResponse, cluster.OutputEvent, cluster.OutputNote, cluster.OutputClient, cluster.OutputPassed} {
			s.printStep(k, "a line of "+k+" that is long enough to be wrapped, since nobody knows how long a reason may be \u00fc", 12345*time.Millisecond)
		}
		r := cluster.Result{Key: sc.Key, Action: "HELD until confirmed", Fenced: "yes: power-off", Outage: 12345 * time.Millisecond, Checks: []cluster.Check{{OK: true}}}
		if sc.Key == "cord" {
			r.Held = 11 * time.Second
		}
		s.printVerdict(r)
		results = append(results, r)
	}
	s.printTables(results)
	s.printObserverReport(check.Report{MaxOwners: 1, Observations: 4211}, time.Minute)
	s.printConclusion(true)
	checkConsoleText(t, b.String())
	for _, want := range []string{"owners at any time: at most 1 (4211 observations)", "NOT measured in this run", "1741 dual", "held, then 1345 ms", "TOKEN", "make packages"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in the text", want)
		}
	}
	if strings.Contains(b.String(), "secret") {
		t.Error("the token is shown")
	}
	b.Reset()
	s.printStep(cluster.OutputFailed, "the group moved", 0)
	s.printVerdict(cluster.Result{})
	s.printConclusion(false)
	if strings.Count(b.String(), "FAILED") < 3 {
		t.Errorf("the output does not mark the unmet expectations as FAILED: %s", b.String())
	}
}
