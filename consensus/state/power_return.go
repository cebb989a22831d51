package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
)

// recordPowerReturn is called when the machine of a node turns out to have power. It makes each power-off since the
// node's latest announcement pending again, unless a power-on command explains the return (rule 16).
//
// Many boards cut the power briefly during a reset. A slow device then reports "off" before it has executed the
// command. The reading still proves that the old boot has ended, but the command can hit the next one. A reset does not
// affect the reading of an outlet, and a machine that was already off is expected to be switched on manually.
func (c applyContext) recordPowerReturn(node ids.Node) {
	n := c.s.Node(node)
	if !c.has(rulePowerReturn) || n == nil {
		return
	}
	for _, f := range c.s.Fences {
		if f.Target.Node != node {
			continue
		}
		for i, a := range f.Attempts {
			wentOff := a.Report != nil && a.Report.Outcome == fencing.OutcomeOff && !a.Report.AlreadyOff
			if wentOff && a.End > n.Up.Gen && !f.HasOtherDevicesInLevel(a.Device) && !c.s.mayHavePoweredOnSince(node, a.End) {
				changed := c.mutableFence(f.ID)
				changed.Attempts = slices.Clone(changed.Attempts)
				changed.Attempts[i].PowerReturned = true
			}
		}
	}
}

// mayHavePoweredOnSince reports whether an attempt that began after the given log index has sent a power-on command to
// node n, or has yet to report whether it did.
func (s *State) mayHavePoweredOnSince(n ids.Node, index uint64) bool {
	return slices.ContainsFunc(s.Fences, func(f Fence) bool {
		return f.Target.Node == n && slices.ContainsFunc(f.Attempts, func(a Attempt) bool {
			return a.Op == fencing.OpOn && a.Begin > index && (a.Report == nil || a.Report.Sent > 0)
		})
	})
}

// IsBarredByPowerOff reports whether a power-off command that may still take effect keeps node n from owning the
// given resources (rule 16).
//
// Resources that hold no data are exempt, because the command can only interrupt them. The exemption requires that all
// fences of the node are confirmed, so that no further command is sent.
func (s *State) IsBarredByPowerOff(n ids.Node, resources []ResourceConfig) bool {
	if !s.HasPendingPowerOff(n) {
		return false
	}
	isBeingFenced := slices.ContainsFunc(s.Fences, func(f Fence) bool { return f.Target.Node == n && f.IsOpen() })
	return !s.Has(rulePowerOffBarsOnlyData) || isBeingFenced || holdsData(resources)
}

// holdsData reports whether a loss of power could cost any of the resources data.
func holdsData(resources []ResourceConfig) bool {
	return slices.ContainsFunc(resources, ResourceConfig.NeedsDrain)
}

// exposesDataToPowerOff reports whether changing the running group g to the given resources would put data on a
// machine that a delayed command may still power off. Such a group is stopped instead, and needs a new grant.
func (s *State) exposesDataToPowerOff(g *Group, resources []ResourceConfig) bool {
	return s.Has(rulePowerOffBarsOnlyData) && !s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) && s.HasPendingPowerOff(g.Owner.Node) && holdsData(resources)
}

// MayHoldData reports whether node n owns, or is configured to run, a group that holds data.
func (s *State) MayHoldData(n ids.Node) bool {
	return slices.ContainsFunc(s.Config.Groups, func(g GroupConfig) bool { return slices.Contains(g.Nodes, n) && holdsData(g.Resources) }) ||
		slices.ContainsFunc(s.Groups, func(g Group) bool { return g.Owner.Node == n && holdsData(g.Held) })
}
