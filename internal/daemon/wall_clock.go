//go:build !shiftclock

package daemon

import "time"

// wallClock returns the node's wall-clock time.
func wallClock() time.Time { return time.Now() }
