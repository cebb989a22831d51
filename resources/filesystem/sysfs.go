package filesystem

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// device is a local block device: its number and a path that currently refers to it.
type device struct {
	dev  devno
	node string
}

// uuid returns the UUID of the file system in the format of blkid(8). It returns "" if the type is not
// recognized or the UUID is zero.
func (c deviceHead) uuid() string {
	at := map[string]int{"ext": extSuper + 0x68, "xfs": 32, "btrfs": btrfsSuper + 0x20}[c.fsType()]
	if at == 0 || len(c.data) < at+16 || !slices.ContainsFunc(c.data[at:at+16], func(b byte) bool { return b != 0 }) {
		return ""
	}
	h := hex.EncodeToString(c.data[at : at+16])
	return strings.Join([]string{h[:8], h[8:12], h[12:16], h[16:20], h[20:]}, "-")
}

// sysfs reads the information that the kernel and udev keep about block devices. All paths are relative to
// root, which is empty except in tests. It never opens a device.
type sysfs struct{ root string }

// deviceDir returns the sysfs directory of a device, or "" if the device does not exist.
func (s sysfs) deviceDir(d devno) string {
	dir, err := filepath.EvalSymlinks(s.root + "/sys/dev/block/" + d.String())
	if err != nil {
		return ""
	}
	return dir
}

// readTrimmed returns the contents of the file at the joined path without surrounding white space, or "" if it
// cannot be read.
func readTrimmed(path ...string) string {
	b, _ := os.ReadFile(filepath.Join(path...))
	return strings.TrimSpace(string(b))
}

// claims returns the names of a device that do not depend on the node, the cabling or a udev link: exclusive
// claims for its disk, partition or volume, and shared claims for the devices that it is built on. A group that
// uses part of a disk therefore conflicts with a group that uses the whole disk.
func (s sysfs) claims(d devno) []state.Claim { return s.collectClaims(s.deviceDir(d), false, 0) }

// maxLayers bounds the recursion through stacked devices.
const maxLayers = 8

// collectClaims returns the claims for the device in the sysfs directory dir, marked as shared if shared is
// set, followed by shared claims for the devices that it is built on.
func (s sysfs) collectClaims(dir string, shared bool, depth int) []state.Claim {
	if dir == "" || depth > maxLayers {
		return nil
	}
	var out []state.Claim
	claim := func(what string, shared bool) { out = append(out, state.Claim{What: what, Shared: shared}) }
	dmUUID := readTrimmed(dir, "dm/uuid")
	part, rest, ofPart := strings.Cut(dmUUID, "-")
	switch number := readTrimmed(dir, "partition"); {
	case strings.HasPrefix(dmUUID, "mpath-"):
		if name := normalizeWWID(dmUUID[len("mpath-"):]); name != "" {
			claim("disk "+name, shared)
			return out
		}
	case ofPart && strings.HasPrefix(part, "part") && strings.HasPrefix(rest, "mpath-"):
		// This is a partition that kpartx(8) created on a multipath device.
		if name := normalizeWWID(rest[len("mpath-"):]); name != "" {
			claim("disk "+name+" partition "+part[len("part"):], shared)
		}
	case dmUUID != "":
		if strings.HasPrefix(dmUUID, "CRYPT-") { // The last component is a name that each node chooses itself.
			dmUUID = dmUUID[:strings.LastIndexByte(dmUUID, '-')]
		}
		claim("volume "+dmUUID, shared)
	case number != "":
		if name := s.readWWID(filepath.Dir(dir)); name != "" {
			claim("disk "+name+" partition "+number, shared)
		}
		return append(out, s.collectClaims(filepath.Dir(dir), true, depth+1)...)
	default:
		if name := s.readWWID(dir); name != "" {
			claim("disk "+name, shared)
		}
	}
	for _, l := range s.relatedDevices(dir, "slaves") {
		for _, c := range s.collectClaims(s.deviceDir(l), true, depth+1) {
			if !slices.Contains(out, c) {
				out = append(out, c)
			}
		}
	}
	return out
}

