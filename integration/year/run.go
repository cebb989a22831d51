package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/history"
	"github.com/picket-ha/picket/integration/stall"
)

// maxShrinkRuns limits how many scenarios are run to shrink one failure.
const maxShrinkRuns = 30

// newTestEnv builds the picket binaries that the scenarios need below dir. Unless picket names a binary, the
// current version is built with a clock that events can shift.
func newTestEnv(ctx context.Context, dir, picket, timing string, scenarios []scenario) (env *testEnv, cleanup func(), err error) {
	env = &testEnv{binaries: map[string]string{"": picket}, timing: timing}
	if picket == "" {
		env.binaries[""] = filepath.Join(dir, "picket")
		build := exec.CommandContext(ctx, "go", "build", "-tags", "shiftclock", "-o", env.binaries[""], "github.com/picket-ha/picket/cmd/picket")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			return nil, nil, fmt.Errorf("build picket: %w\n%s", err, out)
		}
	}
	for _, s := range scenarios {
		if _, built := env.binaries[s.release]; !built {
			if env.binaries[s.release], err = history.Build(ctx, s.release, dir); err != nil {
				return nil, nil, err
			}
		}
	}
	if env.host, err = stall.StartWatcher(dir, check.Now); err != nil {
		return nil, nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	go harness.KeepDaemonsRealtime(ctx)
	return env, func() { stop(); env.host.Close() }, nil
}

// A weekResult is the outcome of one week.
type weekResult struct {
	week       int // zero-based
	facts      *weekFacts
	violations []violation
	// history is the scenario that this cluster has run so far. weekOnly reproduces the week without the
	// preceding ones.
	history, weekOnly scenario
	// cluster is valid only until the callback that received the result returns.
	cluster *labCluster
}

// runScenario runs a scenario in dir and calls onWeek after each week. If a week leaves the cluster unhealthy,
// it continues with a new cluster.
func (env *testEnv) runScenario(ctx context.Context, dir string, s scenario, onWeek func(weekResult)) error {
	var lc *labCluster
	var soFar scenario
	for i, events := range s.weeks {
		if lc == nil {
			var err error
			if lc, err = newLabCluster(ctx, env, dir, s); err != nil {
				return err
			}
			soFar = scenario{witnessNode: s.witnessNode, witnessKind: s.witnessKind, release: s.release, postgres: s.postgres, expiry: s.expiry, placement: s.placement}
		}
		if err := lc.addDatabase(ctx); err != nil { // The previous week may have finalized an upgrade.
			return errors.Join(err, lc.close())
		}
		f, err := lc.runWeek(ctx, events)
		if err != nil {
			return errors.Join(err, lc.close())
		}
		env.host.EachStall(func(from, to int64) {
			if s := (span{f.sinceStart(from), f.sinceStart(to)}); s.to-s.from >= minHostStall && s.to > -hostStallEffect {
				f.hostStalls = append(f.hostStalls, s)
			}
		})
		soFar.weeks = append(soFar.weeks, events)
		weekOnly := scenario{witnessNode: s.witnessNode, witnessKind: s.witnessKind, postgres: f.db != nil, expiry: s.expiry, placement: f.placement, weeks: []week{events}}
		if f.ranOldRelease {
			weekOnly.release = s.release
		}
		onWeek(weekResult{i, f, f.findViolations(), soFar, weekOnly, lc})
		if f.finalProblem != "" {
			if s.placement = nil; i+1 >= mixedVersionWeeks {
				s.release = ""
			}
			if err, lc = lc.close(), nil; err != nil {
				return err
			}
		}
	}
	if lc == nil {
		return nil
	}
	return lc.close()
}

// violatesRule runs a scenario and reports whether it violates a rule.
func (env *testEnv) violatesRule(ctx context.Context, dir string, s scenario, rule string) bool {
	broken := false
	_ = env.runScenario(ctx, dir, s, func(v weekResult) { // A scenario that cannot be run does not count as a violation.
		broken = broken || slices.ContainsFunc(v.violations, func(x violation) bool { return x.rule == rule })
	})
	return broken
}

// formatScenario returns s as a scenario file that starts with the week's violations as comments.
func (v weekResult) formatScenario(s scenario) string {
	var b strings.Builder
	for _, x := range v.violations {
		fmt.Fprintf(&b, "# %s\n", x)
	}
	return b.String() + s.String()
}

// save writes the scenario and the timeline of a failed week to dir, along with the last 2000 lines of each
// daemon and PostgreSQL log.
func (v weekResult) save(dir string) error {
	errs := []error{os.MkdirAll(dir, 0o755)}
	files := map[string]string{"week.scenario": v.formatScenario(v.weekOnly), "timeline.txt": v.facts.timeline(v.violations)}
	logs := map[string]string{}
	for _, n := range v.cluster.Nodes {
		logs[n+".log"] = filepath.Join(v.cluster.Dir, "nodes", n, "daemon.log")
		if v.cluster.db != nil && slices.Contains(v.cluster.members, n) {
			logs[n+"-postgresql.log"] = pgtest.LogFile(v.cluster.Lab, v.cluster.pgVersion, n)
		}
	}
	for name, path := range logs {
		log, err := os.ReadFile(path)
		lines := slices.DeleteFunc(strings.Split(string(log), "\n"), func(l string) bool { return l == "" })
		errs, files[name] = append(errs, err), strings.Join(lines[max(len(lines)-2000, 0):], "\n")+"\n"
	}
	for name, text := range files {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return errors.Join(errs...)
}
