package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
)

// DescribePowerConflict explains why a power command for node n would conflict with another one, or returns "" if it
// would not (rule 16). It always returns "" before format 8.
//
// A machine must not be switched off and on at the same time: consecutive off readings from two outlets prove
// nothing if an earlier fence switches the first one on again. Several devices may be switched in the same
// direction in parallel. A power-off that takes effect after its attempt has ended only costs the machine
// another boot; see [State.LatePowerOff].
func (s *State) DescribePowerConflict(n ids.Node, op fencing.Op) string {
	if !s.Has(rulePowerCommandOrder) {
		return ""
	}
	for i := range s.Fences {
		f := &s.Fences[i]
		if f.Target.Node != n {
			continue
		}
		if op == fencing.OpOn && f.IsOpen() {
			return string(n) + " is marked for fencing"
		}
		for _, a := range f.Attempts {
			if a.Op != op && (a.End == 0 || a.Op == fencing.OpOn && a.mayTakeEffect() && f.HasOtherDevicesInLevel(a.Device)) {
				return "a power-" + string(a.Op) + " command may still take effect on " + string(n)
			}
		}
	}
	return ""
}

// HasOtherDevicesInLevel reports whether other devices in the same level must also be off for the machine to be off. If
// there are none, a delayed power-on is harmless, because the machine was completely off and simply boots
// again.
func (f *Fence) HasOtherDevicesInLevel(device string) bool {
	d := (&NodeConfig{Fence: f.Devices}).Device(device)
	return d != nil && slices.ContainsFunc(f.Devices, func(o FenceDevice) bool { return o.ID != d.ID && o.Level == d.Level })
}

// mayTakeEffect reports whether the attempt's power command may still take effect. That is the case until the
// attempt ends. If it sent a command but did not read back the requested state, it remains the case until the
// attempt is settled. The same applies if the machine did not stay off.
func (a Attempt) mayTakeEffect() bool {
	if a.End == 0 || a.Report == nil {
		return true
	}
	if a.PowerReturned {
		return a.Settled == 0
	}
	done := fencing.OutcomeOff
	if a.Op == fencing.OpOn {
		done = fencing.OutcomeOn
	}
	return a.Settled == 0 && a.Report.Sent > 0 && a.Report.Outcome != done
}

// MayStillPowerOff reports whether a is a power-off attempt whose command may still take effect.
func (a Attempt) MayStillPowerOff() bool { return a.Op == fencing.OpOff && a.mayTakeEffect() }

// IsAttemptUnsettled reports whether the leader must still wait for attempt a to end or for its command to expire.
// Before format 8, a power-on command is considered finished as soon as its attempt has ended.
func (s *State) IsAttemptUnsettled(a Attempt) bool {
	return a.End == 0 || a.MayStillPowerOff() || s.Has(rulePowerCommandOrder) && a.mayTakeEffect()
}

// HasPendingPowerOff reports whether a power-off command for node n may still take effect. While it may,
// [State.IsBarredByPowerOff] limits the groups that the node can be granted (rule 16).
func (s *State) HasPendingPowerOff(n ids.Node) bool {
	for i := range s.Fences {
		if s.Fences[i].Target.Node != n {
			continue
		}
		for _, a := range s.Fences[i].Attempts {
			if a.MayStillPowerOff() {
				return true
			}
		}
	}
	return false
}

// hasTargetRestarted reports whether the machine of the confirmed fence f is presumably running again, because
// another boot has announced itself or the power was restored. It is always false before format 8.
func (s *State) hasTargetRestarted(f *Fence) bool {
	n := s.Node(f.Target.Node)
	return s.Has(rulePowerCommandOrder) && !f.IsOpen() && n != nil && (n.Up.Boot != f.Target.Boot ||
		slices.ContainsFunc(f.Attempts, func(a Attempt) bool { return a.Report != nil && a.Report.Outcome == fencing.OutcomeOn }))
}

// LatePowerOff returns the attempt whose command may have powered off a later boot than its target, or nil.
// That boot was unreachable when the command finished or expired, and the node has not announced itself since.
func (s *State) LatePowerOff(f *Fence) *Attempt {
	n := s.Node(f.Target.Node)
	for i := range f.Attempts {
		if a := &f.Attempts[i]; n != nil && !n.Left && a.LaterBootLostAt > n.Up.Gen && f.DeviceOf(a) != nil {
			return a
		}
	}
	return nil
}

// countPendingPowerOffs counts the power-off attempts whose command may still take effect. trimAttempts never
// removes these.
func countPendingPowerOffs(f *Fence) int {
	n := 0
	for _, a := range f.Attempts {
		if a.MayStillPowerOff() {
			n++
		}
	}
	return n
}

// countInFlight counts the attempts that have begun but not ended.
func countInFlight(f *Fence) int {
	n := 0
	for _, a := range f.Attempts {
		if a.End == 0 {
			n++
		}
	}
	return n
}
