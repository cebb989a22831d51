package filesystem

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/resources/internal/mounttable"
)

// devno is a device number, which mountinfo writes as MAJOR:MINOR, for example 8:21.
type devno struct{ major, minor uint32 }

func (d devno) String() string { return fmt.Sprintf("%d:%d", d.major, d.minor) }

// mount is one line of /proc/PID/mountinfo (proc_pid_mountinfo(5)).
type mount struct {
	id        int
	parent    int   // ID of the parent mount
	dev       devno // of the superblock
	root      string
	point     string
	opts      []string // per-mount options
	fsType    string
	source    string
	superOpts []string // of the superblock
	// sourceDev is the number of the source device if the superblock has an anonymous device number, as with
	// btrfs. Otherwise it is zero.
	sourceDev devno
}

// parseMounts parses a mount table in mountinfo format.
func parseMounts(text string) (table []mount, err error) {
	entries, err := mounttable.Parse(text)
	for _, e := range entries {
		table = append(table, mount{
			id: e.ID, parent: e.Parent, dev: devno{e.Major, e.Minor}, root: e.Root, point: e.Point,
			opts: e.Options, fsType: e.Type, source: e.Source, superOpts: e.SuperOptions,
		})
	}
	return table, err
}

// parseDevno parses MAJOR:MINOR in the given base.
func parseDevno(s string, base int) (devno, bool) {
	a, b, ok := strings.Cut(s, ":")
	major, err1 := strconv.ParseUint(a, base, 32)
	minor, err2 := strconv.ParseUint(b, base, 32)
	return devno{uint32(major), uint32(minor)}, ok && err1 == nil && err2 == nil
}

// topMount returns the mount that is visible at point, which is the last one if several are stacked there. It
// returns nil if point is not a mount point.
func topMount(table []mount, point string) *mount {
	for i := len(table) - 1; i >= 0; i-- {
		if table[i].point == point {
			return &table[i]
		}
	}
	return nil
}

// enclosingMount returns the mount that contains the directory point, skipping all mounts stacked on point
// itself. It returns nil if there is none.
func enclosingMount(table []mount, point string) *mount {
	at := topMount(table, point)
	for range table {
		i := slices.IndexFunc(table, func(m mount) bool { return at != nil && m.id == at.parent })
		if i < 0 {
			return nil
		}
		if at = &table[i]; at.point != point {
			return at
		}
	}
	return nil
}

// unwritableOption returns the option that shows that the file system is not writable, or "" if it is writable.
// With errors=remount-ro, an error adds "ro" to the superblock's options. Since Linux 6.15, ext4 reports
// "emergency_ro" or "shutdown" instead.
func (m mount) unwritableOption() string {
	for _, w := range []string{"shutdown", "emergency_ro", "ro"} {
		if slices.Contains(m.superOpts, w) {
			return w
		}
	}
	if slices.Contains(m.opts, "ro") {
		return "ro"
	}
	return ""
}

// isOfDevice reports whether m is a mount of dev. It is false if dev is zero.
func (m mount) isOfDevice(dev devno) bool {
	return dev != (devno{}) && (m.dev == dev || m.sourceDev == dev)
}

// deviceNumber returns the number of the mounted device: sourceDev if it is set, and otherwise the superblock's
// number.
func (m mount) deviceNumber() devno {
	if m.sourceDev != (devno{}) {
		return m.sourceDev
	}
	return m.dev
}

// isSystemDevice reports whether dev is mounted on a system directory. A configuration that names such a device
// is mistaken.
func isSystemDevice(table []mount, dev devno) bool {
	return slices.ContainsFunc(table, func(m mount) bool { return m.isOfDevice(dev) && isSystemDir(m.point) })
}

func isSystemDir(dir string) bool {
	return slices.Contains(systemDirs, dir) || slices.ContainsFunc(systemTrees, func(d string) bool { return isWithin(dir, d) })
}

// unmountPlan classifies the mounts that are relevant to a stop.
type unmountPlan struct {
	// ours holds the group's mount on the mount point, bind mounts of the same file system, and everything
	// mounted on top of them, in an order in which they can be unmounted.
	ours []mount
	// strays holds the mounts of the device elsewhere while it is not on the mount point. They are unmounted if
	// they are unused, but no process is terminated for them.
	strays []mount
	// foreign holds the mounts that are left in place because they never belonged to the group.
	foreign []mount
	// devs holds the file systems whose users all count as users of the mounts in ours.
	devs []devno
}

