package state

import (
	"reflect"
	"slices"

	"github.com/picket-ha/picket/fencing"
)

// refreshFenceDevices updates the devices of every open fence from the current configuration. A fence whose
// target is missing from the configuration keeps its devices.
//
// An attempt whose device was removed or reconfigured is marked as Former and no longer proves anything. IDs
// such as "ipmi-1" are reassigned, an address may lead to a different machine, and an operator's assertion that
// a device belongs to the node does not cover earlier readings.
func (c applyContext) refreshFenceDevices() {
	if !c.has(ruleDevicesFollowConfig) {
		return
	}
	for i := range c.s.Fences {
		f, nc := &c.s.Fences[i], c.s.Config.Node(c.s.Fences[i].Target.Node)
		if !f.IsOpen() || nc == nil || slices.EqualFunc(f.Devices, f.selectDevices(nc.Fence), sameDevice) {
			continue
		}
		devices := f.selectDevices(nc.Fence)
		f = c.mutableFence(f.ID)
		f.Attempts = slices.Clone(f.Attempts)
		for j := range f.Attempts {
			a := &f.Attempts[j]
			was, is := f.DeviceOf(a), (&NodeConfig{Fence: devices}).Device(a.Device)
			a.Former = was == nil || is == nil || !was.SameOptions(*is)
		}
		f.Devices, f.Corrected = slices.Clone(devices), f.Begun
	}
}

// DeviceOf returns the fence device that attempt a used. It returns nil if the fence no longer has that device,
// in which case the attempt proves nothing.
func (f *Fence) DeviceOf(a *Attempt) *FenceDevice {
	if a.Former {
		return nil
	}
	return (&NodeConfig{Fence: f.Devices}).Device(a.Device)
}

// PoweredOffDevices returns the IDs of the devices whose latest reading in this fence is off, most recent
// first. All of them must be switched on again, because a machine with two power supplies needs both.
func (f *Fence) PoweredOffDevices() []string {
	var seen, out []string
	for i := len(f.Attempts) - 1; i >= 0; i-- {
		a := &f.Attempts[i]
		if a.Report == nil || f.DeviceOf(a) == nil || slices.Contains(seen, a.Device) {
			continue
		}
		switch a.Report.Outcome {
		case fencing.OutcomeOff:
			out = append(out, a.Device)
		case fencing.OutcomeOn:
		default:
			continue
		}
		seen = append(seen, a.Device)
	}
	return out
}

// HasBootedSincePowerOff reports whether a new boot of the target's machine has announced itself since f
// powered it off. Before format 7, any later boot counts.
func (s *State) HasBootedSincePowerOff(f *Fence) bool {
	n := s.Node(f.Target.Node)
	if n == nil || n.Up.Boot == f.Target.Boot {
		return false
	}
	return !s.Has(rulePowerOnEachDevice) || n.Up.Gen > f.lastPowerOffIndex()
}

// lastPowerOffIndex returns the log index at which the latest successful power-off attempt ended, or 0 if there
// is none.
func (f *Fence) lastPowerOffIndex() uint64 {
	at := uint64(0)
	for _, a := range f.Attempts {
		if a.Op == fencing.OpOff && a.Report != nil && a.Report.Outcome == fencing.OutcomeOff {
			at = max(at, a.End)
		}
	}
	return at
}

// IsPoweredOff reports whether a fence device reported the node's machine as off and the node has not announced
// itself since.
func (s *State) IsPoweredOff(n *Node) bool {
	return slices.ContainsFunc(s.Fences, func(f Fence) bool { return f.Target.Node == n.Name && f.lastPowerOffIndex() > n.Up.Gen })
}

// checkStepDevices checks that only a new configuration or format changes the devices of a fence, and that no
// attempt is attributed to a device other than the one that it used.
func checkStepDevices(old, new State, cmd Command) []Violation {
	var v []Violation
	for i := range new.Fences {
		n := &new.Fences[i]
		o := old.Fence(n.ID)
		if o == nil {
			continue
		}
		_, isRaise := cmd.(Raise)
		_, isMigrate := cmd.(Migrate)
		mayChange := (ReplacesConfig(cmd) || isRaise || isMigrate) && o.IsOpen() && new.Has(ruleDevicesFollowConfig)
		if !mayChange && !slices.EqualFunc(o.Devices, n.Devices, sameDevice) {
			v = append(v, Violation{"rule 11", "the fence devices of a fence of " + string(n.Target.Node) + " changed"})
		}
		for j := range n.Attempts {
			a := &n.Attempts[j]
			k := slices.IndexFunc(o.Attempts, func(x Attempt) bool { return x.N == a.N })
			if k < 0 {
				continue
			}
			was, is := o.DeviceOf(&o.Attempts[k]), n.DeviceOf(a)
			if is != nil && (was == nil || !was.SameOptions(*is)) {
				why := "attempt " + itoa(uint64(a.N)) + " is attributed to a different fence device"
				v = append(v, Violation{"rule 11", why})
			}
		}
	}
	return v
}

// sameDevice reports whether a and b are equal, including their IDs and levels.
func sameDevice(a, b FenceDevice) bool { return reflect.DeepEqual(a, b) }
