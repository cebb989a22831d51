package state

import (
	"path"
	"slices"
	"strings"
)

// Claim identifies something that a resource uses, such as a disk, an address or an NFS export. Names are
// normalized, so resources that spell the same thing differently in the cluster file have equal claims.
type Claim struct {
	// What is the kind and name of the claimed object, such as "device /dev/vdb". It also appears in messages.
	What string `json:"what"`
	// Shared is set if other groups may use the object at the same time, provided that their claims are shared
	// as well.
	Shared bool `json:"shared,omitempty"`
}

// ConflictsWith reports whether two different groups cannot hold c and o at the same time.
func (c Claim) ConflictsWith(o Claim) bool { return c.What == o.What && !(c.Shared && o.Shared) }

// ConflictingClaim returns the name of an object that a and b cannot both use if they are in different groups
// of one configuration. It returns "" if there is none.
func ConflictingClaim(a, b *ResourceConfig) string {
	theirs := b.Claims()
	for _, c := range a.Claims() {
		if !strings.HasPrefix(c.What, directoryPrefix) && slices.ContainsFunc(theirs, c.ConflictsWith) {
			return c.What
		}
	}
	return ""
}

// The prefixes of Claim.What, one for each kind of object.
const (
	devicePrefix      = "device "
	uuidPrefix        = "file system UUID "
	labelPrefix       = "file system label "
	partitionPrefix   = "partition "
	exportPrefix      = "export "
	addressPrefix     = "ip:"      // same prefix as the IDs of IP resources
	unitPrefix        = "systemd:" // same prefix as the IDs of systemd resources
	volumeGroupPrefix = "volume group "
	drbdPrefix        = "DRBD resource "
	// directoryPrefix marks a program's data directory. Each node may have such a directory on a local disk, so
	// two groups in one configuration that name the same path do not conflict. A directory that an owner still
	// uses under an earlier configuration is reserved nevertheless (see State.Reserved).
	directoryPrefix = "directory "
)

// Claims returns the objects that the resource uses according to its parameters. The first claim is the
// resource's own ID.
func (r *ResourceConfig) Claims() []Claim {
	return r.claimsIn(nil)
}

// claimBuffer has room for the claims of a typical resource. A loop over all resources keeps one on its stack.
type claimBuffer [4]Claim

// claimsIn is like Claims, but uses the storage of buf.
func (r *ResourceConfig) claimsIn(buf []Claim) []Claim {
	return slices.DeleteFunc(r.unfilteredClaims(buf), Claim.isDeviceDirectory)
}

// isDeviceDirectory reports whether the claim names a directory in which programs search for disks, such as
// /dev/disk/by-id in the options of 'zpool import'. No resource uses such a directory exclusively.
func (c Claim) isDeviceDirectory() bool {
	name, ok := strings.CutPrefix(c.What, devicePrefix+"/dev/")
	if !ok {
		return false
	}
	dir, last := path.Split(name)
	return name == "drbd" || (dir == "disk/" || dir == "drbd/") && strings.HasPrefix(last, "by-")
}

// unfilteredClaims returns the claims as format 7 defines them, which includes device directories.
func (r *ResourceConfig) unfilteredClaims(buf []Claim) []Claim {
	out := append(buf[:0], Claim{What: string(r.ID)})
	switch {
	case r.IP != nil:
		var text [64]byte // Avoids an allocation for each of possibly hundreds of addresses whose claim equals their ID.
		if a := r.IP.Prefix.Addr().Unmap().AppendTo(append(text[:0], addressPrefix...)); string(a) != string(r.ID) {
			out = append(out, Claim{What: string(a)})
		}
	case r.Filesystem != nil:
		for _, c := range mountSourceClaims(r.Filesystem.Device, isReadOnly(r.Filesystem.Options)) {
			c.Shared = c.Shared && !r.Filesystem.Reserve // A reservation covers the whole disk.
			out = append(out, c)
		}
	case r.Systemd != nil:
		out = append(out, Claim{What: unitPrefix + r.Systemd.Unit})
	case r.Script != nil:
		out = append(out, scriptClaims(r.Script)...)
	case r.OCF != nil:
		out = append(out, agentClaims(r.OCF)...)
	case r.IsDisk():
		out = append(out, deviceClaims(r.Device())...)
	case r.Other != nil:
		out = append(out, r.Other.Claims...)
	}
	return out
}

// isReadOnly reports whether mount(8) options select a read-only mount. The last "ro" or "rw" wins.
func isReadOnly(options string) bool {
	ro := false
	for _, w := range strings.Split(options, ",") {
		ro = w == "ro" || ro && w != "rw"
	}
	return ro
}

// mountSourceClaims returns the claims for the source of a mount, which is a device or an NFS export. A
// read-only export is shared. A read-only device is not, because replaying its journal still writes to it.
func mountSourceClaims(source string, ro bool) []Claim {
	server, dir, ok := strings.Cut(source, ":/")
	if ok && !strings.HasPrefix(source, "/") && !strings.Contains(server, "=") {
		return []Claim{ExportClaim(server, dir, ro)}
	}
	return deviceClaims(source)
}

