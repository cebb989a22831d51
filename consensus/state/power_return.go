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
