package filesystem

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// device is a block device of this machine: its number, and a path that leads to it now.
type device struct {
	dev  devno
	node string
}

// uuid is that of the file system found, as blkid(8) writes it; "" where it is of a kind that is not known here.
func (c deviceHead) uuid() string {
	at := map[string]int{"ext": extSuper + 0x68, "xfs": 32, "btrfs": btrfsSuper + 0x20}[c.fsType()]
	if at == 0 || len(c.data) < at+16 || !slices.ContainsFunc(c.data[at:at+16], func(b byte) bool { return b != 0 }) {
		return ""
	}
	h := hex.EncodeToString(c.data[at : at+16])
	return strings.Join([]string{h[:8], h[8:12], h[12:16], h[16:20], h[20:]}, "-")
}

// sysfs reads what the kernel and udev know of block devices, below root. It opens no device.
type sysfs struct{ root string }

// deviceDir is the directory of a device in sysfs, "" for one that is not there.
func (s sysfs) deviceDir(d devno) string {
	dir, err := filepath.EvalSymlinks(s.root + "/sys/dev/block/" + d.String())
	if err != nil {
		return ""
	}
	return dir
}

func readTrimmed(path ...string) string {
	b, _ := os.ReadFile(filepath.Join(path...))
	return strings.TrimSpace(string(b))
}

// claims are the names of a device that do not depend on the node, the cable or a link: those of its disk, its
// partition, its volume, and, shared, those of the devices below it. So whoever has a part of a disk keeps others from
// the whole.
func (s sysfs) claims(d devno) []state.Claim { return s.collectClaims(s.deviceDir(d), false, 0) }

const maxLayers = 8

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
	case ofPart && strings.HasPrefix(part, "part") && strings.HasPrefix(rest, "mpath-"): // by kpartx(8)
		if name := normalizeWWID(rest[len("mpath-"):]); name != "" {
			claim("disk "+name+" partition "+part[len("part"):], shared)
		}
	case dmUUID != "":
		if strings.HasPrefix(dmUUID, "CRYPT-") { // its last part is a name that each node gives it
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

// relatedDevices are the devices that a device is built on (slaves), or that are built on it (holders).
func (s sysfs) relatedDevices(dir, relation string) (out []devno) {
	list, _ := filepath.Glob(filepath.Join(dir, relation, "*", "dev"))
	for _, f := range list {
		if d, ok := parseDevno(readTrimmed(f), 10); ok {
			out = append(out, d)
		}
	}
	return out
}

// readWWID is the name that a disk has in the whole world, "" where it has none.
func (s sysfs) readWWID(dir string) string {
	for _, f := range []string{"wwid", "device/wwid"} {
		if name := normalizeWWID(readTrimmed(dir, f)); name != "" {
			return name
		}
	}
	return ""
}

// normalizeWWID brings the names that the kernel and multipath give to a disk to one form. Names that are not unique are
// dropped: T10 names hold a serial number that a hypervisor counts from 0, and so does the EUI of its NVMe disks.
func normalizeWWID(name string) string {
	name = strings.ToLower(name)
	if len(name) > 16 && strings.Trim(name, "0123456789abcdef") == "" { // as scsi_id(8) writes it: the type first
		name = map[byte]string{'2': "eui.", '3': "naa."}[name[0]] + name[1:]
	}
	for _, prefix := range []string{"naa.5", "naa.6", "eui.", "uuid."} {
		if strings.HasPrefix(name, prefix) && !strings.HasPrefix(name, "eui.525400") {
			return name
		}
	}
	return ""
}

// duplicates are the other devices that have the same name, such as a UUID or a label: udev links the one that came last.
// The layers of one disk, and the paths to it, count as one device.
func (s sysfs) duplicates(path string, d devno) []device {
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

// exclusiveName is the first name of a device that is not shared.
func (s sysfs) exclusiveName(d devno) string {
	if all := s.claims(d); len(all) > 0 && !all[0].Shared {
		return all[0].What
	}
	return ""
}

// underliesAny reports whether one of some devices is built on a device.
func (s sysfs) underliesAny(d devno, above []devno, depth int) bool {
	for _, h := range s.relatedDevices(s.deviceDir(d), "holders") {
		if slices.Contains(above, h) || depth < maxLayers && s.underliesAny(h, above, depth+1) {
			return true
		}
	}
	return false
}

// nodePath is a path to a device.
func (s sysfs) nodePath(d devno) string {
	dir := s.deviceDir(d)
	if name := readTrimmed(dir, "dm/name"); name != "" {
		return "/dev/mapper/" + name
	}
	return "/dev/" + filepath.Base(dir)
}

// uuid is that of what is on a device, as udev has read it.
func (s sysfs) uuid(d devno) string {
	for line := range strings.Lines(readTrimmed(s.root, "/run/udev/data/b"+d.String())) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), "E:ID_FS_UUID="); ok {
			return v
		}
	}
	return ""
}
