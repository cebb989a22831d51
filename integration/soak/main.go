// Soak repeatedly runs every scenario of the demo on real clusters, monitored by the observers of
// integration/check. It reports how often each scenario passed, the maximum number of simultaneous owners of an
// address, the outage that the client saw, and the actual and expected number of fences.
//
//	go run ./integration/soak -picket bin/picket -count 50
//
// Each cluster runs several rounds, which shows that the scenarios also pass in sequence. It is then replaced
// by a new one, because the observers' records are reread after each scenario and should cover minutes rather
// than hours.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// options holds the command-line flags.
type options struct {
	picket, out string
	count       int
	perCluster  int
	hold        time.Duration
	scenarios   string
	witness     bool
}

func main() {
	netlab.Reexec()
	var o options
	flag.StringVar(&o.picket, "picket", "bin/picket", "picket binary")
	flag.StringVar(&o.out, "out", "out/soak", "directory for the results")
	flag.IntVar(&o.count, "count", 50, "how many times to run each scenario")
	flag.IntVar(&o.perCluster, "per-cluster", 5, "how many rounds to run on one cluster")
	flag.DurationVar(&o.hold, "hold", time.Second, "how long to observe a group whose failover is blocked")
	flag.StringVar(&o.scenarios, "scene", "", "comma-separated list of the scenarios to run")
	flag.BoolVar(&o.witness, "witness", false, "use two nodes and a witness instead of three nodes")
	flag.Parse()
	harness.Main("soak", func(ctx context.Context) (bool, error) { return runSoak(ctx, o) })
}

// selectScenarios returns the scenarios that the -scene flag selects, or all of them if it is empty.
func selectScenarios(o options) ([]cluster.Scenario, error) {
	all := cluster.Scenarios()
	if o.scenarios == "" {
		return all, nil
	}
	var keys []string
	for _, s := range all {
		keys = append(keys, s.Key)
	}
	var list []cluster.Scenario
	for _, k := range strings.Split(o.scenarios, ",") {
		i := slices.Index(keys, strings.TrimSpace(k))
		if i < 0 {
			return nil, fmt.Errorf("unknown scenario %q: use %s", k, strings.Join(keys, ", "))
		}
		list = append(list, all[i])
	}
	return list, nil
}

// runSoak runs all rounds, writes the report, and reports whether the soak test passed. If the run is
// interrupted, the report covers the part that was completed.
func runSoak(ctx context.Context, o options) (bool, error) {
	scenarios, err := selectScenarios(o)
	if err != nil {
		return false, err
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return false, fmt.Errorf("create the results directory: %w", err)
	}
	t := &results{opt: o, began: time.Now()}
	for _, s := range scenarios {
		t.scenarios = append(t.scenarios, &scenarioStats{key: s.Key})
	}
	p := &runner{opt: o, results: t}
	err = p.runRounds(ctx, scenarios)
	p.bed.Close()
	if werr := harness.WriteReport(o.out, "soak", t.markdown()); werr != nil {
		return false, werr
	}
	return t.ok(), err
}

// A runner runs scenarios on the current cluster.
type runner struct {
	opt           options
	results       *results
	bed           *harness.Testbed
	clusterRounds int // rounds completed on the current cluster
	observations  int // observations so far on the current cluster
	labs          int
}

func (p *runner) runRounds(ctx context.Context, scenarios []cluster.Scenario) error {
	for round := 1; round <= p.opt.count; round++ {
		begin := time.Now()
		for _, s := range scenarios {
			if err := p.ensureCluster(ctx); err != nil {
				return err
			}
			o := p.runScenario(ctx, s, round)
			if ctx.Err() != nil {
				return errors.New("interrupted")
			}
			p.results.add(o)
			if len(o.Failures) > 0 {
				p.reportFailureAndStopCluster(ctx, o)
			}
		}
		p.clusterRounds++
		fmt.Printf(
			"round %d of %d: %s, %d scenarios have failed so far\n",
			round,
			p.opt.count,
			time.Since(begin).Round(100*time.Millisecond),
			p.results.failedRuns(),
		)
	}
	return nil
}

