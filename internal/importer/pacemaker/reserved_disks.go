package pacemaker

import (
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// This file replaces fencing through a shared disk with 'disk' resources and, unless the nodes have watchdogs, 'proof: expiry'.

const sharedStorageGuide = "docs/how-to/shared-storage.md"

// reservesDisks reports whether a fence resource lists the data disks, and excludes a node with persistent reservations.
func (r *resource) reservesDisks() bool { return r.agent == "fence_scsi" || r.agent == "fence_mpath" }

func (r *resource) isSBDWithDisk() bool { return r.agent == "fence_sbd" || r.agent == "external/sbd" }

// usesSharedDisk reports whether a member of a group uses a block device directly.
func (r *resource) usesSharedDisk() bool {
	device := r.params.get("device")
	isRemote := strings.Contains(device, ":/") || strings.HasPrefix(device, "//")
	return r.startRank() <= rankMount && !isRemote || r.usesAgent("iSCSILogicalUnit")
}

// convertDiskFencing lets the groups with shared disks fail over without a fence device, if they did so through fence_scsi, fence_mpath
// or SBD. The other fence devices must have been converted.
func (im *importer) convertDiskFencing() {
	var source *resource
	var listed []string
	for _, d := range im.fenceResources {
		if d.reservesDisks() {
			source = d
			listed = append(listed, strings.Fields(strings.ReplaceAll(d.params.get("devices"), ",", " "))...)
		} else if d.isSBDWithDisk() && source == nil {
			source = d
		}
	}
	if source == nil {
		return
	}
	units := slices.DeleteFunc(slices.Clone(im.units), func(u *unit) bool {
		return u.isCloned() || !slices.ContainsFunc(u.members, (*resource).usesSharedDisk)
	})
	if len(units) > 1 {
		listed = nil // The list does not say which group uses which disk.
	}
	for _, u := range units {
		if slices.ContainsFunc(im.preferredNodes(u), func(n *node) bool { return len(n.fenceDevices) == 0 }) {
			im.reserveUnitDisks(u, source, listed)
		}
	}
	for _, d := range im.fenceResources {
		if d.reservesDisks() {
			im.noteTodo(d.line, "stop its resources before you stop Pacemaker, and then clear its keys from the disks and remove any "+
				"reservation_key from multipath.conf ("+sharedStorageGuide+")",
				"%s (%s) is not a fence device in picket, which reserves only the disks that a group lists", printable(d.id), d.agent)
			d.e.markReported()
		}
	}
}

// reserveUnitDisks gives u the listed disks, or else those of its file systems. If it cannot, it reports the consequence.
func (im *importer) reserveUnitDisks(u *unit, source *resource, listed []string) {
	disks := listed
	if len(disks) == 0 {
		disks = u.wholeDisks()
	}
	// A node that was reset before a failover must still be, or its services would overlap with their successors.
	isReset := slices.ContainsFunc(im.preferredNodes(u), func(n *node) bool { return n.watchdog })
	obstacle, fix := im.reservationObstacle(u), "give its nodes a fence device that controls power (docs/how-to/fencing.md)"
	if obstacle == "" && len(disks) == 0 {
		obstacle = "the input does not say which whole disks it uses"
		fix = "add 'proof: expiry' and a 'disk' entry for each of them, and replace any LVM agent with 'lvm' (" + sharedStorageGuide + ")"
	}
	if obstacle == "" {
		u.disks = slices.Compact(slices.Sorted(slices.Values(disks)))
	}
	switch {
	case obstacle == "" && isReset:
		im.noteTodo(source.line, "check that the names of these disks are the same on every node, and that they support persistent reservations "+
			"and hold no mirrored or cached volumes. Stop the group before you stop Pacemaker, because picket does not adopt it ("+sharedStorageGuide+")",
			"instead of using %s, group %s reserves its disks, and fails over once the watchdog has reset the failed node", printable(source.id), u.name)
	case obstacle == "":
		u.reliesOnDisks = true
		im.noteTodo(source.line, "check that the group keeps all its data on these disks, that their names are the same on every node, and "+
			"that they support persistent reservations and hold no mirrored or cached volumes. Stop the group before you stop Pacemaker, "+
			"because picket does not adopt it ("+sharedStorageGuide+")",
			"instead of using %s, group %s reserves its disks and has 'proof: expiry': a failed node can no longer write to them, but is "+
				"not reset before the failover, so its services may still be running", printable(source.id), u.name)
	case source.reservesDisks():
		im.noteLost(source.line, fix, "%s no longer protects group %s, whose disks are not reserved because %s", printable(source.id), u.name, obstacle)
	default:
		im.noteTodo(source.line, "on virtual machines, "+fix, "group %s relies on the watchdog and does not reserve its disks, because %s", u.name, obstacle)
	}
}

var (
	// stableDiskName matches the names that udev and multipath give to a disk, and partitionName those of its partitions.
	stableDiskName = lazyregexp.New(`^/dev/(disk/by-id/(wwn|scsi|nvme|dm-uuid-mpath)-[^/]+|mapper/(mpath[a-z]+|3[0-9a-f]{32}))$`)
	partitionName  = lazyregexp.New(`-part\d+$`)
)

// wholeDisks returns the disks of the unit's file systems and iSCSI LUNs, or nil if the names do not reveal all of its disks.
func (u *unit) wholeDisks() (disks []string) {
	for _, p := range u.members {
		if !p.usesSharedDisk() {
			continue
		}
		device := path.Clean(p.params.get("device", "path"))
		if !stableDiskName.MatchString(device) || partitionName.MatchString(device) { // Other partitions may belong to others.
			return nil
		}
		disks = append(disks, device)
	}
	return disks
}

// reservationObstacle explains why reserved disks cannot replace fencing for u, or returns "". The validation of the result finds the
// mistakes that an administrator can correct, such as an export outside the group's file systems.
func (im *importer) reservationObstacle(u *unit) string {
	if im.isParallel(u) {
		return "its resources start in parallel"
	}
	for _, p := range u.members {
		fs := p.converted.Conf.Filesystem
		isCovered := p.volumeGroup() != "" || fs != nil && oneOf("", "ext2", "ext3", "ext4", "xfs", "btrfs")(fs.Type)
		if p.startRank() <= rankMount && !isCovered || p.inPromotableClone() || p.usesAgent("VirtualDomain", "Xen") {
			return "picket cannot verify that reservations protect " + printable(p.id)
		}
	}
	return ""
}

// volumeGroup returns the volume group that r activates, if the built-in 'lvm' resource does the same. Otherwise it returns "".
func (r *resource) volumeGroup() string {
	differs := func(p nameValue) bool {
		switch p.name {
		case "vgname", "volgrpname":
			return false
		case "vg_access_mode":
			return p.value != "system_id"
		case "activation_mode":
			return p.value != "exclusive"
		case "partial_activation", "degraded_activation", "exclusive": // The LVM agent uses tags for an exclusive activation.
			return !isFalse(p.value)
		}
		return true
	}
	if !r.usesAgent("LVM", "LVM-activate") || r.provider != "heartbeat" || slices.ContainsFunc(r.params, differs) {
		return ""
	}
	return r.params.get("vgname", "volgrpname")
}

// resources returns the resources of the unit's group.
func (u *unit) resources() (out []convert.Resource) {
	for _, disk := range u.disks {
		out = append(out, convert.Resource{Keys: []convert.Pair{{Key: "disk", Value: disk}}})
	}
	isAgentKey := func(p convert.Pair) bool { return p.Key == "ocf" || p.Key == "name" || p.Key == "params" }
	for _, p := range u.members {
		r := p.converted
		if name := p.volumeGroup(); name != "" && len(u.disks) > 0 {
			r = convert.Resource{Keys: append([]convert.Pair{{Key: "lvm", Value: name}}, slices.DeleteFunc(slices.Clone(r.Keys), isAgentKey)...)}
		}
		out = append(out, r)
	}
	return out
}

func (u *unit) hasProof() bool { return u.reliesOnDisks || u.reliesOnDRBD }

// needsFencing reports whether the generated cluster needs fence devices, which it does unless other proofs replace all of them.
func (im *importer) needsFencing() bool {
	return !slices.ContainsFunc(im.units, (*unit).hasProof) || slices.ContainsFunc(im.units, func(u *unit) bool { return !u.hasProof() && !u.isCloned() })
}
