package sim

import (
	"flag"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
)

var (
	firstSeed     = flag.Uint64("from", 1, "the seed of the first random world")
	seedCount     = flag.Int("seeds", 0, "how many random worlds each test runs; 0 selects the number of the tier")
	seedScale     = flag.Int("scale", 1, "multiply the tier's number of random worlds by this factor")
	maxFailures   = flag.Int("stop", 5, "stop a test after this many failed worlds")
	faultDuration = flag.Duration("span", 0, "simulated time during which TestSeeds injects faults; 0 selects the default of Run")
	printTrace    = flag.Bool("tell", false, "print the whole trace of every world")
)

// maxExtraSeeds limits the worlds that run beyond a window in search of a required event.
const maxExtraSeeds = 2000

// A window is the range of random worlds that a test runs. It begins at -from.
type window struct {
	// normal and slow are the numbers of worlds in the two tiers.
	normal, slow int
	// recorded lists worlds that once failed. They run before every window, unless -seeds is given.
	recorded []uint64
	// required counts the events without which the test would prove little. Some are so rare that a window may lack them by
	// chance, so a window of at least the slow tier's size is extended until each has occurred.
	required func() map[string]int
}

// run calls play with each seed, in parallel, until it has returned false as often as -stop allows.
func (w window) run(t *testing.T, play func(seed uint64) bool) {
	t.Helper()
	var failures atomic.Int64
	playRange := func(first uint64, n int) {
		inParallel(n, func(i int) {
			if seed := first + uint64(i); failures.Load() < int64(*maxFailures) && !play(seed) {
				failures.Add(1)
				t.Errorf("to repeat this world: go test ./integration/sim -run '%s' -from %d -seeds 1 -tell", exactPattern(t.Name()), seed)
			}
		})
	}
	size := *seedCount
	if size == 0 {
		size = byTier(w.normal, w.slow) * *seedScale
		for _, seed := range w.recorded {
			playRange(seed, 1)
		}
	}
	playRange(*firstSeed, size)
	if w.required == nil || size < w.slow {
		return
	}
	const step = 10
	for extra := 0; !t.Failed(); extra += step {
		events := w.required()
		maps.DeleteFunc(events, func(_ string, count int) bool { return count > 0 })
		if len(events) == 0 {
			t.Logf("ran %d worlds, beginning with seed %d", size+extra, *firstSeed)
			return
		}
		if extra >= maxExtraSeeds {
			t.Fatalf("%d worlds contained no %s", size+extra, strings.Join(slices.Sorted(maps.Keys(events)), ", no "))
		}
		playRange(*firstSeed+uint64(size+extra), step)
	}
}

// inParallel calls f with the numbers below n. A world runs on one goroutine, so each processor takes one at a time.
func inParallel(n int, f func(i int)) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				f(i - 1)
			}
		})
	}
	wg.Wait()
}

// spreadSeed returns the nth of a series of seeds for which SeedOptions changes both the class and the features.
func spreadSeed(n uint64) uint64 { return 9*n - 8 }

// byTier returns the number of cases for the selected tier of tests.
func byTier(normal, slow int) int {
	if tier.Slow {
		return slow
	}
	return normal
}

// exactPattern returns the value of -run that selects only the named test.
func exactPattern(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}

// totals adds up the statistics of worlds that run in parallel.
type totals struct {
	mu sync.Mutex
	Stats
}

func (s *totals) add(more Stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum := reflect.ValueOf(&s.Stats).Elem()
	for i := range sum.NumField() {
		sum.Field(i).SetInt(sum.Field(i).Int() + reflect.ValueOf(more).Field(i).Int())
	}
}

// checkResult fails the test if a run has violations, and returns true if it has none. It prints the last 400 lines of the trace of
// a failed run, and with -tell the whole trace of every run.
func checkResult(t *testing.T, seed uint64, r Result) bool {
	t.Helper()
	if len(r.Violations) == 0 && !*printTrace {
		return true
	}
	trace := r.Trace
	if !*printTrace {
		trace = trace[max(0, len(trace)-400):]
	}
	text := fmt.Sprintf("seed %d:\n%s", seed, strings.Join(trace, "\n"))
	if len(r.Violations) == 0 {
		fmt.Println(text)
		return true
	}
	t.Errorf("%s\nVIOLATION %s", text, strings.Join(r.Violations, "\nVIOLATION "))
	return false
}

// reportViolations is checkResult for a world that the test has run itself.
func (w *World) reportViolations(t *testing.T, seed uint64) bool {
	t.Helper()
	if len(w.violations) > 0 {
		t.Logf("seed %d has the options %+v", seed, w.opt)
	}
	return checkResult(t, seed, Result{Trace: w.trace, Violations: w.violations})
}
