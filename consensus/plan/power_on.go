package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// poweredOffDevices returns the fence devices that powered off the machine of a confirmed fence, most recent
// first. A power command may have taken effect even if the watchdog bound confirmed the fence first.
//
// It returns nil if the machine was already off before the fence, because such a machine is left off. It also
// returns nil if the fence was confirmed in another way, such as by an operator, unless a later boot has
// announced itself. That confirmation does not apply to the later boot, which a slow device may have powered
// off.
func poweredOffDevices(s *state.State, fe *state.Fence) []string {
	if fe.Evidence == nil || wasAlreadyOff(fe) {
		return nil
	}
	var devices []string
	found := "" // A device that only found the machine off; the reply to another device's command may have been lost.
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
		if n := s.Node(fe.Target.Node); n == nil || n.Up.Boot == fe.Target.Boot {
			return nil
		}
		return devices
	}
	if len(devices) == 0 && found != "" {
		devices = append(devices, found)
	}
	return devices
}

// reportsOff reports whether a is a power-off attempt that ended with the machine read as off.
func reportsOff(a state.Attempt) bool {
	return a.Op == fencing.OpOff && a.Report != nil && a.Report.Outcome == fencing.OutcomeOff
}

// wasAlreadyOff reports whether the machine was off before the fence sent any command, because it had been
// switched off manually or was hibernating. picket does not power such a machine on: if it was hibernating, it
// would resume with file systems mounted that another node has since written to. If an attempt sent its command
// but lost the reply, and the next attempt found the machine off, the fence is considered to have powered it
// off.
func wasAlreadyOff(fe *state.Fence) bool {
	return fe.Evidence != nil && (fe.Evidence.Kind == state.PowerOff || fe.Evidence.Kind == state.ByWatchdog) &&
		slices.ContainsFunc(fe.Attempts, reportsOff) && !slices.ContainsFunc(fe.Attempts, didPowerOff)
}

// didPowerOff reports whether an attempt sent a power-off command to a machine that was not already off. If the
// device's configuration has been corrected since, it may have belonged to another machine, so the attempt
// counts only if the identity matched.
func didPowerOff(a state.Attempt) bool {
	r := a.Report
	return a.Op == fencing.OpOff && r != nil && r.Sent > 0 && !r.AlreadyOff &&
		(!a.Former || r.Identity == fencing.IdentityMatched)
}

// PendingPowerOn returns a device that the fence switched off and that must still be switched on again, and the
// number of attempts made so far. It returns "" if there is none. The result depends only on the Raft log, so a
// new leader inherits the obligation.
//
// A power-on can be pending even after the node has rejoined: the machine may have a second power supply, or a
// delayed command may have powered off the new boot.
func PendingPowerOn(s *state.State, fe *state.Fence) (device string, tries int) {
	n := s.Node(fe.Target.Node)
	if n == nil || fe.IsOpen() {
		return "", 0
	}
	if late := s.LatePowerOff(fe); late != nil {
		if tries, on := powerOnAttempts(fe, late.Device, late.LaterBootLostAt); !on && !isConfirmedDownByOperator(s, n) {
			return late.Device, tries
		}
	}
	offDevices, rejoined := fe.PoweredOffDevices(), s.HasBootedSincePowerOff(fe)
	for _, dev := range poweredOffDevices(s, fe) {
		if slices.Contains(offDevices, dev) && !isSupersededByLaterFence(s, fe, dev) && (!rejoined || fe.HasOtherDevicesInLevel(dev)) {
			tries, _ := powerOnAttempts(fe, dev, 0)
			return dev, tries
		}
	}
	return "", 0
}

// isConfirmedDownByOperator reports whether an operator has confirmed that the node's newest boot is down. Somebody may
// then be working on the machine.
func isConfirmedDownByOperator(s *state.State, n *state.Node) bool {
	return slices.ContainsFunc(s.Fences, func(f state.Fence) bool {
		return f.Target.SameBoot(n.Up) && f.Evidence != nil && f.Evidence.Kind == state.Human
	})
}

