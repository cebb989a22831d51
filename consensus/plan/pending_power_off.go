package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// agentDeviceKind is the kind of a fence device that runs an external fence agent.
const agentDeviceKind = "agent"

// isPowerOffWorthRisking reports whether using node n now is better than waiting for its pending power-offs.
//
// It is not while an attempt is within its deadline, because that attempt will probably succeed. Nor is it with a
// fence agent. If the command hits an owner, a second fence must confirm a machine that is already off, which many
// agents cannot do, so a limited wait would turn into one for an operator.
func isPowerOffWorthRisking(s *state.State, f Facts, n ids.Node) bool {
	for i := range s.Fences {
		fe := &s.Fences[i]
		for _, a := range fe.Attempts {
			if fe.Target.Node != n || !a.MayStillPowerOff() {
				continue
			}
			inProgress := a.End == 0 && !slices.Contains(f.fence(fe.ID).Overdue, a.N)
			if d := fe.DeviceOf(&a); inProgress || d == nil || d.Other != nil && d.Other.Kind == agentDeviceKind {
				return false
			}
		}
	}
	return true
}

// mayHavePoweredOff reports whether fence fe finished powering its machine off after the given later incarnation had
// announced itself. That explains why a fence of that incarnation found the machine already off.
func mayHavePoweredOff(s *state.State, fe *state.Fence, later ids.Incarnation) bool {
	return slices.ContainsFunc(fe.Attempts, func(a state.Attempt) bool {
		return reportsOff(a) && didPowerOff(a) && a.End > later.Gen
	})
}

// awaitsPowerOn reports whether a fence will power node n on, now or when its pending power-off has expired. The
// machine is then not left off, even if a later fence found it already off.
func awaitsPowerOn(s *state.State, n ids.Node) bool {
	if s.Node(n) == nil || isConfirmedDownByOperator(s, s.Node(n)) {
		return false
	}
	return slices.ContainsFunc(s.Fences, func(fe state.Fence) bool {
		if fe.Target.Node != n || fe.Target.Boot == s.Node(n).Up.Boot {
			return false
		}
		device, _ := PendingPowerOn(s, &fe)
		return device != "" || slices.ContainsFunc(fe.Attempts, state.Attempt.MayStillPowerOff)
	})
}
