package lease

import (
	"testing"
	"time"
)

// TestMaxResetDelay checks that the driver's known behavior applies unless there has been a drill, and that a
// drill's measurement scales with the timeout.
func TestMaxResetDelay(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for _, c := range []struct {
		what    string
		timeout time.Duration
		times   int
		d       Drill
		want    time.Duration
	}{
		{"once", 5 * s, 1, Drill{}, 6 * s},
		{"at its second expiry", 5 * s, 2, Drill{}, 11 * s},
		{"of an unknown driver", 5 * s, 0, Drill{}, 6 * s},
		{"drilled: at the first", 5 * s, 2, Drill{5 * s, 5050 * ms}, 6 * s},
		{"drilled: at the second", 5 * s, 1, Drill{5 * s, 10 * s}, 10500 * ms},
		{"drilled with less, at the second", 10 * s, 1, Drill{5 * s, 10 * s}, 21 * s},
		{"drilled with more, at the second", 3 * s, 1, Drill{5 * s, 10 * s}, 7300 * ms},
		{"the longest that can be asked for", 10 * time.Minute, 2, Drill{10 * time.Minute, 20 * time.Minute}, 21 * time.Minute},
	} {
		if got := MaxResetDelay(c.timeout, s, c.times, c.d); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}
