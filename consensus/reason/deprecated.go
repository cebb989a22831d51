package reason

import (
	"time"
)

// Lasting is the former name of [WithDuration].
//
// Deprecated: Use [WithDuration] instead.
func Lasting(text string, d time.Duration) string { return WithDuration(text, d) }

// Timeless is the former name of [WithoutDuration].
//
// Deprecated: Use [WithoutDuration] instead.
func Timeless(text string, d time.Duration) string { return WithoutDuration(text, d) }

// Action is the former name of [Reason.Advice].
//
// Deprecated: Use [Reason.Advice] instead.
func (r Reason) Action() string { return r.Advice() }
