package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestDelayIsLoggedAboveLimit checks that every delay is discounted, but that only a delay above the limit is
// logged. A message such as "ran 60ms late (> 100ms)" would be confusing.
func TestDelayIsLoggedAboveLimit(t *testing.T) {
	timing, err := state.Profile("default") // The interval is 200 ms, so the limit is 100 ms.
	if err != nil {
		t.Fatal(err)
	}
	for _, late := range []time.Duration{60 * time.Millisecond, timing.Interval / 2, timing.Interval/2 + time.Millisecond} {
		c := New(Options{Self: "n1", Boot: "a", Session: 1})
		logged := ""
		for _, a := range c.Step(10*time.Second, ProcessDelayed{By: late}) {
			if j, ok := a.(Journal); ok && j.Reason.Code == reason.LoopLate {
				logged = j.Reason.Text()
			}
		}
		if (logged != "") != (late > timing.Interval/2) {
			t.Errorf("delay of %v: logged %q, want a log line only above half of the interval", late, logged)
		}
		if c.delayAccountedUntil != 10*time.Second {
			t.Errorf("a delay of %v was not accounted for", late)
		}
	}
}
