package core

import (
	"testing"
	"time"
)

// TestDrillTargetWaitsForFenceDevice checks that the target of a drill does not reset itself, because a device
// that does nothing would then pass. It resets itself once the device has failed or has run out of time.
func TestDrillTargetWaitsForFenceDevice(t *testing.T) {
	for name, c := range map[string]struct {
		lines  []string
		wait   time.Duration
		resets int
	}{
		"nobody has begun":            {nil, 20 * secs, 0},
		"the device had its time":     {nil, 31 * secs, 1},
		"it says off, and lies":       {[]string{"end n1 1 off guid=1"}, 20 * secs, 0},
		"it says off, for too long":   {[]string{"end n1 1 off guid=1"}, 31 * secs, 1},
		"it has failed":               {[]string{"end n1 1 failed sent=1"}, 100 * time.Millisecond, 1},
		"it was proven, and is wrong": {[]string{"end n1 1 off guid=1", "confirm n1 off=1"}, 100 * time.Millisecond, 1},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c", "up n2 boot=b"), Options{HasRecord: true})
			b.becomeFollower()
			b.commitReports()
			b.commit("standby n1")
			b.takeActions()
			b.commit("intent n1 op=ann drill=ipmi-1")
			b.commit("begin n1 exec=n2 dev=ipmi-1")
			wantCount(t, "resets at once", countLines(b.takeTrace(), "SelfReset"), 0)
			for _, l := range c.lines {
				b.commit(l)
			}
			b.advance(c.wait, "n2", "n3")
			if got := min(1, countLines(b.takeTrace(), "SelfReset")); got != c.resets {
				t.Errorf("%d resets, want %d", got, c.resets)
			}
		})
	}
}
