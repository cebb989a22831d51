package cli

import (
	"strings"
	"testing"
	"time"
)

// TestParseTime checks that times are accepted in the forms that users type, and are interpreted in the
// machine's time zone.
func TestParseTime(t *testing.T) {
	zone := time.FixedZone("CET", 3600)
	now := time.Date(2026, 3, 2, 8, 30, 0, 0, zone)
	for s, want := range map[string]string{
		"yesterday":                 "2026-03-01T00:00:00+01:00",
		"Today":                     "2026-03-02T00:00:00+01:00",
		"2h":                        "2026-03-02T06:30:00+01:00",
		"2h ago":                    "2026-03-02T06:30:00+01:00",
		"-90m":                      "2026-03-02T07:00:00+01:00",
		"90min":                     "2026-03-02T07:00:00+01:00",
		"3d":                        "2026-02-27T08:30:00+01:00",
		"1w 1d12h":                  "2026-02-21T20:30:00+01:00",
		"03:00":                     "2026-03-02T03:00:00+01:00",
		"22:15":                     "2026-03-01T22:15:00+01:00",
		"2026-03-01":                "2026-03-01T00:00:00+01:00",
		"2026-03-01  03:00":         "2026-03-01T03:00:00+01:00",
		"2026-03-01T03:00":          "2026-03-01T03:00:00+01:00",
		"1.3.2026 03:00":            "2026-03-01T03:00:00+01:00",
		"2026-03-01T03:00:00Z":      "2026-03-01T04:00:00+01:00",
		"2026-03-01T03:00:00.123Z":  "2026-03-01T04:00:00+01:00",
		"2026-03-01T03:00:00+02:00": "2026-03-01T02:00:00+01:00",
	} {
		got, err := parseTime(s, now)
		if err != nil || got.In(zone).Format(time.RFC3339) != want {
			t.Errorf("%q is %v, %v; want %s", s, got, err, want)
		}
	}
	for s, want := range map[string]string{"": "invalid time", "tomorrow": "invalid time", "h": "invalid time", "25:00": "invalid time",
		"2026-03-03": "in the future", "99999999999d": "invalid time", "03/01/2026": "invalid time"} {
		if got, err := parseTime(s, now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %v, %v", s, got, err)
		}
	}
}
