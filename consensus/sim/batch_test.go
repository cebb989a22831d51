package sim

import (
	"testing"
	"time"
)

// TestBatches checks the invariants in random worlds that have enough groups for events to arrive in batches.
func TestBatches(t *testing.T) {
	batched := 0
	for seed := range uint64(byTier(6, 60)) {
		o := SeedOptions(seed + 1)
		o.Many, o.Duration = 5, 40*time.Second
		w := newWorld(seed+1, o)
		for _, v := range w.runSeed(seed + 1).Violations {
			t.Errorf("seed %d: %s", seed+1, v)
		}
		batched += w.batchedEntries
	}
	if batched < 100 {
		t.Errorf("only %d entries were applied in batches", batched)
	}
}
