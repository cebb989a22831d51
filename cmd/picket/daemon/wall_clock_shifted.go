//go:build shiftclock

package daemon

import (
	"os"
	"time"
)

// wallClock is the wall clock of a node in a lab, whose nodes share one kernel and so one clock: it is off by the duration
// in the file that PICKET_CLOCK_SHIFT names.
func wallClock() time.Time {
	text, _ := os.ReadFile(os.Getenv("PICKET_CLOCK_SHIFT")) // a missing file means no shift
	shift, _ := time.ParseDuration(string(text))
	return time.Now().Add(shift)
}
