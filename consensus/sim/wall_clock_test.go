package sim

import (
	"slices"
	"testing"
)

// TestWallClocksHaveNoEffect: the same world with calendars that jump and with right ones has one story.
func TestWallClocksHaveNoEffect(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+uint64(*seedCount/byTier(24, 8)); seed++ {
		o := SeedOptions(seed)
		if o.Older {
			continue // before format 8 calendars decide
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
