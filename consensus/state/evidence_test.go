package state

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing"
)

// TestPowerSuppliesOffTogether checks that a machine with two power supplies is confirmed off only if both
// reported off at about the same time.
func TestPowerSuppliesOffTogether(t *testing.T) {
	const uuid = "8f3a5c1e-0d2b-4e6f-9a7c-000000000002"
	off := func(n int, dev string, at time.Duration) Attempt {
		return Attempt{
			N:      n,
			Device: dev,
			Op:     fencing.OpOff,
			End:    uint64(100 + n),
			DoneAt: 1 + at.Milliseconds(),
			Report: &fencing.Report{
				Op:          fencing.OpOff,
				Outcome:     fencing.OutcomeOff,
				OffReadings: 2,
				Sent:        1,
				GUID:        uuid,
			},
		}
	}
	fence := func(a ...Attempt) *Fence {
		other := NewOther("pdu", struct{}{})
		return &Fence{UUID: uuid, Attempts: a, Devices: []FenceDevice{{ID: "a", Level: 1, Other: other},
			{ID: "b", Level: 1, Other: other}, {ID: "c", Level: 2, Other: other}}}
	}
	for name, c := range map[string]struct {
		f      *Fence
		format int
		proves bool
	}{
		"both at once":               {fence(off(1, "a", 0), off(2, "b", time.Second)), 7, true},
		"one long ago":               {fence(off(1, "a", 0), off(2, "b", time.Hour)), 7, false},
		"one long ago, by old rules": {fence(off(1, "a", 0), off(2, "b", time.Hour)), 1, true},
		"read again":                 {fence(off(1, "a", 0), off(2, "b", time.Hour), off(3, "a", time.Hour)), 7, true},
		"one only":                   {fence(off(2, "b", time.Hour)), 7, false},
		"the next level is complete": {fence(off(1, "a", 0), off(2, "c", time.Hour)), 7, true},
		"the calendar was set back":  {fence(off(1, "a", time.Hour), off(2, "b", 0)), 7, false},
	} {
		s := &State{Format: c.format}
		last := c.f.Attempts[len(c.f.Attempts)-1].N
		if why := WhyInadmissible(s, c.f, Evidence{Kind: PowerOff, Attempt: last}); (why == "") != c.proves {
			t.Errorf("%s: %q", name, why)
		}
	}
}
