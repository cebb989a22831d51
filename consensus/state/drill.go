package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// checkDrill refuses a drill unless an operator requested it and nothing depends on the node, because a drill
// cuts the power of a healthy machine.
func (c applyContext) checkDrill(n *Node, cmd FenceIntent) Result {
	if cmd.Drill == "" {
		return Result{}
	}
	deny := func(what, why string) Result { return refuse(reason.RefusedOpen, "what", what, "why", why) }
	nc := c.s.Config.Node(n.Name)
	switch {
	case !c.has(ruleFenceDrill):
		return Result{Refused: c.s.MissingRuleReason("a drill of a fence device", ruleFenceDrill)}
	case nc == nil || nc.Device(cmd.Drill) == nil:
		return refuse(reason.RefusedUnknown, "what", "fence device", "name", clip(cmd.Drill))
	case cmd.Operator == "":
		return refuse(reason.RefusedIdle, "node", string(n.Name))
	case !c.s.Drain.IsZero() && c.s.Drain.Node != n.Name:
		return Result{Refused: c.s.Drain.HeldReason()}
	case !n.Standby:
		return deny("the state of the node", string(n.Name)+" is not on standby")
	case len(c.s.OwningBoots(n.Name)) > 0:
		return deny("the current group assignments", string(n.Name)+" still has groups")
	case slices.ContainsFunc(c.s.Fences, func(f Fence) bool { return f.IsOpen() }):
		return deny("an open fence", "a drill cannot start until it is confirmed")
	case c.s.HasPendingPowerOff(n.Name):
		return deny("a pending power command", "it may still take effect on "+string(n.Name))
	}
	return Result{}
}

// selectDevices returns the devices in all that the fence uses. A drill uses only the level of the tested
// device, and any other fence uses all devices. If the tested device is no longer configured, the remaining
// devices must confirm the fence, so all are returned.
func (f *Fence) selectDevices(all []FenceDevice) []FenceDevice {
	d := (&NodeConfig{Fence: all}).Device(f.Drill)
	if f.Drill == "" || d == nil {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(o FenceDevice) bool { return o.Level != d.Level })
}

// recordBootAfterDrill records when the target of a drill announced its new boot.
func (c applyContext) recordBootAfterDrill(up NodeUp) {
	for i := range c.s.Fences {
		f := &c.s.Fences[i]
		if f.Drill != "" && f.PoweredOnAt == 0 && f.Target.Node == up.Node && f.Target.Boot != up.Boot {
			c.mutableFence(f.ID).PoweredOnAt = c.at
		}
	}
}

// DrillFailed reports whether a power-off attempt of the fence ended without the device reporting off.
func (f *Fence) DrillFailed() bool {
	return slices.ContainsFunc(f.Attempts, func(a Attempt) bool {
		return a.Op == fencing.OpOff && a.Report != nil && a.Report.Outcome != fencing.OutcomeOff
	})
}
