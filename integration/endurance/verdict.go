package main

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
)

// The names of the metrics that are sampled for a daemon and its node.
const (
	rss          = "RSS KiB"
	anonymousRSS = "anonymous RSS KiB"
	heap         = "heap in use KiB"
	heapGoal     = "heap goal KiB"
	threads      = "threads"
	descriptors  = "descriptors"
	goroutines   = "goroutines"
	processes    = "processes of the node"
	zombieCount  = "zombies"
	logSize      = "raft log KiB"
	stateSize    = "rest of /var/lib/picket KiB"
	stateFiles   = "files in /var/lib/picket"
	runSize      = "/run/picket KiB"
	runFiles     = "files in /run/picket"
)

// A metric is a measurement that must not grow by more than its tolerance.
type metric struct {
	name      string
	tolerance float64
}

var metrics = []metric{
	{rss, 6 << 10}, // includes the memory-mapped Raft log file
	{anonymousRSS, 3 << 10},
	{heap, 2 << 10},
	{heapGoal, 2 << 10}, // twice the live heap at the last collection, so free of garbage
	{threads, 3},        // Go keeps as many threads as it has ever needed at once.
	{descriptors, 3},
	{goroutines, 8},
	{processes, 3},
	{zombieCount, 0},
	{logSize, 5 << 10}, // The file never shrinks, and grows by a little over 4 MiB when a snapshot is later than any before.
	{stateSize, 1 << 10},
	{stateFiles, 2},
	{runSize, 16},
	{runFiles, 3},
}

const (
	// warmUpEntries is an index by which the Raft log has reached its maximum length, because a snapshot retains
	// 10240 entries. By then the ring buffer and the files of events are also full. The history of 64 fences
	// fills in 25 minutes.
	warmUpEntries = 16384
	// minSamples is the number of samples required in each of the two periods that are compared.
	minSamples = 20
	// minSuccessRate is the fraction of steps that must succeed. Commands that collide with a fault are
	// refused, so some failures are expected.
	minSuccessRate = 0.75
)

// A role is a daemon's role in Raft. A leader holds connections, buffers and plans that a follower does not, so
// only samples of the same role are comparable.
type role string

const (
	leader   role = "leader"
	follower role = "follower"
)

// A sample is one measurement of one daemon.
type sample struct {
	at             time.Duration
	node           string
	role           role
	index, entries float64 // the newest Raft log index, and the entries since the last snapshot
	values         map[string]float64
}

// warmUpTime returns the time that the daemons' bounded structures took to fill: the time until every measured
// Raft log was full, but at least a third of the run. It also reports whether the logs became full.
func warmUpTime(samples []sample, length time.Duration) (time.Duration, bool) {
	full := map[string]bool{}
	for _, s := range samples {
		if s.index >= warmUpEntries && s.entries < warmUpEntries/2 { // Without snapshots, the log would still be growing.
			full[s.node] = true
		}
		if len(full) == len(measuredNodes) {
			return max(s.at, length/3), true
		}
	}
	return length / 3, false
}

// A trend summarizes one metric of one daemon in the first and the last third of the time after the warm-up.
type trend struct {
	early, late, peak float64
	samples           int // the number of samples in the third that has fewer
}

// computeTrend returns the trend of a metric for a node in the given role. It uses the 10th percentile as the
// baseline of each third. Garbage, rotating files and work in progress add to the baseline only temporarily,
// whereas a leak raises it.
func computeTrend(samples []sample, node string, as role, name string, warm time.Duration) trend {
	var t trend
	var early, late []float64
	for _, s := range samples {
		if s.node != node || s.role != as {
			continue
		}
		end, v := samples[len(samples)-1].at, s.values[name]
		t.peak = max(t.peak, v)
		switch third := (end - warm) / 3; {
		case s.at < warm:
		case s.at <= warm+third:
			early = append(early, v)
		case s.at >= end-third:
			late = append(late, v)
		}
	}
	slices.Sort(early)
	slices.Sort(late)
	t.early, t.late, t.samples = harness.Quantile(early, 0.1), harness.Quantile(late, 0.1), min(len(early), len(late))
	return t
}

// comparableRoles returns the roles in which a daemon has enough samples in both of the periods that are
// compared.
func comparableRoles(samples []sample, node string, warm time.Duration) []role {
	return slices.DeleteFunc([]role{follower, leader}, func(as role) bool {
		return computeTrend(samples, node, as, rss, warm).samples < minSamples
	})
}

// A result holds everything that a run found.
type result struct {
	opt         options
	began       time.Time
	interrupted bool
	samples     []sample
	steps       map[string]stepCount
	restarted   []string
	healthError string
	observed    check.Report
}

func (r result) totalSteps() (all stepCount) {
	for _, c := range r.steps {
		all.total += c.total
		all.ok += c.ok
	}
	return all
}

// failures describes each requirement that the run did not meet. The run passed if there are none.
func (r result) failures() []string {
	var list []string
	fail := func(when bool, format string, args ...any) {
		if when {
			list = append(list, fmt.Sprintf(format, args...))
		}
	}
	fail(r.interrupted, "the run was interrupted")
	warm, full := warmUpTime(r.samples, r.opt.duration)
	for _, node := range measuredNodes {
		fail(slices.Contains(r.restarted, node), "the daemon on %s did not keep running", node)
		roles := comparableRoles(r.samples, node, warm)
		if !full || len(roles) == 0 {
			fail(true, "too few samples of %s after the warm-up to detect a trend", node)
			continue
		}
		for _, as := range roles {
			for _, f := range metrics {
				t := computeTrend(r.samples, node, as, f.name, warm)
				fail(t.late-t.early > f.tolerance, "%s: %s rose from %.0f to %.0f as %s", node, f.name, t.early, t.late, as)
			}
		}
	}
	all := r.totalSteps()
	fail(all.ok == 0 || float64(all.ok) < minSuccessRate*float64(all.total), "only %d of %d steps succeeded", all.ok, all.total)
	for _, name := range slices.Sorted(maps.Keys(r.steps)) {
		fail(r.steps[name].ok == 0, "the step %q never succeeded", name)
	}
	fail(!r.observed.OK() || r.observed.MaxOwners != 1, "the observers found a problem: %s", r.observed.Summary())
	fail(r.healthError != "", "the cluster is not healthy at the end: %s", r.healthError)
	return list
}
