package state

import (
	"fmt"
	"path"
	"slices"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Disk is what a device of a resource was found to be by the owner of its group, before anything was mounted: names
// that no node, cable or link in /dev changes. Only the machine can tell that two names in a cluster file mean one
// disk.
type Disk struct {
	Resource ids.Resource `json:"resource"`
	// Device is its name in the cluster file.
	Device string  `json:"device"`
	Claims []Claim `json:"claims"`
	// Waits is a group whose owner may still be using it: until that has given it back, the disk is not this owner's.
	// Set by the state machine.
	Waits ids.Group `json:"waits,omitempty"`
}

// Bounds of what an owner may claim.
const (
	maxDiskClaims       = 64  // of one disk
	maxClaimLen         = 512 // bytes of Claim.What
	maxDisksPerResource = 8   // that one resource was found to be in one epoch
)

// Device is the name of the device that a resource mounts, "" for none.
func (r *ResourceConfig) Device() string {
	switch {
	case r.Filesystem != nil:
		return r.Filesystem.Device
	case r.OCF != nil && r.OCF.Agent == filesystemAgent:
		return r.OCF.param("device")
	case r.Script != nil && path.Base(r.Script.Path) == filesystemAgent && len(r.Script.Args) > 0:
		return r.Script.Args[0]
	}
	return ""
}

// belongsTo reports whether a disk is of a resource in a list.
func (d *Disk) belongsTo(list []ResourceConfig) bool {
	return d.Device != "" &&
		slices.ContainsFunc(list, func(r ResourceConfig) bool { return r.ID == d.Resource && r.Device() == d.Device })
}

// MayHaveMounted reports whether the owner of a group may have a disk mounted, by any configuration of this epoch.
func (g *Group) MayHaveMounted(d Disk) bool { return d.belongsTo(g.Held) || d.belongsTo(g.Dropped) }

// ClaimedDisk returns what the log says of a disk that an owner has asked for, or nil.
func (g *Group) ClaimedDisk(d Disk) *Disk {
	for i := range g.Disks {
		x := &g.Disks[i]
		if x.Resource == d.Resource && x.Device == d.Device && slices.Equal(x.Claims, d.Claims) {
			return x
		}
	}
	return nil
}

func isInvalidClaim(c Claim) bool {
	return c.What == "" || len(c.What) > maxClaimLen || !utf8.ValidString(c.What)
}

// conflictingGroup is another group whose owner may be using one of some things, or "".
func (r Reserved) conflictingGroup(g ids.Group, claims []Claim) ids.Group {
	for _, c := range claims {
		for _, k := range r[c.What] {
			if k.group != g && !(c.Shared && k.shared) {
				return k.group
			}
		}
	}
	return ""
}

// grantWaitingDisks gives disks to the owners that wait for them, as far as they are free by now.
func (c applyContext) grantWaitingDisks() {
	var reserved Reserved // made where a disk waits, and anew once one was given
	for i := range c.s.Groups {
		name := c.s.Groups[i].Name
		for j, d := range c.s.Groups[i].Disks {
			if d.Waits == "" {
				continue
			}
			if reserved == nil {
				reserved = c.s.Reserved()
			}
			if by := reserved.conflictingGroup(name, d.Claims); by != d.Waits {
				reserved = nil
				g := c.mutableGroup(name)
				g.Disks = slices.Clone(g.Disks)
				g.Disks[j].Waits = by
			}
		}
	}
}

// DiskWaitReason says which disk the owner of a group waits for, and who has it; nothing where it waits for none.
func (s *State) DiskWaitReason(g *Group) reason.Reason {
	for i := range g.Disks {
		d := &g.Disks[i]
		o := s.Group(d.Waits)
		if d.Waits == "" || o == nil {
			continue
		}
		as := ""
		for _, x := range o.Disks {
			if slices.ContainsFunc(x.Claims, func(c Claim) bool { return slices.ContainsFunc(d.Claims, c.ConflictsWith) }) {
				as = x.Device
			}
		}
		if as == "" { // reserved by its name alone
			as = d.Device
		}
		return reason.New(reason.DiskKept, "device", d.Device, "node", string(g.Owner.Node), "group", string(o.Name),
			"owner", string(o.Owner.Node), "as", as)
	}
	return reason.Reason{}
}

// checkDisks re-checks that no disk is given to the owners of two groups, and that nothing of format 7 is there
// before it is in force.
func checkDisks(s *State, violate func(rule, f string, a ...any)) {
	type has struct {
		group ids.Group
		Claim
	}
	all := map[string][]has{}
	for i := range s.Groups {
		g := &s.Groups[i]
		if len(g.Disks) > 0 && (g.Epoch == 0 || !s.FormatEnabled(7)) {
			violate("rule 4", "group %s has claimed a disk without an owner, or before format 7", g.Name)
		}
		for _, d := range g.Disks {
			if d.Waits != "" {
				continue
			}
			for _, c := range d.Claims {
				for _, o := range all[c.What] {
					if o.group != g.Name && c.ConflictsWith(o.Claim) {
						violate("rule 4", "%s", fmt.Sprintf("groups %s and %s both have %s", o.group, g.Name, c.What))
					}
				}
				all[c.What] = append(all[c.What], has{g.Name, c})
			}
		}
	}
}
