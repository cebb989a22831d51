//go:build !shiftclock

package daemon

import "time"

// wallClock is the wall clock of the node.
func wallClock() time.Time { return time.Now() }
