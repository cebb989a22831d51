package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// runForecastCommand returns the output of a scenario's simulate, promise or troubles command.
func runForecastCommand(t *testing.T, d *datadriven.TestData, s state.State, f plan.Facts) string {
	if d.Cmd == "troubles" {
		var b strings.Builder
		for _, x := range plan.Troubles(s, f, plan.Decide(s, f), plan.PredictSurvival(s, f, plan.Assumptions{})) {
			age := ""
			if x.For > 0 {
				age = fmt.Sprintf(" for %v", x.For)
			}
			if x.Problem.Overdue {
				age += ", overdue"
			}
			fmt.Fprintf(&b, "%s [%s]%s\n-> %s\n", x.Text(), x.Code, age, x.Action)
		}
		return b.String()
	}
	if d.Cmd == "promise" {
		var b strings.Builder
		for _, x := range plan.PredictSurvival(s, f, plan.Assumptions{}) {
			fmt.Fprintf(&b, "%s %t", x.Node, x.OK)
			if !x.OK {
				fmt.Fprintf(&b, " %v [%s]", x.Groups, x.Reason)
			}
			if !x.Doubt.IsZero() {
				fmt.Fprintf(&b, " despite [%s]", x.Doubt)
			}
			if x.NeedsDevice {
				b.WriteString(" if its fence device responds")
			}
			if x.Bound != 0 {
				fmt.Fprintf(&b, " after %v", x.Bound)
			}
			b.WriteString("\n")
		}
		return b.String()
	}
	var survivals []string
	proof := string(plan.ProofChecked)
	d.MaybeScanArgs(t, "lose", &survivals)
	d.MaybeScanArgs(t, "proof", &proof)
	a := plan.Assumptions{Proof: plan.ProofAssumption(proof)}
	for _, n := range survivals {
		a.Lost = append(a.Lost, ids.Node(n))
	}
	was := s.Digest()
	r := plan.Simulate(s, f, a)
	if s.Digest() != was || !r.Settled {
		t.Fatalf("the state was changed, or the forecast did not settle: %+v", r)
	}
	return renderForecast(r)
}

func renderForecast(r plan.Forecast) string {
	var b strings.Builder
	fmt.Fprintf(&b, "voters %d of %d, %d left, %d needed: quorum %t\n", r.Reachable, r.Voters, r.Left, r.Needed, r.Quorum)
	for i, x := range r.Steps {
		fmt.Fprintf(&b, "%d %s: %s", i+1, x.Kind, x.Text)
		if !x.Reason.IsZero() {
			fmt.Fprintf(&b, " [%s]", x.Reason.Code)
		}
		b.WriteString("\n")
	}
	for _, g := range r.Groups {
		fmt.Fprintf(&b, "at the end: %s %s %s\n", g.Name, g.State, r.Owners[g.Name])
	}
	if len(r.Down) > 0 {
		fmt.Fprintf(&b, "down: %v\n", r.Down)
	}
	return b.String()
}

