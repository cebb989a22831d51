package sim

import (
	"slices"
	"testing"
)

// TestWallClocksHaveNoEffect checks that a world produces the same trace with jumping wall clocks as with
// correct ones.
func TestWallClocksHaveNoEffect(t *testing.T) {
	window{normal: 1, slow: 30}.run(t, func(seed uint64) bool {
		o := SeedOptions(seed)
		got := Run(seed, o)
		o.Sound = true
		want := Run(seed, o)
		if slices.Equal(got.Trace, want.Trace) {
			return true
		}
		i := 0
		for i < min(len(got.Trace), len(want.Trace))-1 && got.Trace[i] == want.Trace[i] {
			i++
		}
		t.Errorf("seed %d (%+v): with wrong calendars\n%s\nand with right ones\n%s", seed, o, got.Trace[i], want.Trace[i])
		return false
	})
}
