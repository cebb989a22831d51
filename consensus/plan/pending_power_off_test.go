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
			{Device: "d", Op: fencing.OpOff, End: 9, Settled: 20, LaterBootLostAt: 20, Report: &fencing.Report{Outcome: fencing.OutcomeFailed, Sent: 1}}},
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

// TestNodeWithDataIsNotWoken checks that a node without quorum does not power on a peer that may be hibernating with data that
// another node has taken over.
func TestNodeWithDataIsNotWoken(t *testing.T) {
	boot := ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}
	unknown := state.Attempt{N: 1, Device: "d", Op: fencing.OpOff, Begin: 6}
	foundOff := state.Attempt{N: 2, Device: "d", Op: fencing.OpOff, Begin: 7, End: 8,
		Report: &fencing.Report{Outcome: fencing.OutcomeOff, AlreadyOff: true}}
	for what, c := range map[string]struct {
		fence    state.Fence
		watchdog *state.WatchdogConfig
		want     bool // whether a node with data is powered on
	}{
		"no failover can have happened":      {fence: state.Fence{Attempts: []state.Attempt{unknown}}, want: true},
		"another attempt found it off":       {fence: state.Fence{Attempts: []state.Attempt{unknown, foundOff}}},
		"the watchdog's time may have ended": {fence: state.Fence{Attempts: []state.Attempt{unknown}}, watchdog: &state.WatchdogConfig{}},
		"the watchdog's time has ended": {
			fence: state.Fence{Attempts: []state.Attempt{unknown}, Confirmed: 9, Evidence: &state.Evidence{Kind: state.ByWatchdog}},
		},
	} {
		for _, r := range []state.ResourceConfig{{ID: "data"}, {ID: "stateless", MayRunTwice: true}} {
			c.fence.ID, c.fence.Target, c.fence.Devices = 5, boot, []state.FenceDevice{{ID: "d"}}
			s := &state.State{Format: state.Format, Nodes: []state.Node{{Name: "n1", Up: boot}}, Fences: []state.Fence{c.fence}}
			s.Config.Nodes = []state.NodeConfig{{Name: "n1", Watchdog: c.watchdog}}
			s.Config.Groups = []state.GroupConfig{{Name: "g", Nodes: []ids.Node{"n1"}, Resources: []state.ResourceConfig{r}}}
			if _, device := PowerToRestore(s, "n1"); (device != nil) != (c.want || r.MayRunTwice) {
				t.Errorf("%s, with resource %s: the node is powered on: %t", what, r.ID, device != nil)
			}
		}
	}
}
