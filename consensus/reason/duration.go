package reason

import (
	"strings"
	"time"
)

// WithDuration adds to the first clause of a sentence for how long it has been so: "web is DOWN for 12s: ...".
func WithDuration(text string, d time.Duration) string {
	first, rest, more := strings.Cut(text, ": ")
	if first += durationSuffix(d); more {
		first += ": " + rest
	}
	return first
}

// WithoutDuration takes that off again.
func WithoutDuration(text string, d time.Duration) string {
	return strings.Replace(text, durationSuffix(d), "", 1)
}

func durationSuffix(d time.Duration) string {
	if d < time.Second {
		return ""
	}
	return " for " + d.Truncate(time.Second).String()
}
