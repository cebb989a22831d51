package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ClaimDisk requests the disks that the owner of a group is about to mount. The owner may use a disk once
// Group.Disks lists it with an empty Waits field.
type ClaimDisk struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	Disks []Disk          `json:"disks"`
}

func (cmd ClaimDisk) apply(c applyContext) Result {
	if r := c.requireOwner(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	if len(cmd.Disks) == 0 {
		return refuse(reason.RefusedConfig, "why", "the request claims no disk")
	}
	g := c.mutableGroup(cmd.Group)
	g.Disks = slices.Clone(g.Disks)
	refused, anyClaimed := Result{}, false
	for _, d := range cmd.Disks { // A refused disk does not prevent the others from being claimed.
		if r := c.claimDisk(g, d); !r.OK() {
			refused = r
			continue
		}
		anyClaimed = true
	}
	if anyClaimed {
		return Result{}
	}
	return refused
}

func (cmd ClaimDisk) describe() string { return "claim of disks for group " + string(cmd.Group) }

// event returns an event only if the owner must wait for a disk.
func (cmd ClaimDisk) event(s *State, _ uint64) Event {
	if g := s.Group(cmd.Group); g != nil {
		if r := s.DiskWaitReason(g); !r.IsZero() {
			return groupEvent(cmd.Group, r, "")
		}
	}
	return Event{}
}

var _ ownerReport = ClaimDisk{}

func (cmd ClaimDisk) ownership() ownershipRef { return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, 0} }

// isReflected reports whether every requested disk is either recorded or no longer needed by the group.
func (cmd ClaimDisk) isReflected(_ *State, g *Group) bool {
	return !slices.ContainsFunc(cmd.Disks, func(d Disk) bool { return g.ClaimedDisk(d) == nil && g.MayHaveMounted(d) })
}

func (cmd ClaimDisk) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

// claimDisk appends d to g.Disks, which the caller must have cloned, and records which group it has to wait
// for, if any.
func (c applyContext) claimDisk(g *Group, d Disk) Result {
	same := 0
	for i := range g.Disks {
		if g.Disks[i].Resource == d.Resource {
			same++
		}
	}
	switch {
	case g.ClaimedDisk(d) != nil:
		return refuse(reason.RefusedExists, "what", "a claim on disk", "name", clip(d.Device))
	case !g.MayHaveMounted(d):
		return refuse(reason.RefusedStale, "node", string(g.Owner.Node))
	case same >= maxDisksPerResource || len(d.Claims) == 0 || len(d.Claims) > maxDiskClaims || slices.ContainsFunc(d.Claims, isInvalidClaim):
		return refuse(reason.RefusedConfig, "why", "a disk has too many claims, or a claim is not valid text")
	}
	d.Waits = c.s.Reserved().conflictingGroup(g.Name, d.Claims)
	g.Disks = append(g.Disks, d)
	return Result{}
}
