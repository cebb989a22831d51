package sim

import (
	"sync/atomic"
	"testing"
	"time"
)

// TestBatches checks the invariants in random worlds that have enough groups for events to arrive in batches.
func TestBatches(t *testing.T) {
	var batched atomic.Int64
	const resumesWithAddresses = 123456798 // A hibernated machine resumes after its addresses have failed over.
	window{normal: 6, slow: 20, recorded: []uint64{resumesWithAddresses}}.run(t, func(seed uint64) bool {
		o := SeedOptions(seed)
		o.Many, o.Duration = 5, 40*time.Second
		w := newWorld(seed, o)
		w.runSeed(seed)
		batched.Add(int64(w.batchedEntries))
		return w.reportViolations(t, seed)
	})
	if batched.Load() < 100 && *seedCount == 0 {
		t.Errorf("only %d entries were applied in batches", batched.Load())
	}
}
