package core

import (
	"testing"

	"github.com/picket-ha/picket/consensus/plan"
)

// TestPowerOffWaitSurvivesLeaderRestart checks that a restarted leader continues its predecessor's wait for a
// delayed power-off and never shortens it. If the target reboots, its clock is no longer comparable, and the
// wait starts over.
func TestPowerOffWaitSurvivesLeaderRestart(t *testing.T) {
	const whole, before = 15*secs + plan.BMCSessionLifetime, 50 * secs
	for name, reboots := range map[string]bool{"its machine runs on": false, "its machine boots again": true} {
		t.Run(name, func(t *testing.T) {
			s := clusterState(t, "up n3 boot=c", "up n2 boot=old uuid=2", "up n1 boot=a session=77", "want web stopped",
				"intent n2 op=ann", "begin n2 exec=n3 dev=ipmi-1", "end n2 1 failed sent=1", "up n2 boot=b uuid=2", "confirm n2 reboot=b")
			b := newTestNode(t, "n1", s, Options{HasRecord: true})
			b.becomeLeader()
			b.advanceWithBeats(before, nil)
			wantCount(t, "entries for the wait", countLines(b.takeTrace(), "propose FenceWait"), 1)
			left := whole - before
			if reboots {
				b.commit("up n2 boot=again uuid=2")
				left = whole
			}

			next := newTestNode(t, "n1", b.s, Options{HasRecord: true})
			next.now = b.now
			next.becomeLeader()
			if next.advanceWithBeats(left-secs, nil); !next.s.HasPendingPowerOff("n2") {
				t.Fatal("the power-off wait ended early after the leader restarted")
			}
			if next.advanceWithBeats(2*secs, nil); next.s.HasPendingPowerOff("n2") {
				t.Fatal("the power-off wait started over after the leader restarted")
			}
		})
	}
}