// deviceTags lists the ways to identify a device by a UUID or label. Each element has the mount(8) tag, the
// directory of udev's links and the claim prefix.
var deviceTags = []struct{ tag, dir, kind string }{
	{"UUID=", "/dev/disk/by-uuid/", uuidPrefix},
	{"LABEL=", "/dev/disk/by-label/", labelPrefix},
	{"PARTUUID=", "/dev/disk/by-partuuid/", partitionPrefix},
	{"PARTLABEL=", "/dev/disk/by-partlabel/", partitionPrefix},
	{"-U", "", uuidPrefix}, // syntax of the OCF agent Filesystem
	{"-L", "", labelPrefix},
}

// deviceClaims returns the claims for a device name. A partition also has a shared claim on its disk, so it
// conflicts with the whole disk but not with another partition. Only the node can detect that names of
// different kinds refer to the same disk; see [Disk].
func deviceClaims(name string) []Claim {
	name = strings.TrimSpace(name)
	for _, t := range deviceTags {
		v, ok := strings.CutPrefix(name, t.tag)
		if !ok && t.dir != "" {
			v, ok = strings.CutPrefix(name, t.dir)
		}
		if !ok {
			continue
		}
		v = strings.Trim(strings.TrimSpace(v), `"'`)
		if t.kind == uuidPrefix || t.tag == "PARTUUID=" {
			v = strings.ToLower(v)
		}
		return []Claim{{What: t.kind + v}}
	}
	name = canonicalDevicePath(name)
	out := []Claim{{What: devicePrefix + name}}
	if disk := parentDisk(name); disk != "" {
		out = append(out, Claim{What: devicePrefix + disk, Shared: true})
	}
	return out
}

// mapperDir is the directory in which the device mapper lists its devices by name.
const mapperDir = "/dev/mapper/"

// nonLVMDirs lists the subdirectories of /dev that are not LVM volume groups.
var nonLVMDirs = []string{
	"block", "bsg", "bus", "char", "cpu", "disk", "drbd", "dri", "fd", "hugepages", "infiniband", "input", "mapper",
	"md", "mqueue", "net", "pts", "rbd", "serial", "shm", "snd", "usb", "v4l", "vfio", "zvol",
}

// canonicalDevicePath normalizes a path below /dev. It converts a logical volume to its device mapper path, in
// which hyphens in the volume group and volume names are doubled.
func canonicalDevicePath(name string) string {
	name = path.Clean(name)
	if v, ok := strings.CutPrefix(name, "/dev/disk/by-id/dm-name-"); ok {
		return mapperDir + v
	}
	parts := strings.Split(strings.TrimPrefix(name, "/dev/"), "/")
	if len(parts) != 2 || !strings.HasPrefix(name, "/dev/") || slices.Contains(nonLVMDirs, parts[0]) {
		return name
	}
	return logicalVolumePath(parts[0], parts[1])
}

func logicalVolumePath(group, volume string) string {
	double := strings.NewReplacer("-", "--")
	return mapperDir + double.Replace(group) + "-" + double.Replace(volume)
}

// parentDisk returns the path of the disk that contains a partition such as sdb1, nvme0n1p1 or ...-part1. It
// judges only by the name, and returns "" if that is not a partition name.
func parentDisk(name string) string {
	rest := strings.TrimRight(name, "0123456789")
	if rest == name {
		return ""
	}
	if disk, ok := strings.CutSuffix(rest, "-part"); ok {
		return disk
	}
	base := strings.TrimPrefix(rest, "/dev/")
	disk, p := strings.CutSuffix(rest, "p")
	if p && !strings.Contains(base, "/") && strings.TrimRight(disk, "0123456789") != disk {
		return disk
	}
	for _, kind := range []string{"sd", "hd", "vd", "xvd"} {
		letters, ok := strings.CutPrefix(base, kind)
		if ok && letters != "" && strings.Trim(letters, "abcdefghijklmnopqrstuvwxyz") == "" {
			return rest
		}
	}
	return ""
}

// FilesystemUUIDClaim returns the claim on the file system with the given UUID.
func FilesystemUUIDClaim(uuid string) Claim { return Claim{What: uuidPrefix + strings.ToLower(uuid)} }

// ExportClaim returns the claim on a directory that a server exports. The claim is shared if ro is true.
func ExportClaim(server, dir string, ro bool) Claim {
	server = strings.ToLower(strings.TrimSuffix(strings.Trim(server, "[]"), "."))
	return Claim{What: exportPrefix + server + ":" + path.Clean("/"+dir), Shared: ro}
}

// DRBDClaim returns the claim for promoting the named DRBD resource.
func DRBDClaim(name string) Claim { return Claim{What: drbdPrefix + name} }
