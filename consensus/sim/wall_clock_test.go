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
		if want := Run(seed, o); !slices.Equal(got.Story, want.Story) {
			i := 0
			for i < min(len(got.Story), len(want.Story))-1 && got.Story[i] == want.Story[i] {
				i++
			}
			t.Errorf("seed %d (%+v): with wrong calendars\n%s\nand with right ones\n%s", seed, o, got.Story[i], want.Story[i])
		}
	}
}
