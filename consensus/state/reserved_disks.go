package state

import (
	"fmt"
	"slices"
	"time"
)

// The resource types of a storage stack. See "Storage stacks" in consensus/DESIGN.md.
const (
	// DiskKind holds the persistent reservation of one whole disk.
	DiskKind = "disk"
	// VolumeGroupKind activates an LVM volume group.
	VolumeGroupKind = "lvm"
)

// ReservedDisks ties a resource to the disks that its group reserves.
type ReservedDisks struct {
	// Devices holds the one disk that a resource of type DiskKind reserves. For any other resource it lists all disks of the
	// group, and the owner verifies that the resource's data is on no other device.
	Devices []string `json:"devices"`
	// Life is as for FilesystemResource.ReserveLife.
	Life time.Duration `json:"life,omitempty"`
	// Replicated is set if Devices holds the IDs of the replicated disks that precede the resource instead.
	Replicated bool `json:"replicated,omitempty"`
}

// IsDisk reports whether the resource only reserves a disk, for the resources that follow it.
func (r ResourceConfig) IsDisk() bool { return r.Other != nil && r.Other.Kind == DiskKind }

// IsStorage reports whether the resource is a disk, a volume group or a file system, none of which has processes.
func (r ResourceConfig) IsStorage() bool {
	return r.Filesystem != nil || r.IsDisk() || r.Other != nil && r.Other.Kind == VolumeGroupKind
}

// ReservesDisk reports whether the resource registers a key with its device.
func (r ResourceConfig) ReservesDisk() bool {
	return r.IsDisk() || r.Filesystem != nil && r.Filesystem.Reserve
}

// CoveringDisks returns the disks that must hold all data of the resource, or nil if its proof does not rely on that.
func (r ResourceConfig) CoveringDisks() []string {
	if r.Disks == nil || r.IsDisk() {
		return nil
	}
	return r.Disks.Devices
}

// VolumeGroupClaim returns the claim for activating all volumes of the named volume group.
func VolumeGroupClaim(name string) Claim { return Claim{What: volumeGroupPrefix + name} }

// diskResources returns the resources of type DiskKind in list.
func diskResources(list []ResourceConfig) (out []ResourceConfig) {
	for i := range list {
		if list[i].IsDisk() {
			out = append(out, list[i])
		}
	}
	return out
}

// changesDisks reports whether two lists of resources reserve different disks. Such a change needs a new grant, because a group
// does not wait for a resource that is added while it runs, and nothing may use a disk until all of them are held.
func changesDisks(old, now []ResourceConfig) bool {
	return !slices.EqualFunc(diskResources(old), diskResources(now), SameParameters) || changesReplicatedDisks(old, now)
}

// mustStopToFreeResources reports whether g holds something that gc no longer gives it, and that only a stop of the whole group can
// free. Such a group must not wait for others, or two groups that exchange disks would wait for each other.
func (g *Group) mustStopToFreeResources(gc *GroupConfig) bool {
	return changesDisks(g.Held, gc.Resources) && slices.ContainsFunc(g.Held, func(r ResourceConfig) bool {
		now := gc.Resource(r.ID)
		return now == nil || !slices.Equal(now.Claims(), r.Claims())
	})
}

// checkReservedDisks checks that a group takes all of its disks before it starts a resource that relies on them.
func checkReservedDisks(g *GroupConfig) error {
	disks := diskResources(g.Resources)
	var taken []string
	for i := range g.Resources {
		switch r := &g.Resources[i]; {
		case r.Disks == nil && !r.IsDisk():
			if len(disks) > 0 && r.ReservesDisk() {
				return fmt.Errorf("group %s: %s has a reservation of its own, although the group reserves disks", g.Name, r.ID)
			}
		case r.Disks == nil, r.IP != nil, r.Copies != "", r.OnFail == OnFailIgnore, g.Parallel, r.ReservesDisk() != r.IsDisk():
			return fmt.Errorf("group %s: %s has settings that do not work with reserved disks", g.Name, r.ID)
		case r.IsOnReplicatedDisks():
			if err := checkOnReplicatedDisks(g, i); err != nil {
				return err
			}
		case r.IsDisk() && len(r.Disks.Devices) == 1 && r.Disks.Life == disks[0].Disks.Life:
			taken = append(taken, r.Device())
		case r.IsDisk(), len(taken) < max(len(disks), 1), !slices.Equal(r.Disks.Devices, taken), r.Disks.Life != disks[0].Disks.Life:
			return fmt.Errorf("group %s: %s does not follow and match the disks that the group reserves", g.Name, r.ID)
		}
	}
	return nil
}
