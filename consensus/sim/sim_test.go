package sim

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	seedCount     = flag.Int("seeds", byTier(24, 1000), "how many seeds TestSeeds runs; PICKET_SIM_SEEDS overrides the default")
	firstSeed     = flag.Uint64("from", 1, "the first seed of TestSeeds")
	maxFailures   = flag.Int("stop", 5, "stop after this many failed seeds")
	faultDuration = flag.Duration("span", 0, "simulated time during which TestSeeds injects faults; 0 selects the default of Run")
	printTrace    = flag.Bool("tell", false, "print the whole trace of every seed")
)

// TestSeeds checks the invariants in a range of random worlds, and prints their combined statistics. The worlds
// are independent and each uses one goroutine, so they run in parallel. A large range also fails if it never
// exercised one of the important situations.
func TestSeeds(t *testing.T) {
	n := *seedCount
	if v, err := strconv.Atoi(os.Getenv("PICKET_SIM_SEEDS")); err == nil && v > 0 {
		n = v
	}
	begun := time.Now()
	var mu sync.Mutex
	var sum Stats
	var wg sync.WaitGroup
	next := *firstSeed
	bad := 0
	take := func() (uint64, bool) {
		mu.Lock()
		defer mu.Unlock()
		next++
		return next - 1, next <= *firstSeed+uint64(n) && bad < *maxFailures
	}
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed, ok := take(); ok; seed, ok = take() {
				o := SeedOptions(seed)
				o.Duration = *faultDuration
				r := Run(seed, o)
				mu.Lock()
				sum = addStats(sum, r.Stats)
				if len(r.Violations) > 0 {
					bad++
				}
				if len(r.Violations) > 0 || *printTrace {
					reportSeed(t, seed, r)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	fmt.Printf("sim: seeds %d to %d in %v: %d failed; %+v\n", *firstSeed, next-1, time.Since(begun).Round(time.Second/10),
		bad, sum)
	if n >= 100 && bad == 0 &&
		(sum.Fences == 0 || sum.PowerOffs == 0 || sum.Snapshots == 0 || sum.Unknown == 0 || sum.Elections < n ||
			sum.Lapsed == 0 || sum.ByExpiry == 0 || n >= 200 && sum.ShutOut == 0 || sum.Struck == 0 || sum.ByWatchdog == 0 || sum.Relaxed == 0 || sum.Relayed == 0 ||
			sum.DiskFaults == 0 || sum.LogFaults == 0 || sum.WaysFaults == 0 || sum.Reconfigured == 0 || sum.Expired == 0 ||
			sum.Woken == 0 || sum.Unseen == 0 || sum.Remounted == 0 || sum.Severed == 0 || sum.Hangs == 0 || sum.Unread == 0) {
		t.Errorf("the simulations missed at least one required kind of event: %+v", sum)
	}
}

// regressionSeeds lists the seeds that have revealed bugs.
var regressionSeeds = []uint64{
	366,   // A fenced machine was back before the log had its off reading, and was mistaken for another machine.
	128,   // A lease that was lost with two groups was never granted again, because the run of renewals did not end.
	2784,  // A resource that was added to a running group was not restarted with the group.
	10549, // The leader shut down between powering a node off and on, which cost the cluster its quorum.
}

// TestRegressionSeeds checks the seeds in regressionSeeds.
func TestRegressionSeeds(t *testing.T) {
	for _, seed := range regressionSeeds {
		if r := Run(seed, SeedOptions(seed)); len(r.Violations) > 0 {
			reportSeed(t, seed, r)
		}
	}
}

// reportSeed prints the trace of a run followed by its violations, and fails the test if there are any. Without
// -tell, it prints only the last 400 lines of the trace.
func reportSeed(t *testing.T, seed uint64, r Result) {
	trace := r.Trace
	if len(trace) > 400 && !*printTrace {
		trace = trace[len(trace)-400:]
	}
	text := fmt.Sprintf("seed %d (%+v): go test ./consensus/sim -run TestSeeds -from %d -seeds 1 -tell\n%s", seed, SeedOptions(seed), seed, strings.Join(trace, "\n"))
	for _, v := range r.Violations {
		text += "\nVIOLATION " + v
	}
	if len(r.Violations) > 0 {
		t.Error(text)
		return
	}
	fmt.Println(text)
}

func addStats(a, b Stats) Stats {
	sum, more := reflect.ValueOf(&a).Elem(), reflect.ValueOf(b)
	for i := range sum.NumField() {
		sum.Field(i).SetInt(sum.Field(i).Int() + more.Field(i).Int())
	}
	return a
}

// TestSameSeedSameTrace checks that running a seed twice gives identical results. The slow tier covers every
// class, and the default tier covers ClassPower, ClassService and ClassAll.
func TestSameSeedSameTrace(t *testing.T) {
	for seed := uint64(byTier(6, 1)); seed <= uint64(numClasses); seed++ {
		a, b := Run(seed, SeedOptions(seed)), Run(seed, SeedOptions(seed))
		if a.Hash != b.Hash {
			for i := range min(len(a.Trace), len(b.Trace)) {
				if a.Trace[i] != b.Trace[i] {
					t.Fatalf("seed %d: two traces: %q and %q", seed, a.Trace[i], b.Trace[i])
				}
			}
			t.Errorf("seed %d: two traces: %x and %x", seed, a.Hash, b.Hash)
		}
	}
}

// TestEarlyTicks checks that the core announces all of its waits. It sends each core 40 ticks per second, and
// any action before the requested wake time is a violation.
func TestEarlyTicks(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+uint64(*seedCount/byTier(48, 16)); seed++ {
		o := SeedOptions(seed)
		o.Early = true
		if r := Run(seed, o); len(r.Violations) > 0 {
			reportSeed(t, seed, r)
			return
		}
	}
}
