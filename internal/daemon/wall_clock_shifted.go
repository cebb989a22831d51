//go:build shiftclock

package daemon

import (
	"os"
	"time"
)

// wallClock returns the wall-clock time, shifted by the duration in the file that PICKET_CLOCK_SHIFT names. The
// nodes of a lab share one kernel and therefore one clock, so tests use this build to give them different times.
func wallClock() time.Time {
	text, _ := os.ReadFile(os.Getenv("PICKET_CLOCK_SHIFT")) // a missing file means no shift
	shift, _ := time.ParseDuration(string(text))
	return time.Now().Add(shift)
}
