package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// TestResetAfterSuspendOutlastsLease checks that an owner that resumes from suspend after its lease has ended
// resets immediately, without stopping anything. A node does not reset if it was not suspended, was suspended
// only briefly, is in maintenance mode or owns nothing.
func TestResetAfterSuspendOutlastsLease(t *testing.T) {
	for name, c := range map[string]struct {
		gap, raw time.Duration
		idle     bool
		entry    string
		resets   bool
	}{
		"hibernated for an hour":          {gap: time.Hour, resets: true},
		"slept for a moment":              {gap: 300 * time.Millisecond},
		"stood still, its clocks went on": {gap: time.Minute, raw: time.Minute},
		"owned nothing":                   {gap: time.Hour, idle: true},
		"in maintenance":                  {gap: time.Hour, entry: "maintenance n1"},
	} {
		b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b uuid=2", "up n3 boot=c"), Options{HasRecord: true})
		if c.idle {
			b.becomeFollower()
			b.commitReports()
		} else {
			b.becomeOwner()
		}
		if c.entry != "" {
			b.commit(c.entry)
		}
		raw := 7 * time.Hour
		b.c.SetRawClock(raw)
		b.step(Tick{})
		b.takeActions()
		b.now += c.gap
		b.c.SetRawClock(raw + c.raw)
		b.step(Tick{})
		var why reason.Code
		for _, a := range b.actions {
			if r, ok := a.(SelfReset); ok {
				why = r.Why.Code
			}
		}
		trace := b.takeTrace()
		if (why == reason.NodeSlept) != c.resets || (c.resets && countLines(trace, "stop") != 0) {
			t.Errorf("%s: got the wrong reset reason %q, or a stop with the reset; trace:\n%s", name, why, trace)
		}
	}
}
