package filesystem

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// devno is a device number as the kernel writes it in mountinfo, for example 8:21.
type devno struct{ major, minor uint32 }

func (d devno) String() string { return fmt.Sprintf("%d:%d", d.major, d.minor) }

// mount is one line of /proc/PID/mountinfo (proc_pid_mountinfo(5)).
type mount struct {
	id        int
	parent    int   // the mount that it stands on
	dev       devno // of the super block
	root      string
	point     string
	opts      []string // of this mount
	fsType    string
	source    string
	superOpts []string // of the super block
	// sourceDev is the number of the source where the super block's own is that of no device (btrfs).
	sourceDev devno
}

// parseMounts reads a mount table. A line that cannot be read is an error: what is not understood
// might be the line that matters.
func parseMounts(text string) ([]mount, error) {
	var out []mount
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		before, after, ok := strings.Cut(line, " - ")
		f, g := strings.Split(before, " "), strings.Split(after, " ")
		if !ok || len(f) < 6 || len(g) < 3 {
			return nil, fmt.Errorf("cannot parse a line of the mount table: %.200q", line)
		}
		id, err := strconv.Atoi(f[0])
		parent, err2 := strconv.Atoi(f[1])
		dev, ok := parseDevno(f[2], 10)
		if err != nil || err2 != nil || !ok {
			return nil, fmt.Errorf("cannot parse a line of the mount table: %.200q", line)
		}
		out = append(out, mount{
			id:        id,
			parent:    parent,
			dev:       dev,
			root:      unescape(f[3]),
			point:     unescape(f[4]),
			opts:      strings.Split(f[5], ","),
			fsType:    g[0],
			source:    unescape(g[1]),
			superOpts: strings.Split(g[2], ","),
		})
	}
	return out, nil
}

// parseDevno reads MAJOR:MINOR in the given base.
func parseDevno(s string, base int) (devno, bool) {
	a, b, ok := strings.Cut(s, ":")
	major, err1 := strconv.ParseUint(a, base, 32)
	minor, err2 := strconv.ParseUint(b, base, 32)
	return devno{uint32(major), uint32(minor)}, ok && err1 == nil && err2 == nil
}

// unescape undoes the octal escapes of blanks, backslashes and # in mountinfo.
func unescape(s string) string {
	if !strings.ContainsRune(s, '\\') {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(n))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}

// topMount is the mount that is seen at a path: of several there the last one. Nil if the path is none.
func topMount(table []mount, point string) *mount {
	for i := len(table) - 1; i >= 0; i-- {
		if table[i].point == point {
			return &table[i]
		}
	}
	return nil
}

// enclosingMount is the mount in which a mount point lies, whatever is stacked on it.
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

// unwritableOption is what the table says of a file system that the kernel no longer writes; empty if it does. ro in the super
// block's options is errors=remount-ro; since Linux 6.15 ext4 says emergency_ro and shutdown instead.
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

// isOfDevice reports whether a mount shows the device.
func (m mount) isOfDevice(dev devno) bool {
	return dev != (devno{}) && (m.dev == dev || m.sourceDev == dev)
}

// deviceNumber is that of the device that a mount shows; zero for none.
func (m mount) deviceNumber() devno {
	if m.sourceDev != (devno{}) {
		return m.sourceDev
	}
	return m.dev
}

// isSystemDevice reports whether a device carries the running system itself: a cluster file that names it is wrong.
func isSystemDevice(table []mount, dev devno) bool {
	return slices.ContainsFunc(table, func(m mount) bool {
		return m.isOfDevice(dev) &&
			(slices.Contains(systemDirs, m.point) || slices.ContainsFunc(systemTrees, func(d string) bool { return isWithin(m.point, d) }))
	})
}

// unmountPlan is what a stop has to unmount.
type unmountPlan struct {
	// ours are the mounts at and below the mount point and the other views (bind mounts) of the same file
	// system, in the order in which they can go.
	ours []mount
	// strays are mounts of the device although it is not on the mount point. They are unmounted if nobody uses them; no
	// process is ended for them.
	strays []mount
	// foreign are mounts that are not touched, because they were never ours.
	foreign []mount
	// devs are the file systems whose users count as users of ours.
	devs []devno
}

// planUnmount decides what a stop unmounts. dev is the device's number, zero if there is no such device; foreign reports
// whether others have mounted what is on the mount point. Whatever is mounted on a mount of ours goes with it, whoever
// mounted it; what only lies below the same path is left.
func planUnmount(table []mount, point string, dev devno, isForeign func(mount) bool) unmountPlan {
	var t unmountPlan
	var at *mount // ours on the mount point
	byID := map[int]mount{}
	for i, m := range table {
		byID[m.id] = m
		if m.point == point && !isForeign(m) {
			at = &table[i]
		}
	}
	isOurFilesystem := func(m mount) bool { // of our file system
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
	for _, m := range slices.Backward(table) { // a mount comes after the one it stands on
		switch {
		case at != nil && m.point != "/" && isOnOurFilesystem(m):
			t.ours = append(t.ours, m)
		case at == nil && isOurFilesystem(m):
			t.strays = append(t.strays, m)
		case isWithin(m.point, point), m.isOfDevice(dev):
			t.foreign = append(t.foreign, m)
		}
	}
	t.devs = exclusiveDevices(table, t.ours)
	return t
}

// exclusiveDevices are the file systems whose users count as users of those mounts. Of a file system that is also mounted
// elsewhere (a bind mount of /, a second proc) the other users have nothing to do with ours.
func exclusiveDevices(table, ours []mount) []devno {
	var devs []devno
	for _, m := range ours {
		findUser := slices.ContainsFunc(table, func(x mount) bool {
			return x.dev == m.dev && !slices.ContainsFunc(ours, func(o mount) bool { return o.id == x.id })
		})
		if !findUser && !slices.Contains(devs, m.dev) {
			devs = append(devs, m.dev)
		}
	}
	return devs
}

// retainOurs remembers what an earlier look of the same stop has recognised as ours: another view of the file system stays
// ours when the mount point is free.
func (t *unmountPlan) retainOurs(table []mount, seen map[int]bool) {
	var rest []mount
	for _, m := range t.strays {
		if seen[m.id] {
			t.ours = append(t.ours, m)
		} else {
			rest = append(rest, m)
		}
	}
	t.strays, t.devs = rest, exclusiveDevices(table, t.ours)
	for _, m := range t.ours {
		seen[m.id] = true
	}
}