// planUnmount decides what a stop unmounts. The argument dev is the device's number, or zero if the device does
// not exist, and isForeign reports whether a mount on the mount point belongs to something other than the
// group. Anything mounted on top of one of the group's mounts is unmounted with it, regardless of who mounted
// it. A mount that is merely under the same path is left in place.
func planUnmount(table []mount, point string, dev devno, isForeign func(mount) bool) unmountPlan {
	var t unmountPlan
	var at *mount // the group's mount on the mount point
	byID := map[int]mount{}
	for i, m := range table {
		byID[m.id] = m
		if m.point == point && !isForeign(m) {
			at = &table[i]
		}
	}
	isOurFilesystem := func(m mount) bool {
		return m.isOfDevice(dev) && !isSystemDevice(table, dev) ||
			at != nil && (m.id == at.id || (at.dev.major != 0 || IsRemote(at.fsType)) && m.dev == at.dev && !isSystemDevice(table, at.dev))
	}
	isOnOurFilesystem := func(m mount) bool {
		for range table {
			if isOurFilesystem(m) {
				return true
			}
			parent, ok := byID[m.parent]
			if !ok {
				break
			}
			m = parent
		}
		return false
	}
	for _, m := range slices.Backward(table) { // The table lists a mount after its parent.
		switch {
		case at != nil && m.point != "/" && isOnOurFilesystem(m):
			t.ours = append(t.ours, m)
		case at == nil && isOurFilesystem(m):
			t.strays = append(t.strays, m)
		case isWithin(m.point, point), m.isOfDevice(dev):
			t.foreign = append(t.foreign, m)
		}
	}
	t.devs = devicesMountedOnlyIn(table, t.ours)
	return t
}

// devicesMountedOnlyIn returns the device numbers of the file systems that are mounted only in ours. If a file
// system is also mounted elsewhere, as with a bind mount of / or a second mount of proc, its other users have
// nothing to do with the group.
func devicesMountedOnlyIn(table, ours []mount) []devno {
	var devs []devno
	for _, m := range ours {
		mountedElsewhere := slices.ContainsFunc(table, func(x mount) bool {
			return x.dev == m.dev && !slices.ContainsFunc(ours, func(o mount) bool { return o.id == x.id })
		})
		if !mountedElsewhere && !slices.Contains(devs, m.dev) {
			devs = append(devs, m.dev)
		}
	}
	return devs
}

// reclaimKnownStrays moves the strays that an earlier plan of the same stop classified as ours back into t.ours, and
// records all of t.ours in seen. A bind mount thus still belongs to the group after the mount point itself has
// been unmounted.
func (t *unmountPlan) reclaimKnownStrays(table []mount, seen map[int]bool) {
	var rest []mount
	for _, m := range t.strays {
		if seen[m.id] {
			t.ours = append(t.ours, m)
		} else {
			rest = append(rest, m)
		}
	}
	t.strays, t.devs = rest, devicesMountedOnlyIn(table, t.ours)
	for _, m := range t.ours {
		seen[m.id] = true
	}
}

// DescribeStackedUse implements system. It looks for a device built on dev, for swap space, and for partitions of dev that
// are in use, which make an exclusive open(2) of the whole disk fail with EBUSY. Any of these means that dev
// cannot hold a file system of its own and was configured by mistake.
func (k *kernel) DescribeStackedUse(dev devno) string {
	if list, _ := os.ReadDir(fmt.Sprintf("/sys/dev/block/%s/holders", dev)); len(list) > 0 {
		return list[0].Name()
	}
	swaps := swapDevices()
	if slices.Contains(swaps, dev) {
		return "swap space"
	}
	table, err := k.Mounts()
	if err != nil {
		return ""
	}
	parts, _ := filepath.Glob(fmt.Sprintf("/sys/dev/block/%s/*/partition", dev))
	for _, p := range parts {
		dir := filepath.Dir(p)
		text, _ := os.ReadFile(filepath.Join(dir, "dev"))
		part, ok := parseDevno(strings.TrimSpace(string(text)), 10)
		holders, _ := os.ReadDir(filepath.Join(dir, "holders"))
		if ok &&
			(len(holders) > 0 || slices.Contains(swaps, part) || slices.ContainsFunc(table, func(m mount) bool { return m.isOfDevice(part) })) {
			return "its partition " + filepath.Base(dir)
		}
	}
	return ""
}

// swapDevices returns the block devices that are in use as swap space (proc_swaps(5)).
func swapDevices() []devno {
	text, _ := os.ReadFile("/proc/swaps")
	var out []devno
	for line := range strings.Lines(string(text)) {
		if w := strings.Fields(line); len(w) > 1 && w[1] == "partition" {
			if n, err := blockDeviceNumber(mounttable.Unescape(w[0])); err == nil {
				out = append(out, n)
			}
		}
	}
	return out
}
