package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// DrilledLevels lists the levels of fence devices that a drill has shown to control a machine (rule 11). A drill says
// nothing about a single device of a level, because another one may have cut the power alone.
type DrilledLevels [][]FenceDevice

// Covers reports whether d belongs to a drilled level that is still complete among all, the devices of its node.
func (l DrilledLevels) Covers(all []FenceDevice, d FenceDevice) bool {
	isMissing := func(drilled FenceDevice) bool {
		return !slices.ContainsFunc(all, func(o FenceDevice) bool { return o.Level == d.Level && o.SameOptions(drilled) })
	}
	return slices.ContainsFunc(l, func(level []FenceDevice) bool {
		return slices.ContainsFunc(level, d.SameOptions) && !slices.ContainsFunc(level, isMissing)
	})
}

// IsDrilled reports whether a drill has proved the identity of d, a configured fence device of node n.
func (s *State) IsDrilled(n *Node, d FenceDevice) bool {
	nc := s.Config.Node(n.Name)
	return nc != nil && n.Drilled.Covers(nc.Fence, d)
}

// NeedsNoUUID reports whether an off reading of d counts in this fence even if d does not report the machine's UUID.
func (f *Fence) NeedsNoUUID(d FenceDevice) bool { return d.Trusted() || f.Drilled.Covers(f.Devices, d) }

// checkIdentityDrill refuses a drill with unproven devices if anything would follow from its confirmation, which may be wrong.
func (c applyContext) checkIdentityDrill(n *Node, cmd FenceIntent) Result {
	isPrimary := func(r Replica) bool {
		return slices.ContainsFunc(r.Copies, func(x Copy) bool { return x.Node == n.Name && x.Primary })
	}
	switch {
	case !cmd.Identify:
	case !c.has(RuleDrillProvesIdentity):
		return Result{Refused: c.s.MissingRuleReason("a drill that proves the identity of a fence device", RuleDrillProvesIdentity)}
	case cmd.Drill == "":
		return refuse(reason.RefusedUnknown, "what", "fence device", "name", "")
	case slices.ContainsFunc(c.s.FormerOwners, func(f FormerOwner) bool { return f.Owner.Node == n.Name }) || slices.ContainsFunc(c.s.Replicas, isPrimary):
		return refuse(reason.RefusedOpen, "what", "the state of the node", "why", string(n.Name)+" may still be running a group or a primary")
	}
	return Result{}
}

// concludeIdentityDrill updates Node.Drilled when the boot after prev announces itself with the given UUID. A boot that is the
// target of an identity drill resets itself only after DrillSurvived. Without that entry, something else has ended it.
func (c applyContext) concludeIdentityDrill(prev *Node, uuid string) {
	drilled, nc := prev.Drilled, c.s.Config.Node(prev.Name)
	i := slices.IndexFunc(c.s.Fences, func(f Fence) bool { return f.Identifies && f.Target.SameBoot(prev.Up) })
	switch {
	case uuid != prev.UUID:
		drilled = nil // This may be another machine.
	case i >= 0 && nc != nil:
		f := &c.s.Fences[i]
		proven := c.s.provesIdentity(f)
		refuted := f.Survived && slices.ContainsFunc(f.Attempts, func(a Attempt) bool { return a.Report != nil && a.Report.Outcome == fencing.OutcomeOff })
		drilled = slices.DeleteFunc(slices.Clone(drilled), func(level []FenceDevice) bool {
			tested := DrilledLevels{level}
			isConfigured := slices.ContainsFunc(nc.Fence, func(d FenceDevice) bool { return tested.Covers(nc.Fence, d) })
			isRetested := slices.ContainsFunc(f.Devices, func(d FenceDevice) bool { return tested.Covers(f.Devices, d) })
			return !isConfigured || isRetested && (proven || refuted)
		})
		if proven {
			drilled = append(drilled, f.Devices)
		}
	}
	if len(drilled) == 0 {
		drilled = nil
	}
	c.mutableNode(prev.Name).Drilled = drilled
}

// provesIdentity reports whether every device of the identity drill f has cut the power, and its target has not outlived that.
func (s *State) provesIdentity(f *Fence) bool {
	return !f.IsOpen() && f.Evidence.Kind == PowerOff && !slices.ContainsFunc(f.Devices, func(d FenceDevice) bool {
		return !slices.ContainsFunc(f.Attempts, func(a Attempt) bool { return a.Device == d.ID && s.ProvesPowerCut(f, a) })
	})
}