// relatedDevices returns the devices that the device in dir is built on, if relation is "slaves", or that are
// built on it, if relation is "holders".
func (s sysfs) relatedDevices(dir, relation string) (out []devno) {
	list, _ := filepath.Glob(filepath.Join(dir, relation, "*", "dev"))
	for _, f := range list {
		if d, ok := parseDevno(readTrimmed(f), 10); ok {
			out = append(out, d)
		}
	}
	return out
}

// readWWID returns the normalized worldwide identifier of the disk in dir, or "" if it has none.
func (s sysfs) readWWID(dir string) string {
	for _, f := range []string{"wwid", "device/wwid"} {
		if name := normalizeWWID(readTrimmed(dir, f)); name != "" {
			return name
		}
	}
	return ""
}

// normalizeWWID converts the disk identifiers used by the kernel and by multipath to a common form. It returns
// "" for an identifier that may not be unique: a T10 identifier can contain a serial number that a hypervisor
// counts up from 0, and so can the EUI of a virtual NVMe disk.
func normalizeWWID(name string) string {
	name = strings.ToLower(name)
	// In the format of scsi_id(8), the first digit is the type.
	if len(name) > 16 && strings.Trim(name, "0123456789abcdef") == "" {
		name = map[byte]string{'2': "eui.", '3': "naa."}[name[0]] + name[1:]
	}
	for _, prefix := range []string{"naa.5", "naa.6", "eui.", "uuid."} {
		if strings.HasPrefix(name, prefix) && !strings.HasPrefix(name, "eui.525400") {
			return name
		}
	}
	return ""
}

// devicesSharingLink returns the devices other than d that have the same udev link as path, such as a UUID or a label.
// udev points such a link at the device that appeared last. The layers of one disk, and multiple paths to it,
// count as a single device.
func (s sysfs) devicesSharingLink(path string, d devno) []device {
	link, ok := strings.CutPrefix(path, "/dev/")
	if !ok {
		return nil
	}
	files, _ := filepath.Glob(s.root + "/run/udev/data/b*")
	var all []devno
	for _, f := range files {
		n, ok := parseDevno(strings.TrimPrefix(filepath.Base(f), "b"), 10)
		if ok && s.deviceDir(n) != "" && slices.Contains(strings.Split(readTrimmed(f), "\n"), "S:"+link) {
			all = append(all, n)
		}
	}
	var out []device
	identity := s.exclusiveName(d)
	for _, n := range all {
		if n == d || s.underliesAny(n, all, 0) || identity != "" && s.exclusiveName(n) == identity || s.underliesAny(d, []devno{n}, 0) {
			continue
		}
		out = append(out, device{n, s.nodePath(n)})
	}
	return out
}

// exclusiveName returns the name in the device's first claim if that claim is exclusive, and otherwise "".
func (s sysfs) exclusiveName(d devno) string {
	if all := s.claims(d); len(all) > 0 && !all[0].Shared {
		return all[0].What
	}
	return ""
}

// underliesAny reports whether any device in above is built on d, directly or indirectly.
func (s sysfs) underliesAny(d devno, above []devno, depth int) bool {
	for _, h := range s.relatedDevices(s.deviceDir(d), "holders") {
		if slices.Contains(above, h) || depth < maxLayers && s.underliesAny(h, above, depth+1) {
			return true
		}
	}
	return false
}

// nodePath returns the path of the device under /dev.
func (s sysfs) nodePath(d devno) string {
	dir := s.deviceDir(d)
	if name := readTrimmed(dir, "dm/name"); name != "" {
		return "/dev/mapper/" + name
	}
	return "/dev/" + filepath.Base(dir)
}

// uuid returns the UUID of the file system on the device as recorded by udev, or "" if there is none.
func (s sysfs) uuid(d devno) string {
	for line := range strings.Lines(readTrimmed(s.root, "/run/udev/data/b"+d.String())) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), "E:ID_FS_UUID="); ok {
			return v
		}
	}
	return ""
}
