package sim

import (
	"slices"
	"testing"
)

// TestCalendars: the same world with calendars that jump and with right ones has one story.
func TestCalendars(t *testing.T) {
	for seed := *from; seed < *from+uint64(*seeds/byTier(24, 8)); seed++ {
		o := SeedOptions(seed)
		if o.Older {
			continue // before format 8 calendars decide
		}
		is := Run(seed, o)
		o.Sound = true
		if want := Run(seed, o); !slices.Equal(is.Story, want.Story) {
			i := 0
			for i < min(len(is.Story), len(want.Story))-1 && is.Story[i] == want.Story[i] {
				i++
			}
			t.Errorf("seed %d (%+v): with wrong calendars\n%s\nand with right ones\n%s", seed, o, is.Story[i], want.Story[i])
		}
	}
}
