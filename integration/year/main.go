// Year is a randomized failure test. In about an hour, it subjects a real cluster to a simulated year of
// everyday faults and administrative actions, and verifies the outcome with checkers that are independent of
// picket.
//
//	go run ./integration/year -seed 7           run the year generated from seed 7
//	go run ./integration/year -seed 7 -print    print it without running it
//	go run ./integration/year FILE.scenario        run a scenario file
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
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

// options holds the command-line flags.
type options struct {
	picket, out, timing, pair     string
	seed                          uint64
	years, weeks                  int
	print, kinds, shrink, verbose bool
	postgres, expiry              bool
}

func main() {
	netlab.Reexec()
	runLabProgram()
	var o options
	flag.StringVar(&o.picket, "picket", "", "picket binary (default: built from this tree, with a clock that can be set)")
	flag.StringVar(&o.out, "out", "out/year", "directory for the results")
	flag.StringVar(&o.timing, "timing", "default", "timing setting of the cluster configuration")
	flag.StringVar(&o.pair, "pair", "", "use two nodes with this kind of witness: bmc or machine")
	flag.Uint64Var(&o.seed, "seed", 1, "seed of the first year")
	flag.IntVar(&o.years, "years", 1, "number of years to run in parallel, with consecutive seeds")
	flag.IntVar(&o.weeks, "weeks", weeksPerYear, "number of weeks in each year")
	flag.BoolVar(&o.expiry, "expiry", false, "let the group web fail over by address expiry instead of fencing")
	flag.BoolVar(&o.postgres, "postgres", true, "add a replicated PostgreSQL group to generated years (requires root)")
	flag.BoolVar(&o.print, "print", false, "print the generated scenarios without running them")
	flag.BoolVar(&o.kinds, "kinds", false, "list the kinds of faults")
	flag.BoolVar(&o.shrink, "shrink", true, "reduce each failing week to a minimal scenario")
	flag.BoolVar(&o.verbose, "v", false, "print the timeline of every week")
	flag.Parse()
	harness.Main("year", func(ctx context.Context) (bool, error) { return run(ctx, o, flag.Args()) })
}

// selectScenarios returns the scenarios to run and their names. It reads them from files, or generates them if
// there are no files.
func selectScenarios(o options, files []string) (names []string, scenarios []scenario, err error) {
	if o.pair != "" && !slices.Contains(witnessKinds, o.pair) {
		return nil, nil, fmt.Errorf("-pair %s: use %s", o.pair, strings.Join(witnessKinds, " or "))
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, nil, err
		}
		s, err := parseScenario(file, string(text))
		if err != nil {
			return nil, nil, err
		}
		name := fmt.Sprintf("%s-%d", strings.TrimSuffix(filepath.Base(file), ".scenario"), len(names)+1)
		names, scenarios = append(names, name), append(scenarios, s)
	}
	for seed := o.seed; len(files) == 0 && seed < o.seed+uint64(o.years); seed++ {
		name, s := fmt.Sprintf("year-%d", seed), generateYear(seed, o.weeks)
		if o.pair != "" {
			name, s = fmt.Sprintf("%s-%d", o.pair, seed), generateTwoNodeYear(o.pair, seed, o.weeks)
		}
		if o.postgres {
			s = s.withDatabase(seed)
		}
		if s.expiry = o.expiry; s.expiry && s.release != "" {
			return nil, nil, fmt.Errorf("the year of seed %d begins with an earlier release, so -expiry needs another seed", seed)
		}
		names, scenarios = append(names, name), append(scenarios, s)
	}
	return names, scenarios, nil
}

func run(ctx context.Context, o options, files []string) (bool, error) {
	names, scenarios, err := selectScenarios(o, files)
	switch {
	case err != nil:
		return false, err
	case o.kinds:
		listKinds()
		return true, nil
	case o.print:
		for i, s := range scenarios {
			fmt.Printf("# %s\n%s", names[i], s)
		}
		return true, nil
	}
	if o.out, err = filepath.Abs(o.out); err != nil {
		return false, err
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return false, err
	}
	env, cleanup, err := newTestEnv(ctx, o.out, o.picket, o.timing, scenarios)
	if err != nil {
		return false, err
	}
	defer cleanup()
	began, stats, errs := time.Now(), &runStats{}, make([]error, len(scenarios))
	var wg sync.WaitGroup
	for i, s := range scenarios {
		wg.Go(func() { errs[i] = runAndShrink(ctx, o, env, names[i], s, stats) })
	}
	wg.Wait()
	text := stats.String() + "\n" + harness.Provenance("go run ./integration/year "+strings.Join(os.Args[1:], " "), began) + "\n"
	return len(stats.violations) == 0, errors.Join(append(errs, harness.WriteReport(o.out, "year", text))...)
}

