package sim

import (
	"slices"
	"testing"
)

// TestWallClocksHaveNoEffect checks that a world produces the same trace with jumping wall clocks as with
// correct ones.
func TestWallClocksHaveNoEffect(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+uint64(*seedCount/byTier(24, 8)); seed++ {
		o := SeedOptions(seed)
		if o.Older {
			continue // Before log format 8, decisions do depend on wall clocks.
		}
		got := Run(seed, o)
		o.Sound = true
		if want := Run(seed, o); !slices.Equal(got.Trace, want.Trace) {
			i := 0
			for i < min(len(got.Trace), len(want.Trace))-1 && got.Trace[i] == want.Trace[i] {
				i++
			}
			t.Errorf("seed %d (%+v): with wrong calendars\n%s\nand with right ones\n%s", seed, o, got.Trace[i], want.Trace[i])
		}
	}
}
