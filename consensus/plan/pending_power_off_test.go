package plan

import (
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// TestPowerOffThroughAgentIsAwaited checks that only a built-in fence device lets a node serve before its pending
// power-off has expired.
func TestPowerOffThroughAgentIsAwaited(t *testing.T) {
	for kind, want := range map[string]bool{"redfish": true, "agent": false} {
		fe := state.Fence{
			Devices:  []state.FenceDevice{{ID: "d", Other: &state.Other{Kind: kind}}},
			Attempts: []state.Attempt{{Device: "d", Op: fencing.OpOff, End: 9, Report: &fencing.Report{Outcome: fencing.OutcomeFailed, Sent: 1}}},
		}
		fe.Target.Node = "n1"
		if got := isPowerOffWorthRisking(&state.State{Fences: []state.Fence{fe}}, Facts{}, "n1"); got != want {
			t.Errorf("%s: got %v, want %v", kind, got, want)
		}
	}
}
