package state

import (
	"path"
	"slices"
	"strings"
)

// Claim is one thing that a resource uses, in one spelling: whatever a cluster file calls a disk, an address or an
// export, who uses the same has the same claim.
type Claim struct {
	// What is the kind of thing and its name, such as "device /dev/vdb", for people too.
	What string `json:"what"`
	// Shared says that others may use it at the same time, as long as each of them shares it.
	Shared bool `json:"shared,omitempty"`
}

// ConflictsWith reports whether two claims of two groups cannot both hold.
func (c Claim) ConflictsWith(o Claim) bool { return c.What == o.What && !(c.Shared && o.Shared) }

// ConflictingClaim is something that two resources cannot both have, in two groups of one configuration; "" for nothing.
func ConflictingClaim(a, b *ResourceConfig) string {
	theirs := b.Claims()
	for _, c := range a.Claims() {
		if !strings.HasPrefix(c.What, directoryPrefix) && slices.ContainsFunc(theirs, c.ConflictsWith) {
			return c.What
		}
	}
	return ""
}

// The kinds of claims.
const (
	devicePrefix      = "device "
	uuidPrefix        = "file system UUID "
	labelPrefix       = "file system label "
	partitionPrefix   = "partition "
	exportPrefix      = "export "
	addressPrefix     = "ip:"      // as the ids of addresses begin,
	unitPrefix        = "systemd:" // and those of units
	volumeGroupPrefix = "volume group "
	drbdPrefix        = "DRBD resource "
	// directoryPrefix is the data of a program. A directory may be on a disk of each node, so a configuration that names
	// it in two groups means two; what an owner has of an earlier one is reserved all the same (State.Reserved).
	directoryPrefix = "directory "
)

// Claims are what the parameters of a resource say that it uses: the resource itself first.
func (r *ResourceConfig) Claims() []Claim {
	return slices.DeleteFunc(r.unfilteredClaims(), Claim.isDeviceDirectory)
}

// isDeviceDirectory reports whether a claim is of a directory in which programs look for disks, such as /dev/disk/by-id in
// the options of 'zpool import'. Nobody uses that up.
func (c Claim) isDeviceDirectory() bool {
	name, ok := strings.CutPrefix(c.What, devicePrefix+"/dev/")
	if !ok {
		return false
	}
	dir, last := path.Split(name)
	return name == "drbd" || (dir == "disk/" || dir == "drbd/") && strings.HasPrefix(last, "by-")
}

// unfilteredClaims are the claims as format 7 counts them: with the directories of devices.
func (r *ResourceConfig) unfilteredClaims() []Claim {
	out := []Claim{{What: string(r.ID)}}
	switch {
	case r.IP != nil:
		var text [64]byte // of hundreds of addresses each is named by its id: none is made to be thrown away
		if a := r.IP.Prefix.Addr().Unmap().AppendTo(append(text[:0], addressPrefix...)); string(a) != string(r.ID) {
			out = append(out, Claim{What: string(a)})
		}
	case r.Filesystem != nil:
		for _, c := range mountSourceClaims(r.Filesystem.Device, isReadOnly(r.Filesystem.Options)) {
			c.Shared = c.Shared && !r.Filesystem.Reserve // a reservation is of the whole disk
			out = append(out, c)
		}
	case r.Systemd != nil:
		out = append(out, Claim{What: unitPrefix + r.Systemd.Unit})
	case r.Script != nil:
		out = append(out, scriptClaims(r.Script)...)
	case r.OCF != nil:
		out = append(out, agentClaims(r.OCF)...)
	case r.Other != nil:
		out = append(out, r.Other.Claims...)
	}
	return out
}

// isReadOnly reports whether the options of mount(8) end in ro: the last word counts.
func isReadOnly(options string) bool {
	ro := false
	for _, w := range strings.Split(options, ",") {
		ro = w == "ro" || ro && w != "rw"
	}
	return ro
}

// mountSourceClaims are those of what is mounted: a device, or what an NFS server exports. Many may read an export; a
// device that is mounted read-only is written all the same, where its journal is replayed.
func mountSourceClaims(source string, ro bool) []Claim {
	server, dir, ok := strings.Cut(source, ":/")
	if ok && !strings.HasPrefix(source, "/") && !strings.Contains(server, "=") {
		return []Claim{ClaimExport(server, dir, ro)}
	}
	return deviceClaims(source)
}

// deviceTags are the ways to name a device by what is on it, as mount(8) takes them and as udev links them, and what they
// become.
var deviceTags = []struct{ tag, dir, kind string }{
	{"UUID=", "/dev/disk/by-uuid/", uuidPrefix},
	{"LABEL=", "/dev/disk/by-label/", labelPrefix},
	{"PARTUUID=", "/dev/disk/by-partuuid/", partitionPrefix},
	{"PARTLABEL=", "/dev/disk/by-partlabel/", partitionPrefix},
	{"-U", "", uuidPrefix}, // as the OCF agent Filesystem takes them
	{"-L", "", labelPrefix},
}

// deviceClaims are those of a device by one of its names. A partition shares its disk: it may be used beside another
// one, and not beside the whole. That two names of different kinds mean one disk only the machine can tell (Disk).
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

// mapperDir is where the device mapper shows its devices by name.
const mapperDir = "/dev/mapper/"

// nonLVMDirs are directories of /dev that are no volume groups.
var nonLVMDirs = []string{
	"block", "bsg", "bus", "char", "cpu", "disk", "drbd", "dri", "fd", "hugepages", "infiniband", "input", "mapper",
	"md", "mqueue", "net", "pts", "rbd", "serial", "shm", "snd", "usb", "v4l", "vfio", "zvol",
}

// canonicalDevicePath is a path below /dev in one spelling: a logical volume by its name in the device mapper, in which the
// hyphens of its parts are doubled.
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

// parentDisk is the whole disk of a partition by their names, "" where the name is none of a partition's: sdb1,
// nvme0n1p1, ...-part1.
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

// ClaimUUID is the claim of whoever uses a file system by its UUID.
func ClaimUUID(uuid string) Claim { return Claim{What: uuidPrefix + strings.ToLower(uuid)} }

// ClaimExport is the claim of whoever mounts what a server exports.
func ClaimExport(server, dir string, ro bool) Claim {
	server = strings.ToLower(strings.TrimSuffix(strings.Trim(server, "[]"), "."))
	return Claim{What: exportPrefix + server + ":" + path.Clean("/"+dir), Shared: ro}
}

// ClaimDRBD is the claim of whoever promotes a DRBD resource.
func ClaimDRBD(name string) Claim { return Claim{What: drbdPrefix + name} }