// TestForecastProperties checks, for random states and facts, that a forecast settles, is deterministic, does
// not modify its inputs, uses only catalogued reasons, and never moves a group off a failed node without proof.
func TestForecastProperties(t *testing.T) {
	kinds := map[string]int{}
	check := func(t *rapid.T) {
		s := randomState(t)
		var text strings.Builder
		for range rapid.IntRange(0, 8).Draw(t, "facts") {
			text.WriteString(fillTemplate(t, rapid.SampledFrom(factTemplates).Draw(t, "fact")) + "\n")
		}
		f, err := parseFacts(s, text.String())
		if err != nil {
			t.Fatal(err)
		}
		a := plan.Assumptions{Proof: rapid.SampledFrom([]plan.ProofAssumption{plan.ProofChecked, plan.ProofGiven, plan.ProofNone}).Draw(t, "proof")}
		for _, n := range s.Nodes {
			if rapid.IntRange(0, 3).Draw(t, "lost") == 0 {
				a.Lost = append(a.Lost, n.Name)
			}
		}
		was, before := s.Digest(), plan.Render(plan.Decide(s, f))
		r := plan.Simulate(s, f, a)
		if s.Digest() != was || plan.Render(plan.Decide(s, f)) != before {
			t.Fatal("Simulate modified the state or the facts")
		}
		if diff := cmp.Diff(renderForecast(r), renderForecast(plan.Simulate(s, f, a))); diff != "" {
			t.Fatal("Simulate is not deterministic:", diff)
		}
		if !r.Settled {
			t.Fatalf("the forecast does not settle:\n%s", renderForecast(r))
		}
		proven := map[ids.Node]bool{}
		for _, x := range r.Steps {
			kinds[x.Kind]++
			if x.Text == "" || strings.Contains(x.Text+x.Reason.Text(), "{") || !x.Reason.IsZero() && reason.Explain(x.Reason.Code).Text == "" {
				t.Fatalf("%+v", x)
			}
			proven[x.Node] = proven[x.Node] || x.Kind == plan.StepProof
			if x.Kind == plan.StepPower && a.Proof == plan.ProofNone && x.Reason.IsZero() && slices.Contains(a.Lost, x.Node) {
				t.Fatalf("an unreachable fence device succeeded: %s", x.Text)
			}
		}
		for g, n := range r.Owners {
			old := s.Group(g)
			if slices.Contains(a.Lost, n) {
				t.Fatalf("failed node %s runs %s", n, g)
			}
			if old.Epoch != 0 && old.Owner.Node != n && slices.Contains(a.Lost, old.Owner.Node) && !proven[old.Owner.Node] {
				t.Fatalf("%s moves from failed node %s to %s without confirmed fencing:\n%s", g, old.Owner.Node, n, renderForecast(r))
			}
		}
		if !r.Quorum && len(r.Owners) != 0 {
			t.Fatal("groups have owners without a quorum")
		}
	}
	checkUntilCovered(t, check, kinds, plan.StepLost, plan.StepElect, plan.StepQuorum, plan.StepCondemn, plan.StepPower,
		plan.StepProof, plan.StepPowerOn, plan.StepRevoke, plan.StepStop, plan.StepGrant, plan.StepStart, plan.StepHeld)
}

// healthyCluster returns the state and facts of a three-node cluster in which the given number of groups are
// running and all fence devices have passed their checks.
func healthyCluster(tb testing.TB, groups int) (state.State, plan.Facts) {
	return healthyClusterInFormat(tb, state.Format, groups)
}

// healthyClusterInFormat is like healthyCluster, for nodes whose newest log format is the given one.
func healthyClusterInFormat(tb testing.TB, format, groups int) (state.State, plan.Facts) {
	s := scenario.NewStateInFormat(format)
	apply := func(cmd state.Command) {
		var r state.Result
		if s, r = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
			tb.Fatalf("%#v: %s", cmd, r.Refused)
		}
	}
	line := func(l string) {
		cmd, err := scenario.ParseCommand(s, l)
		if err != nil {
			tb.Fatal(err)
		}
		apply(cmd)
	}
	for _, l := range strings.Split("admit n1 member eth0=10.0.0.1|mint a|mint b|admit n2 member eth0=10.0.0.2 tok=a|admit n3 member eth0=10.0.0.3 tok=b", "|") {
		line(l)
	}
	for n := 1; n <= 3; n++ {
		line(fmt.Sprintf("up n%d boot=a uuid=%d supports=%d", n, n, format))
	}
	var text, devices strings.Builder
	text.WriteString("node n1 ipmi-1\nnode n2 ipmi-1\nnode n3 ipmi-1\n")
	for i := range groups {
		fmt.Fprintf(&text, "group g%04d n%d,n%d,n%d disk%d\n", i, i%3+1, (i+1)%3+1, (i+2)%3+1, i)
	}
	c, err := scenario.ParseConfig(text.String())
	if err != nil {
		tb.Fatal(err)
	}
	apply(state.ConfigSet{Config: c})
	for i := range groups {
		line(fmt.Sprintf("grant g%04d n%d", i, i%3+1))
		line(fmt.Sprintf("started g%04d", i))
	}
	for e := 1; e <= 3; e++ {
		for n := 1; n <= 3; n++ {
			if e != n {
				fmt.Fprintf(&devices, "device n%d n%d ipmi-1\n", e, n)
			}
		}
	}
	f, err := parseFacts(s, devices.String())
	if err != nil {
		tb.Fatal(err)
	}
	return s, f
}

// BenchmarkPredictSurvival measures an uncached survival prediction for three nodes and 200 groups.
func BenchmarkPredictSurvival(b *testing.B) {
	s, f := healthyCluster(b, 200)
	for _, x := range plan.PredictSurvival(s, f, plan.Assumptions{}) {
		if !x.OK {
			b.Fatalf("%+v", x)
		}
	}
	for b.Loop() {
		plan.PredictSurvival(s, f, plan.Assumptions{})
	}
}
