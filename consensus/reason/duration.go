package reason

import (
	"strings"
	"time"
)

// WithDuration appends duration d to the first clause of text, as in "web is DOWN for 12s: ...". It returns
// text unchanged if d is less than a second.
func WithDuration(text string, d time.Duration) string {
	first, rest, more := CutHeading(text)
	if first += durationSuffix(d); more {
		first += ": " + rest
	}
	return first
}

// WithoutDuration removes the duration d that WithDuration added to text.
func WithoutDuration(text string, d time.Duration) string {
	return strings.Replace(text, durationSuffix(d), "", 1)
}

func durationSuffix(d time.Duration) string {
	if d < time.Second {
		return ""
	}
	return " for " + d.Truncate(time.Second).String()
}
