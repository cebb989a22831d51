package sim

import (
	"sync/atomic"
	"testing"
)

// TestSeeds checks the invariants in random worlds, and logs their combined statistics.
func TestSeeds(t *testing.T) {
	var sum totals
	var worlds atomic.Int64
	window{normal: 24, slow: 250, required: func() map[string]int {
		return map[string]int{
			"Fences": sum.Fences, "PowerOffs": sum.PowerOffs, "Snapshots": sum.Snapshots, "Unknown": sum.Unknown,
			"election per world": sum.Elections / int(worlds.Load()), "Lapsed": sum.Lapsed, "ByExpiry": sum.ByExpiry, "ShutOut": sum.ShutOut,
			"Struck": sum.Struck, "ByWatchdog": sum.ByWatchdog, "Relaxed": sum.Relaxed, "Relayed": sum.Relayed, "DiskFaults": sum.DiskFaults,
			"LogFaults": sum.LogFaults, "WaysFaults": sum.WaysFaults, "Reconfigured": sum.Reconfigured, "Expired": sum.Expired, "Woken": sum.Woken,
			"Unseen": sum.Unseen, "Remounted": sum.Remounted, "Severed": sum.Severed, "Hangs": sum.Hangs, "Unread": sum.Unread,
		}
	}}.run(t, func(seed uint64) bool {
		o := SeedOptions(seed)
		o.Duration = *faultDuration
		w := newWorld(seed, o)
		sum.add(w.runSeed(seed).Stats)
		worlds.Add(1)
		return w.reportViolations(t, seed)
	})
	t.Logf("%+v", sum.Stats)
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
		checkResult(t, seed, Run(seed, SeedOptions(seed)))
	}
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
	window{normal: 1, slow: 16}.run(t, func(seed uint64) bool {
		o := SeedOptions(seed)
		o.Early = true
		return checkResult(t, seed, Run(seed, o))
	})
}
