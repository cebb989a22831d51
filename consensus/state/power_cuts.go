package state

import (
	"slices"
	"strings"
	"time"
)

// PowerCut records the latest evidence that a fence device cuts the power of its node. It outlives the fence,
// which is eventually removed from the history.
type PowerCut struct {
	Device string `json:"device"`
	Fence  uint64 `json:"fence"`
	At     int64  `json:"at"` // time of the off reading in Unix ms; display only
	// Took is the time from sending the command to the second off reading.
	Took time.Duration `json:"took"`
}

// maxSilenceDelay is how soon after an off reading the machine must have stopped responding. If it went down
// later than that, the device was not the cause.
const maxSilenceDelay = 10 * time.Second

// ProvesPowerCut reports whether attempt a demonstrably cut the power: the command was sent, the machine was on
// before and off afterward, and it stopped responding.
func (s *State) ProvesPowerCut(f *Fence, a Attempt) bool {
	if f.Survived || !f.ProvesOff(a) || a.Report.Sent == 0 || a.Report.AlreadyOff || f.Evidence == nil || f.Evidence.Kind == Rebooted {
		return false
	}
	last, end := a.DoneAt, a.End // With several power supplies, the last one to go off matters.
	for _, o := range f.Attempts {
		if f.ProvesOff(o) {
			last, end = max(last, o.DoneAt), max(end, o.End)
		}
	}
	if s.Has(ruleTimedByEntries) {
		return end > f.Confirmed || f.Evidence.Kind == PowerOff && f.Evidence.Waited <= f.Drain+maxSilenceDelay
	}
	return f.DoneAt-last <= (f.Drain + maxSilenceDelay).Milliseconds()
}

// LastPowerCut returns the latest power cut by the given device of the current configuration, or nil if none
// was observed.
func (n *Node) LastPowerCut(device string) *PowerCut {
	for i := range n.PowerCuts {
		if n.PowerCuts[i].Device == device {
			return &n.PowerCuts[i]
		}
	}
	return nil
}

// recordPowerCuts updates Node.PowerCuts from the attempts of a confirmed fence.
func (c applyContext) recordPowerCuts(fence uint64) {
	f := c.s.Fence(fence)
	if !c.has(rulePowerCutRecords) || f.IsOpen() {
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
		n.PowerCuts = slices.DeleteFunc(slices.Clone(n.PowerCuts), func(o PowerCut) bool { return o.Device == cut.Device })
		n.PowerCuts = append(n.PowerCuts, cut)
		slices.SortFunc(n.PowerCuts, func(a, b PowerCut) int { return strings.Compare(a.Device, b.Device) })
	}
}

// reconcilePowerCuts updates Node.PowerCuts after the configuration has changed from was. It drops the records of
// devices that were removed or reconfigured, and renames those of devices whose ID has changed.
func (c applyContext) reconcilePowerCuts(was *Config) {
	for i := range c.s.Nodes {
		n := &c.s.Nodes[i]
		old, now := was.Node(n.Name), c.s.Config.Node(n.Name)
		var kept []PowerCut
		for _, cut := range n.PowerCuts {
			if old == nil || now == nil {
				break
			}
			device := now.findEquivalentDevice(old.Device(cut.Device))
			if device == nil || slices.ContainsFunc(kept, func(o PowerCut) bool { return o.Device == device.ID }) {
				continue
			}
			cut.Device = device.ID
			kept = append(kept, cut)
		}
		slices.SortFunc(kept, func(a, b PowerCut) int { return strings.Compare(a.Device, b.Device) })
		if !slices.Equal(kept, n.PowerCuts) {
			c.mutableNode(n.Name).PowerCuts = kept
		}
	}
}

// findEquivalentDevice returns the node's fence device that has the same options as d, preferring the one with
// d's ID. It returns nil if there is none or d is nil.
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
