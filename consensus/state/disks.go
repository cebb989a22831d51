package state

import (
	"fmt"
	"path"
	"slices"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Disk is the identity of a resource's device, as determined by the group's owner before mounting it. Its
// claims use names that do not depend on the node, the cabling or the links in /dev. Only the node can detect
// that two names in a cluster file refer to the same disk.
type Disk struct {
	Resource ids.Resource `json:"resource"`
	// Device is the device's name in the cluster file.
	Device string  `json:"device"`
	Claims []Claim `json:"claims"`
	// Waits names another group whose owner may still be using the disk. This owner must not use the disk until
	// that group has released it. The state machine sets this field.
	Waits ids.Group `json:"waits,omitempty"`
}

// Limits on the disks that an owner may claim.
const (
	maxDiskClaims       = 64  // claims per disk
	maxClaimLen         = 512 // bytes of Claim.What
	maxDisksPerResource = 8   // distinct disks recorded for one resource in one epoch
)

// Device returns the name of the device that the resource mounts or reserves, or "" if there is none.
func (r *ResourceConfig) Device() string {
	switch {
	case r.Filesystem != nil:
		return r.Filesystem.Device
	case r.IsDisk() && r.Disks != nil && len(r.Disks.Devices) > 0:
		return r.Disks.Devices[0]
	case r.OCF != nil && r.OCF.Agent == filesystemAgent:
		return r.OCF.param("device")
	case r.Script != nil && path.Base(r.Script.Path) == filesystemAgent && len(r.Script.Args) > 0:
		return r.Script.Args[0]
	}
	return ""
}

// belongsTo reports whether d is the device of a resource in list.
func (d *Disk) belongsTo(list []ResourceConfig) bool {
	return d.Device != "" &&
		slices.ContainsFunc(list, func(r ResourceConfig) bool { return r.ID == d.Resource && r.Device() == d.Device })
}

// MayHaveMounted reports whether the group's owner may have d mounted under any configuration of this epoch.
func (g *Group) MayHaveMounted(d Disk) bool { return d.belongsTo(g.Held) || d.belongsTo(g.Dropped) }

// ClaimedDisk returns the recorded claim that matches the requested disk d, or nil.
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

// conflictingGroup returns a group other than g whose owner holds a claim that conflicts with one of claims, or
// "" if there is none.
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

// grantWaitingDisks updates Disk.Waits for all waiting disks, which grants those that have become free.
func (c applyContext) grantWaitingDisks() {
	var reserved Reserved // built on demand, and again after each change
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

// DiskWaitReason returns a reason that names the disk for which the owner of g is waiting and the group that
// holds it. It returns the zero Reason if the owner is not waiting.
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
		if as == "" { // The other group reserves the disk only by name.
			as = d.Device
		}
		return reason.New(reason.DiskKept, "device", d.Device, "node", string(g.Owner.Node), "group", string(o.Name),
			"owner", string(o.Owner.Node), "as", as)
	}
	return reason.Reason{}
}

// checkDisks checks that no disk is granted to the owners of two groups, and that disks are claimed only by
// owned groups and only from format 7 on.
func checkDisks(s *State, violate func(rule, f string, a ...any)) {
	type has struct {
		group ids.Group
		Claim
	}
	all := map[string][]has{}
	for i := range s.Groups {
		g := &s.Groups[i]
		if len(g.Disks) > 0 && (g.Epoch == 0 || !s.Has(ruleObjectClaims)) {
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