// ensureCluster forms a new cluster if there is none, or if the current one has run its share of rounds.
func (p *runner) ensureCluster(ctx context.Context) error {
	if p.bed != nil && p.bed.Cluster != nil && p.clusterRounds < p.opt.perCluster {
		return nil
	}
	p.bed.Close()
	p.labs++
	lab := netlab.Options{Picket: p.opt.picket}
	if p.opt.witness {
		lab.Witness = "node3"
	}
	var err error
	p.bed, err = harness.FormCluster(ctx, filepath.Join(p.opt.out, fmt.Sprintf("lab-%d", p.labs)), cluster.Options{Lab: lab})
	p.clusterRounds, p.observations = 0, 0
	return err
}

// runScenario runs one scenario once, counts the fences, and checks the observers' records.
func (p *runner) runScenario(ctx context.Context, s cluster.Scenario, round int) outcome {
	o := outcome{Scenario: s.Key, Round: round, ExpectedFences: expectedFences[s.Key]}
	fail := func(format string, args ...any) { o.Failures = append(o.Failures, fmt.Sprintf(format, args...)) }
	before, err := p.bed.Fences(ctx)
	if err != nil {
		fail("read the fence history: %v", err)
	}
	st := &cluster.Runner{Cluster: p.bed.Cluster, HoldTime: p.opt.hold, Output: func(kind, text string, since time.Duration) {
		o.log = append(o.log, fmt.Sprintf("%-8s %+8.3f %s", kind, since.Seconds(), text))
	}}
	r, err := st.Run(ctx, s)
	for _, c := range r.Checks {
		o.Checks++
		if !c.OK {
			fail("%s", c.Text)
		}
	}
	if err != nil && len(o.Failures) == 0 {
		fail("%v", err)
	}
	o.OutageMS = harness.Milliseconds(max(0, r.Outage-r.Held)) // 0 if the scenario ended before the outage was measured
	after, err := p.bed.Fences(ctx)
	if err != nil {
		fail("read the fence history: %v", err)
	}
	o.Fences = len(after) - len(before)
	if o.Fences > o.ExpectedFences {
		fail("%d fences, expected %d", o.Fences, o.ExpectedFences)
	}
	rep, err := p.bed.CheckHistory(
		ctx,
		check.Options{Require: []check.Stream{check.StreamARP, check.StreamWriter, check.StreamLock,
			check.StreamPower, check.StreamBMC}},
	)
	if err != nil {
		fail("%v", err)
		return o
	}
	o.Owners, o.Observations = rep.MaxOwners, rep.Observations-p.observations
	p.observations = rep.Observations
	if !rep.OK() {
		var b strings.Builder
		_ = rep.Write(&b) // Writing to a strings.Builder cannot fail.
		o.log = append(o.log, b.String())
		fail("the observers found a problem: %s", rep.Summary())
	}
	if o.Observations <= 0 {
		fail("the observers recorded nothing")
	}
	return o
}

// reportFailureAndStopCluster reports a failed scenario and shuts down its cluster, because later results on that cluster
// would be meaningless. It saves the evidence of the first failure only.
func (p *runner) reportFailureAndStopCluster(ctx context.Context, o outcome) {
	fmt.Printf("round %d, %s FAILED: %s\n", o.Round, o.Scenario, strings.Join(o.Failures, "; "))
	if p.results.evidenceDir != "" {
		p.bed.Close()
		return
	}
	what := fmt.Sprintf("scenario %s of round %d (round %d on its cluster)", o.Scenario, o.Round, p.clusterRounds+1)
	p.results.evidenceDir = p.bed.StopAndSaveEvidence(
		ctx,
		filepath.Join(p.opt.out, fmt.Sprintf("failure-%s-%d", o.Scenario, o.Round)),
		what,
		o.Failures,
		o.log,
	)
	fmt.Printf("its logs are in %s; to repeat it, run: %s\n", p.results.evidenceDir, replayCommand(p.opt, o.Scenario))
}
