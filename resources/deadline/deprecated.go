package deadline

import (
	"time"
)

// Within is the former name of [Timer.RunBefore].
//
// Deprecated: Use [Timer.RunBefore] instead.
func (d *Timer) Within(at time.Duration, f func() error) error { return d.RunBefore(at, f) }
