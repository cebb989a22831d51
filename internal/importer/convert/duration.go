package convert

import (
	"strconv"
	"strings"
	"time"
)

// durationUnits maps the time units of Heartbeat and Pacemaker (cl_get_msec in cluster-glue), and common
// variants of them, to their values.
var durationUnits = map[string]time.Duration{
	"": time.Second, "s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second,
	"seconds": time.Second, "ms": time.Millisecond, "msec": time.Millisecond, "us": time.Microsecond,
	"usec": time.Microsecond, "m": time.Minute, "min": time.Minute, "minutes": time.Minute, "h": time.Hour,
	"hr": time.Hour,
}

// ParseDuration parses a duration in the syntax of Heartbeat and Pacemaker. A number without a unit is in
// seconds. Longer durations are capped at one week.
func ParseDuration(s string) (time.Duration, bool) {
	suffix := strings.TrimLeft(s, "0123456789.")
	number := s[:len(s)-len(suffix)]
	unit, known := durationUnits[strings.ToLower(suffix)]
	whole, fraction, _ := strings.Cut(number, ".")
	fraction = (fraction + "000")[:3]
	n, err := strconv.ParseUint(whole, 10, 32)
	k, err2 := strconv.ParseUint(fraction, 10, 32)
	if !known || err != nil || err2 != nil {
		return 0, false
	}
	const limit = 7 * 24 * time.Hour
	if n > uint64(limit/unit) {
		return limit, true
	}
	return time.Duration(n)*unit + time.Duration(k)*(unit/1000), true
}
