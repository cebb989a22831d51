package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// poweredOffDevices lists the fence devices that switched the machine off, the last one first. Where the watchdog's bound was
// over first, a power command may have switched it off all the same. A human's word says to leave it off, and so does a
// machine that was off before. Neither was said of a later boot, which a slow device has hit.
func poweredOffDevices(s *state.State, fe *state.Fence) []string {
	if fe.Evidence == nil || wasAlreadyOff(fe) {
		return nil
	}
	var devices []string
	found := "" // the device that found it off: the answer to another one's command may have been lost
	for _, a := range slices.Backward(fe.Attempts) {
		if !reportsOff(a) || fe.DeviceOf(&a) == nil || slices.Contains(devices, a.Device) {
			continue
		}
		if slices.ContainsFunc(fe.Attempts, func(b state.Attempt) bool { return b.Device == a.Device && didPowerOff(b) }) {
			devices = append(devices, a.Device)
		} else if found == "" || a.N == fe.Evidence.Attempt {
			found = a.Device
		}
	}
	if k := fe.Evidence.Kind; k != state.PowerOff && k != state.ByWatchdog {
		if n := s.Node(fe.Target.Node); !s.FormatEnabled(8) || n == nil || n.Up.Boot == fe.Target.Boot {
			return nil
		}
		return devices
	}
	if len(devices) == 0 && found != "" {
		devices = append(devices, found)
	}
	return devices
}

func reportsOff(a state.Attempt) bool {
	return a.Op == fencing.OpOff && a.Report != nil && a.Report.Outcome == fencing.OutcomeOff
}

// wasAlreadyOff reports whether the machine was off before any command of its fence: somebody switched it off, or it
// hibernates. What the fence did not switch off it does not switch on: a machine that hibernated would go on with
// file systems mounted that another node has written to since. An attempt that sent its command and lost the answer
// did it, where the next one finds the machine off.
func wasAlreadyOff(fe *state.Fence) bool {
	return fe.Evidence != nil && (fe.Evidence.Kind == state.PowerOff || fe.Evidence.Kind == state.ByWatchdog) &&
		slices.ContainsFunc(fe.Attempts, reportsOff) && !slices.ContainsFunc(fe.Attempts, didPowerOff)
}

// didPowerOff reports whether an attempt switched something off. A device that was corrected since may have been another
// machine's.
func didPowerOff(a state.Attempt) bool {
	r := a.Report
	return a.Op == fencing.OpOff && r != nil && r.Sent > 0 && !r.AlreadyOff &&
		(!a.Former || r.Identity == fencing.IdentityMatched)
}

// PendingPowerOn reports whether something that was powered off by a fence still waits to be switched on again, by which
// fence device, and how often that was tried. It follows from the log alone: whoever leads next owes it too. A machine
// that is back has power, but may have two power supplies. A command that came late may have hit the next boot.
func PendingPowerOn(s *state.State, fe *state.Fence) (device string, tries int) {
	n := s.Node(fe.Target.Node)
	if n == nil || fe.Open() {
		return "", 0
	}
	if late := s.LatePowerOff(fe); late != nil {
		if tries, on := powerOnAttempts(fe, late.Device, late.Struck); !on {
			return late.Device, tries
		}
	}
	dark, back := fe.PoweredOffDevices(), s.HasBootedSincePowerOff(fe)
	for _, dev := range poweredOffDevices(s, fe) {
		if slices.Contains(dark, dev) && !isSupersededByLaterFence(s, fe, dev) && (!back || s.FormatEnabled(7) && fe.SharesLevel(dev)) {
			tries, _ := powerOnAttempts(fe, dev, 0)
			return dev, tries
		}
	}
	return "", 0
}

// powerOnAttempts counts the attempts to switch a machine on by a fence device since an entry of the log, and reports whether
// it was read on after one.
func powerOnAttempts(fe *state.Fence, dev string, since uint64) (tries int, on bool) {
	for _, a := range fe.Attempts {
		if a.Op == fencing.OpOn && a.Device == dev && a.Begin > since {
			tries++
			on = on || a.Report != nil && a.Report.Outcome == fencing.OutcomeOn
		}
	}
	return tries, on
}

// powerOnFailure says why the machine of a fence could not be switched on again, or "".
func powerOnFailure(s *state.State, fe *state.Fence) string {
	dev, _ := PendingPowerOn(s, fe)
	for _, a := range slices.Backward(fe.Attempts) {
		if a.Op == fencing.OpOn && a.Device == dev && a.Report != nil {
			return cmp.Or(a.Report.Detail, string(a.Report.Outcome))
		}
	}
	return ""
}

// PowerToRestore returns the fence device by which a node may have lost its power, by the log of a node that is left alone: its newest
// fence has switched it off, or its command may still have struck. Nil for none, and where it has two power supplies: to
// switch one on could spoil the proof of others.
func PowerToRestore(s *state.State, n ids.Node) (*state.Fence, *state.FenceDevice) {
	for i := range slices.Backward(s.Fences) {
		fe := &s.Fences[i]
		if fe.Target.Node != n {
			continue
		}
		if fe.Evidence != nil && fe.Evidence.Kind == state.Human || wasAlreadyOff(fe) {
			return nil, nil
		}
		owed, _ := PendingPowerOn(s, fe)
		for _, a := range slices.Backward(fe.Attempts) {
			d := fe.DeviceOf(&a)
			if d != nil && (a.Device == owed || a.MayStillPowerOff() || fe.Open() && didPowerOff(a)) && !fe.SharesLevel(a.Device) {
				return fe, d
			}
		}
		return nil, nil
	}
	return nil, nil
}

// isSupersededByLaterFence reports whether a later fence of the node has the last word on a fence device: it has switched it off itself,
// or leaves the machine off.
func isSupersededByLaterFence(s *state.State, fe *state.Fence, dev string) bool {
	return slices.ContainsFunc(s.Fences, func(o state.Fence) bool {
		if !s.FormatEnabled(8) || o.ID <= fe.ID || o.Target.Node != fe.Target.Node || o.Open() {
			return false
		}
		return o.Evidence.Kind == state.Human || wasAlreadyOff(&o) ||
			slices.ContainsFunc(o.Attempts, func(a state.Attempt) bool { return a.Device == dev && didPowerOff(a) })
	})
}

// powerOnOps switches a node that was powered off on again, in the background of the takeover.
func powerOnOps(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence) []Op {
	dev, tries := PendingPowerOn(&s, fe)
	isInProgress := func(a state.Attempt) bool { return a.End == 0 }
	if dev == "" || slices.ContainsFunc(fe.Attempts, isInProgress) || s.PowerConflict(fe.Target.Node, fencing.OpOn) != "" {
		return nil
	}
	if x.fact.Ever && !x.fact.Silent && x.fact.Boot != fe.Target.Boot && !s.HasBootedSincePowerOff(fe) {
		return nil // it is back already and about to announce itself
	}
	if ff := f.fence(fe.ID); tries > 0 && ff.SinceEnd < fenceBackoff(tries) {
		return nil
	}
	exec := chooseExecutor(f, v, fe.Target.Node, dev, tries)
	if exec == "" {
		return nil
	}
	return beginAttemptOps(fe, dev, exec, fencing.OpOn)
}
