package systemd

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestLeast checks that Least returns the unit's own timeouts, capped at maxUnitTimeout, and an error if they are
// unknown.
func TestLeast(t *testing.T) {
	m := newFakeManager(t, Props{ID: webUnit})
	m.startLimit, m.stopLimit = timeoutFromMicroseconds(120e6), timeoutFromMicroseconds(math.MaxUint64)
	if start, stop, err := m.newUnit(t, webUnit).Least(wait.Context(t, time.Minute)); err != nil || start != 2*time.Minute || stop != maxUnitTimeout {
		t.Errorf("Least() with unit timeouts of 120s and infinity = %v, %v; want 2m and maxUnitTimeout", start, stop)
	}
	if start, stop, err := m.newUnit(t, "other.service").Least(wait.Context(t, time.Minute)); err == nil {
		t.Errorf("Least() of a missing unit = %v, %v; want an error", start, stop)
	}
	u, err := New(
		Options{
			ID:   "systemd:x",
			Unit: webUnit,
			Root: t.TempDir(),
			Dial: func(context.Context) (Manager, error) { return nil, errNoSystemd },
		},
	)
	if err != nil {
		t.Fatal(err)
	}
	if start, stop, err := u.Least(wait.Context(t, time.Minute)); err == nil {
		t.Errorf("Least() without systemd = %v, %v; want an error", start, stop)
	}
	for usec, want := range map[uint64]time.Duration{0: 0, 1: time.Microsecond, 90e6: 90 * time.Second, 3600e6: maxUnitTimeout,
		math.MaxUint64: maxUnitTimeout, math.MaxUint64 - 1: maxUnitTimeout, math.MaxInt64: maxUnitTimeout} {
		if got := timeoutFromMicroseconds(usec); got != want {
			t.Errorf("timeoutFromMicroseconds(%d) = %v, want %v", usec, got, want)
		}
	}
}
