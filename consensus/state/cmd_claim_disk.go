package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ClaimDisk asks for disks that the owner of a group is about to mount. It has one once Group.Disks lists it and
// nobody is waited for.
type ClaimDisk struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	Disks []Disk          `json:"disks"`
}

func (cmd ClaimDisk) apply(c ctx) Result {
	if r := c.owns(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	if len(cmd.Disks) == 0 {
		return refuse(reason.RefusedConfig, "why", "the request claims no disk")
	}
	g := c.group(cmd.Group)
	g.Disks = slices.Clone(g.Disks)
	refused, some := Result{}, false
	for _, d := range cmd.Disks { // one that cannot be claimed keeps no other from it
		if r := c.claimOne(g, d); !r.OK() {
			refused = r
			continue
		}
		some = true
	}
	if some {
		return Result{}
	}
	return refused
}

func (cmd ClaimDisk) what() string { return "claim of disks for group " + string(cmd.Group) }

// news tells only of a disk that has to be waited for.
func (cmd ClaimDisk) news(s *State, _ uint64) News {
	if g := s.Group(cmd.Group); g != nil {
		if r := s.DiskKept(g); !r.IsZero() {
			return ofGroup(cmd.Group, r, "")
		}
	}
	return News{}
}

var _ ofOwner = ClaimDisk{}

func (cmd ClaimDisk) word() word { return word{cmd.Group, cmd.Inc, cmd.Epoch, 0} }

// shown reports whether the log has an answer for every one of the disks.
func (cmd ClaimDisk) shown(_ *State, g *Group) bool {
	return !slices.ContainsFunc(cmd.Disks, func(d Disk) bool { return g.Claimed(d) == nil && g.Mounts(d) })
}

func (cmd ClaimDisk) by(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

func (c ctx) claimOne(g *Group, d Disk) Result {
	same := 0
	for i := range g.Disks {
		if g.Disks[i].Resource == d.Resource {
			same++
		}
	}
	switch {
	case g.Claimed(d) != nil:
		return refuse(reason.RefusedExists, "what", "a claim on disk", "name", clip(d.Device))
	case !g.Mounts(d):
		return refuse(reason.RefusedStale, "node", string(g.Owner.Node))
	case same >= maxDisks || len(d.Claims) == 0 || len(d.Claims) > maxDiskClaims || slices.ContainsFunc(d.Claims, bad):
		return refuse(reason.RefusedConfig, "why", "a disk has too many claims, or a claim is not valid text")
	}
	d.Waits = c.s.Reserved().taken(g.Name, d.Claims)
	g.Disks = append(g.Disks, d)
	return Result{}
}
