package plan

import (
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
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
		if got := isPowerOffWorthRisking(&state.State{Format: state.Format, Fences: []state.Fence{fe}}, Facts{}, "n1"); got != want {
			t.Errorf("%s: got %v, want %v", kind, got, want)
		}
	}
}

// TestPowerOnAfterLatePowerOff checks that the fence of a boot that a delayed command has hit cancels the power-on only if an
// operator has confirmed it.
func TestPowerOnAfterLatePowerOff(t *testing.T) {
	boot := ids.Incarnation{Node: "n1", Boot: "b", Gen: 10}
	first := state.Fence{
		ID: 5, Target: ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}, Confirmed: 11, Evidence: &state.Evidence{Kind: state.Rebooted},
		Devices: []state.FenceDevice{{ID: "d"}},
		Attempts: []state.Attempt{
			{Device: "d", Op: fencing.OpOff, End: 9, Settled: 20, Struck: 20, Report: &fencing.Report{Outcome: fencing.OutcomeFailed, Sent: 1}}},
	}
	for want, second := range map[bool]state.Fence{
		true:  {ID: 15, Target: boot},
		false: {ID: 15, Target: boot, Confirmed: 16, Evidence: &state.Evidence{Kind: state.Human}},
	} {
		s := &state.State{Format: state.Format, Nodes: []state.Node{{Name: "n1", Up: boot}}, Fences: []state.Fence{first, second}}
		pending, _ := PendingPowerOn(s, &s.Fences[0])
		if _, alone := PowerToRestore(s, "n1"); (pending != "") != want || (alone != nil) != want {
			t.Errorf("the leader uses %q and a node without quorum uses %v, want a power-on: %t", pending, alone, want)
		}
	}
}
