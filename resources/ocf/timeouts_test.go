package ocf

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestLeast checks that Least returns the timeouts from the metadata, and an error if the metadata cannot be read.
func TestLeast(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	a := s.installAgent("meta-data) exit 1 ;;\n", portParam)
	if start, stop, err := a.Least(wait.Context(s.t, time.Minute)); err == nil {
		t.Errorf("Least() without metadata = %v, %v; want an error", start, stop)
	}
	a = s.installAgent("", portParam)
	a.Prepare(wait.Context(s.t, time.Minute))
	for range 2 {
		if start, stop, err := a.Least(wait.Context(s.t, time.Minute)); err != nil || start != 20*time.Second || stop != time.Minute {
			t.Errorf("%v, %v", start, stop)
		}
	}
	if err := os.Remove(filepath.Join(s.providerDir(), "Fake")); err != nil {
		t.Fatal(err)
	}
	if start, stop, err := a.Least(wait.Context(s.t, time.Minute)); err == nil {
		t.Errorf("Least() without the agent = %v, %v; want an error", start, stop)
	}
}

// TestParseAdvisedDuration checks that durations are parsed as by crm_get_msec in Pacemaker's
// lib/common/strings.c.
func TestParseAdvisedDuration(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"120s":     120 * time.Second,
		"120":      120 * time.Second,
		" 2 min ":  2 * time.Minute,
		"2minutes": 2 * time.Minute,
		"20000ms":  20 * time.Second,
		"90 Sec":   90 * time.Second,
		"1.5h":     time.Hour,
		"+5":       5 * time.Second,
		"3000us":   3 * time.Millisecond,
		"-5s":      0,
		"5d":       0,
		"soon":     0,
		"":         0,
	} {
		if got := parseAdvisedDuration(s); got != want {
			t.Errorf("%q: %v, want %v", s, got, want)
		}
	}
}
