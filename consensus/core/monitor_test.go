package core

import (
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// TestTimedOutCheckIsRetried checks that a health check that times out is logged and retried, and counts as a
// failure only the third time in a row. A check that finds the service down counts immediately.
func TestTimedOutCheckIsRetried(t *testing.T) {
	for _, c := range []struct {
		late, failures int
		sure           bool
	}{{late: 1}, {late: 2}, {late: 3, failures: 1}, {late: 1, sure: true, failures: 1}} {
		b := newOwningLeader(t)
		b.holdRuns = true
		asked, logged := 0, 0
		for asked < 5 && b.s.Group("web").MonitorSeen == 0 {
			b.advanceWithBeats(secs, nil)
			for _, a := range b.takeActions() {
				if j, ok := a.(Journal); ok && j.Reason.Code == reason.MonitorUnsure {
					logged++
				}
			}
			runs := b.runs
			b.runs = nil
			for _, r := range runs {
				res := resources.Result{Seq: r.Request.Seq, Group: "web", Resource: r.Request.Resource, Op: r.Request.Op}
				if asked++; asked <= c.late {
					res.Err, res.Unsure = "no answer", !c.sure
				}
				b.step(RunDone{Serial: r.Serial, Result: res})
			}
		}
		if got := int(b.s.Group("web").MonitorSeen); got != c.failures || (logged == 1) == c.sure {
			t.Errorf("%+v: got the wrong outcome: %d health checks, %d MonitorUnsure events, %d failures", c, asked, logged, got)
		}
	}
}
