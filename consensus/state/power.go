package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
)

// PowerConflict says why a power command would cross another one of the same machine, or "". A machine is switched off or on,
// never both at a time: two outlets that are read off one after the other prove nothing where an earlier fence switches
// the first on again. Several may be switched the same way side by side. A power-off that comes late, after its attempt has
// ended, costs the machine one more boot (LatePowerOff).
func (s *State) PowerConflict(n ids.Node, op fencing.Op) string {
	if !s.FormatEnabled(8) {
		return ""
	}
	for i := range s.Fences {
		f := &s.Fences[i]
		if f.Target.Node != n {
			continue
		}
		if op == fencing.OpOn && f.Open() {
			return string(n) + " is marked for fencing"
		}
		for _, a := range f.Attempts {
			if a.Op != op && (a.End == 0 || a.Op == fencing.OpOn && a.mayTakeEffect() && f.SharesLevel(a.Device)) {
				return "a power-" + string(a.Op) + " command may still take effect on " + string(n)
			}
		}
	}
	return ""
}

// SharesLevel reports whether other fence devices than this one have to be off, too, for the machine to be off. Where there are
// none a late power-on does no harm: the machine was off, and begins anew.
func (f *Fence) SharesLevel(device string) bool {
	d := (&NodeConfig{Fence: f.Devices}).Device(device)
	return d != nil && slices.ContainsFunc(f.Devices, func(o FenceDevice) bool { return o.ID != d.ID && o.Level == d.Level })
}

// mayTakeEffect reports whether the attempt's power command may still take effect: the attempt has not ended, or it ended with
// a command sent that was not read back, and that is not settled yet.
func (a Attempt) mayTakeEffect() bool {
	if a.End == 0 || a.Report == nil {
		return true
	}
	done := fencing.OutcomeOff
	if a.Op == fencing.OpOn {
		done = fencing.OutcomeOn
	}
	return a.Settled == 0 && a.Report.Sent > 0 && a.Report.Outcome != done
}

// MayStillPowerOff reports whether the attempt's power-off may still take effect.
func (a Attempt) MayStillPowerOff() bool { return a.Op == fencing.OpOff && a.mayTakeEffect() }

// Unsettled reports whether the leader still has to wait for the end of an attempt, or of what it may have on its way.
// Before format 8 a power-on counted as over when its attempt was.
func (s *State) Unsettled(a Attempt) bool {
	return a.End == 0 || a.MayStillPowerOff() || s.FormatEnabled(8) && a.mayTakeEffect()
}

// HasPendingPowerOff reports whether a power-off attempt against the node may still strike: its command may
// be on its way, so no boot of that node may own anything (rule 16).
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

// hasTargetRestarted reports whether the machine of a fence runs again by all that is known: another boot of it was up, or it was
// switched on.
func (s *State) hasTargetRestarted(f *Fence) bool {
	n := s.Node(f.Target.Node)
	return s.FormatEnabled(8) && !f.Open() && n != nil && (n.Up.Boot != f.Target.Boot ||
		slices.ContainsFunc(f.Attempts, func(a Attempt) bool { return a.Report != nil && a.Report.Outcome == fencing.OutcomeOn }))
}

// LatePowerOff returns the attempt whose command may have switched off a later boot than the one it was for, or nil: that boot
// was silent when the command was over, and none has announced itself since.
func (s *State) LatePowerOff(f *Fence) *Attempt {
	n := s.Node(f.Target.Node)
	for i := range f.Attempts {
		if a := &f.Attempts[i]; n != nil && !n.Left && a.Struck > n.Up.Gen && f.DeviceOf(a) != nil {
			return a
		}
	}
	return nil
}

// countPendingPowerOffs counts the attempts whose command may still take effect: none of them is ever forgotten.
func countPendingPowerOffs(f *Fence) int {
	n := 0
	for _, a := range f.Attempts {
		if a.MayStillPowerOff() {
			n++
		}
	}
	return n
}

// countInFlight counts the attempts that have begun and not ended.
func countInFlight(f *Fence) int {
	n := 0
	for _, a := range f.Attempts {
		if a.End == 0 {
			n++
		}
	}
	return n
}