// powerOnAttempts counts the power-on attempts with device dev that began after log index since, and reports
// whether any of them read the machine as on.
func powerOnAttempts(fe *state.Fence, dev string, since uint64) (tries int, on bool) {
	for _, a := range fe.Attempts {
		if a.Op == fencing.OpOn && a.Device == dev && a.Begin > since {
			tries++
			on = on || a.Report != nil && a.Report.Outcome == fencing.OutcomeOn
		}
	}
	return tries, on
}

// powerOnFailure explains why the latest attempt at the fence's pending power-on failed, or returns "" if none
// has failed.
func powerOnFailure(s *state.State, fe *state.Fence) string {
	dev, _ := PendingPowerOn(s, fe)
	for _, a := range slices.Backward(fe.Attempts) {
		if a.Op == fencing.OpOn && a.Device == dev && a.Report != nil {
			return cmp.Or(a.Report.Detail, string(a.Report.Outcome))
		}
	}
	return ""
}

// PowerToRestore returns a fence of node n and the device through which that fence has powered n off, or
// may have done so with a delayed command. A node that is left alone without quorum uses it to power its peer
// back on. The results are nil if there is no such device, if the machine is meant to stay off, or if it has
// several power supplies, because switching one on could invalidate another node's proof.
func PowerToRestore(s *state.State, n ids.Node) (*state.Fence, *state.FenceDevice) {
	for i := range slices.Backward(s.Fences) {
		fe := &s.Fences[i]
		if fe.Target.Node != n {
			continue
		}
		if fe.Evidence != nil && fe.Evidence.Kind == state.Human {
			return nil, nil
		}
		owed, _ := PendingPowerOn(s, fe)
		for _, a := range slices.Backward(fe.Attempts) {
			d := fe.DeviceOf(&a)
			mayBeOff := a.Device == owed || a.MayStillPowerOff() && isSafeToWake(s, fe) || fe.IsOpen() && didPowerOff(a)
			if d != nil && !wasAlreadyOff(fe) && mayBeOff && !fe.HasOtherDevicesInLevel(a.Device) {
				return fe, d
			}
		}
		if !awaitsPowerOn(s, n) { // Otherwise the delayed command of an earlier fence may have caused this one.
			break
		}
	}
	return nil, nil
}

// isSafeToWake reports whether the target of a fence may be powered on although it could be hibernating. That is the case if it
// cannot have had data when it went off, or if no other node can have taken its data over. A node without quorum may not have
// applied the newest entries, so an open fence counts only if it has nothing with which a leader could have confirmed it.
func isSafeToWake(s *state.State, fe *state.Fence) bool {
	n, conf := s.Node(fe.Target.Node), s.Config.Node(fe.Target.Node)
	if n == nil || n.Up.Boot != fe.Target.Boot || !s.MayHoldData(n.Name) { // Rule 16 keeps data away from a later boot.
		return true
	}
	return fe.IsOpen() && !slices.ContainsFunc(fe.Attempts, reportsOff) && (conf == nil || conf.Watchdog == nil)
}

// isSupersededByLaterFence reports whether a later, confirmed fence of the same node is now responsible for
// device dev, because that fence switched the device off itself or leaves the machine off.
func isSupersededByLaterFence(s *state.State, fe *state.Fence, dev string) bool {
	return slices.ContainsFunc(s.Fences, func(o state.Fence) bool {
		if o.ID <= fe.ID || o.Target.Node != fe.Target.Node || o.IsOpen() {
			return false
		}
		return o.Evidence.Kind == state.Human || wasAlreadyOff(&o) && !mayHavePoweredOff(s, fe, o.Target) ||
			slices.ContainsFunc(o.Attempts, func(a state.Attempt) bool { return a.Device == dev && didPowerOff(a) })
	})
}

// powerOnOps returns the operation that powers a fenced node back on, or nil if no attempt should begin now.
// The failover does not wait for it.
func powerOnOps(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence) []Op {
	dev, tries := PendingPowerOn(&s, fe)
	isInProgress := func(a state.Attempt) bool { return a.End == 0 }
	if dev == "" || slices.ContainsFunc(fe.Attempts, isInProgress) || s.DescribePowerConflict(fe.Target.Node, fencing.OpOn) != "" {
		return nil
	}
	if x.fact.Ever && !x.fact.Silent && x.fact.Boot != fe.Target.Boot && !s.HasBootedSincePowerOff(fe) {
		return nil // The node is already back and about to announce itself.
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