func listKinds() {
	weight := familyWeights()
	for _, f := range families {
		var names []string
		for _, k := range f.kinds {
			names = append(names, k.name)
		}
		fmt.Printf("%s (%d reports): %s\n", f.name, weight[f.name], strings.Join(names, ", "))
	}
	for _, k := range pairKinds {
		fmt.Printf("of two machines: %s\n", k.name)
	}
	for _, k := range databaseKinds {
		fmt.Printf("of PostgreSQL: %s\n", k.name)
	}
}

// runAndShrink runs a scenario, saves each week that fails, and afterwards shrinks each of those weeks to a
// minimal scenario.
func runAndShrink(ctx context.Context, o options, env *testEnv, name string, s scenario, stats *runStats) error {
	lab := filepath.Join(o.out, "lab-"+name)
	weekDir := func(v weekResult) string { return filepath.Join(o.out, fmt.Sprintf("%s-week-%d", name, v.week+1)) }
	var failed []weekResult
	var errs []error
	err := env.runScenario(ctx, lab, s, func(v weekResult) {
		outcome := "well; the longest wait was " + v.facts.longestWait().String()
		if v.facts.db != nil {
			outcome += ", and for the database " + v.facts.longestDatabaseWait().String()
		}
		if len(v.violations) > 0 {
			errs, outcome = append(errs, v.save(weekDir(v))), fmt.Sprintf("%s (%s)", v.violations[0], weekDir(v))
			if why := env.host.DescribeStalls(v.facts.start); why != "" {
				outcome += "; " + why
			}
			failed = append(failed, v)
		}
		if o.verbose {
			fmt.Print(v.facts.timeline(v.violations))
		}
		stats.add(v.facts, v.violations)
		fmt.Printf("%s week %d, %.0f s: %s\n", name, v.week+1, v.facts.end.Seconds(), outcome)
	})
	for _, v := range slices.DeleteFunc(failed, func(weekResult) bool { return !o.shrink || err != nil }) {
		minimal, reproduced := shrink(v.history, v.weekOnly, maxShrinkRuns, func(s scenario) bool { return env.violatesRule(ctx, lab, s, v.violations[0].rule) })
		if !reproduced {
			fmt.Printf("%s week %d did not fail again\n", name, v.week+1)
			continue
		}
		file := filepath.Join(weekDir(v), "shortest.scenario")
		fmt.Printf("%s week %d is shrunk to %s:\n%s", name, v.week+1, file, minimal)
		errs = append(errs, os.WriteFile(file, []byte(v.formatScenario(minimal)), 0o644))
	}
	if err != nil && ctx.Err() == nil {
		errs = append(errs, fmt.Errorf("%s: %w", name, err))
	}
	return errors.Join(errs...)
}

// shrink reduces the failing scenario s to a short one that still fails. It calls fails to run a candidate, at
// most tries times.
//
// It first tries lastWeek alone, because every week ends with a healthy cluster, and includes the earlier weeks
// only if that does not fail. It then removes ever smaller ranges of events (Zeller and Hildebrandt's ddmin),
// and finally the initial placement and idle time. The second result is false if the failure could not be
// reproduced.
func shrink(s scenario, lastWeek scenario, tries int, fails func(scenario) bool) (scenario, bool) {
	try := func(s scenario) bool {
		tries--
		return tries >= 0 && s.countEvents() > 0 && fails(s)
	}
	failsAlone := try(lastWeek)
	switch {
	case failsAlone || try(lastWeek): // A race may need a second run.
		s = lastWeek
	case len(s.weeks) == 1 || !try(s):
		return lastWeek, false
	}
	for size := (s.countEvents() + 1) / 2; size > 0 && tries > 0; {
		before := s.countEvents()
		for from := 0; from < s.countEvents(); {
			if smaller := s.withoutEvents(from, from+size); try(smaller) {
				s = smaller
			} else {
				from += size
			}
		}
		if size > 1 || s.countEvents() == before {
			size /= 2
		}
	}
	unplaced := s
	unplaced.placement = nil
	if len(s.placement) > 0 && try(unplaced) {
		s = unplaced
	}
	if trimmed := s.withoutIdleStart(); trimmed.String() != s.String() && try(trimmed) {
		s = trimmed
	}
	return s, true
}

// withoutEvents returns s without the events whose indexes, counted across all weeks, are in [from, to). It
// drops weeks that become empty.
func (s scenario) withoutEvents(from, to int) scenario {
	var weeks []week
	i := 0
	for _, w := range s.weeks {
		w = slices.DeleteFunc(slices.Clone(w), func(event) bool { i++; return i > from && i <= to })
		if len(w) > 0 {
			weeks = append(weeks, w)
		}
	}
	s.weeks = weeks
	return s
}

// withoutIdleStart returns s with each week shifted so that its first event occurs after at most one second.
func (s scenario) withoutIdleStart() scenario {
	s.weeks = slices.Clone(s.weeks)
	for i, w := range s.weeks {
		idle := max(w[0].at-time.Second, 0)
		s.weeks[i] = slices.Clone(w)
		for j := range w {
			s.weeks[i][j].at -= idle
		}
	}
	return s
}
