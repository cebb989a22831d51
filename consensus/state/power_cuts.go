package state

import (
	"slices"
	"strings"
	"time"
)

// PowerCut is the newest proof that a fence device cuts the power of its node. Fences are forgotten one day; this is not.
type PowerCut struct {
	Device string `json:"device"`
	Fence  uint64 `json:"fence"`
	At     int64  `json:"at"` // wall clock at which it was read off, ms; display only
	// Took is the time from the command until the machine was read off twice.
	Took time.Duration `json:"took"`
}

// maxSilenceDelay is how soon after it was read off a machine must have fallen silent. One that talked on and died later did
// not die of that device.
const maxSilenceDelay = 10 * time.Second

// ProvesPowerCut reports whether an attempt was seen to cut the power: its device was told to, the machine was on before, off
// after it, and silent.
func (s *State) ProvesPowerCut(f *Fence, a Attempt) bool {
	if !f.ProvesOff(a) || a.Report.Sent == 0 || a.Report.AlreadyOff || f.Evidence == nil || f.Evidence.Kind == Rebooted {
		return false
	}
	last, end := a.DoneAt, a.End // of several power supplies the last one counts
	for _, o := range f.Attempts {
		if f.ProvesOff(o) {
			last, end = max(last, o.DoneAt), max(end, o.End)
		}
	}
	if s.FormatEnabled(8) {
		return end > f.Confirmed || f.Evidence.Kind == PowerOff && f.Evidence.Waited <= f.Drain+maxSilenceDelay
	}
	return f.DoneAt-last <= (f.Drain + maxSilenceDelay).Milliseconds()
}

// LastPowerCut returns when a fence device of the configuration in force was last seen to cut its node's power, or nil.
func (n *Node) LastPowerCut(device string) *PowerCut {
	for i := range n.Cuts {
		if n.Cuts[i].Device == device {
			return &n.Cuts[i]
		}
	}
	return nil
}

// recordPowerCuts remembers what a fence that is over has shown of its fence devices.
func (c applyContext) recordPowerCuts(fence uint64) {
	f := c.s.Fence(fence)
	if !c.formatEnabled(7) || f.Open() {
		return
	}
	n, nc := c.s.Node(f.Target.Node), c.s.Config.Node(f.Target.Node)
	if n == nil || nc == nil || f.ID < n.Admitted {
		return
	}
	for _, a := range f.Attempts {
		if !c.s.ProvesPowerCut(f, a) {
			continue
		}
		device := nc.findEquivalentDevice(f.DeviceOf(&a))
		if device == nil {
			continue
		}
		cut := PowerCut{Device: device.ID, Fence: f.ID, At: a.DoneAt, Took: a.Report.Power}
		if old := n.LastPowerCut(cut.Device); old != nil && (old.Fence > cut.Fence || *old == cut) {
			continue
		}
		n = c.mutableNode(n.Name)
		n.Cuts = slices.DeleteFunc(slices.Clone(n.Cuts), func(o PowerCut) bool { return o.Device == cut.Device })
		n.Cuts = append(n.Cuts, cut)
		slices.SortFunc(n.Cuts, func(a, b PowerCut) int { return strings.Compare(a.Device, b.Device) })
	}
}

// reconcilePowerCuts forgets the fence devices that left the configuration or changed, and follows those that have another id.
func (c applyContext) reconcilePowerCuts(was *Config) {
	for i := range c.s.Nodes {
		n := &c.s.Nodes[i]
		old, now := was.Node(n.Name), c.s.Config.Node(n.Name)
		var reserved []PowerCut
		for _, cut := range n.Cuts {
			if old == nil || now == nil {
				break
			}
			device := now.findEquivalentDevice(old.Device(cut.Device))
			if device == nil || slices.ContainsFunc(reserved, func(o PowerCut) bool { return o.Device == device.ID }) {
				continue
			}
			cut.Device = device.ID
			reserved = append(reserved, cut)
		}
		slices.SortFunc(reserved, func(a, b PowerCut) int { return strings.Compare(a.Device, b.Device) })
		if !slices.Equal(reserved, n.Cuts) {
			c.mutableNode(n.Name).Cuts = reserved
		}
	}
}

// findEquivalentDevice returns the fence device of a node that has the options of d, first that of its id; nil for none.
func (n *NodeConfig) findEquivalentDevice(d *FenceDevice) *FenceDevice {
	if d == nil {
		return nil
	}
	if sameID := n.Device(d.ID); sameID != nil && sameID.SameOptions(*d) {
		return sameID
	}
	if i := slices.IndexFunc(n.Fence, d.SameOptions); i >= 0 {
		return &n.Fence[i]
	}
	return nil
}
