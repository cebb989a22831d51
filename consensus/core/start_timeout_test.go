package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/resources"
)

// TestSlowStart checks that a start that timed out gets more time at the next attempt on the same node, and
// that a start that failed early does not.
func TestSlowStart(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.becomeFollower()
	b.commitReports()
	// try runs a start that fails after the given time, and returns the timeout that the start had.
	try := func(lasts time.Duration) (had time.Duration) {
		t.Helper()
		b.commit("grant web n1")
		b.holdRuns, b.runs = true, nil
		for end := b.now + lasts + time.Second; b.now < end; b.grantRenewalsKeepingActions() {
			b.advance(50*time.Millisecond, "n3")
		}
		if len(b.runs) != 1 || b.runs[0].Request.Op != resources.OpStart {
			t.Fatalf("got operations %v, want exactly one start", b.runs)
		}
		b.holdRuns = false
		b.finishRun(b.runs[0], "it is not online")
		b.advance(50*time.Millisecond, "n3")
		b.commitReports()
		b.advance(50*time.Millisecond, "n3")
		return b.runs[0].Request.Timeout.Round(time.Second)
	}
	for i, x := range []struct{ lasts, had time.Duration }{
		{time.Second, 20 * time.Second},
		{18 * time.Second, 20 * time.Second},
		{70 * time.Second, 80 * time.Second},
		{time.Second, 320 * time.Second},
	} {
		if had := try(x.lasts); had != x.had {
			t.Errorf("attempt %d had a timeout of %v, want %v", i, had, x.had)
		}
	}
}
