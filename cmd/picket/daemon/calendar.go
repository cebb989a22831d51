//go:build !shiftclock

package daemon

import "time"

// calendar is the wall clock of the node.
func calendar() time.Time { return time.Now() }
