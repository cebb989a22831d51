package filesystem

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/blockdev"
)

var _ resources.Examiner = (*Filesystem)(nil)

// Examine implements resources.Examiner. It checks that the device exists, that the kernel supports the type,
// and that the mount point is usable. It does not open the device exclusively, because it may be mounted. A
// missing mount point is not an obstacle, because Start creates it.
func (f *Filesystem) Examine(ctx context.Context) *resources.Obstacle {
	found := make(chan *resources.Obstacle, 1)
	go func() { found <- f.findObstacle() }() // A dead disk may block this goroutine indefinitely.
	select {
	case o := <-found:
		return o
	case <-ctx.Done():
		return &resources.Obstacle{Text: fmt.Sprintf("device %s does not respond", f.opt.Device)}
	}
}

// findObstacle performs the checks of Examine. It may block on a dead disk.
func (f *Filesystem) findObstacle() *resources.Obstacle {
	if !f.isRemote() {
		if o := (Storage{Device: f.opt.Device, Mount: f.opt.Mount}).bootMountObstacle(f.sys, readBootMounts("")); o != nil {
			return o
		}
	}
	if st, err := os.Stat(f.opt.Mount); err == nil {
		if resolved, err := filepath.EvalSymlinks(f.opt.Mount); err == nil && resolved != f.opt.Mount {
			return &resources.Obstacle{Text: f.symlinkMessage(resolved), Sure: true}
		}
		if !st.IsDir() {
			return &resources.Obstacle{
				Text: fmt.Sprintf("mount point %s is not a directory: choose another mount point, or remove the file", f.opt.Mount),
				Sure: true,
			}
		}
	}
	if !kernelSupportsType(f.opt.Type) {
		return &resources.Obstacle{
			Text: fmt.Sprintf("the kernel on this node does not support the file system type %s and has no module for it", f.opt.Type),
			Sure: true,
		}
	}
	if f.isRemote() {
		return nil // Whether the server responds now says little about a later start.
	}
	dev, node, err := f.sys.Device(devicePath(f.opt.Device))
	switch {
	case err == nil:
		table, err := f.sys.Mounts()
		if err != nil {
			return nil // Start reports this error.
		}
		if _, err = f.currentDevice(table); err != nil {
			return &resources.Obstacle{Text: err.Error(), Sure: true}
		}
		if o := blockdev.Obstacle(f.examineCoverage(device{dev, node})); o != nil {
			return o
		}
		if o := f.reserveProofObstacle(device{dev, node}); o != nil {
			return o
		}
		if o := f.reservationObstacle(dev); o != nil {
			return o
		}
		return cmp.Or(f.layoutObstacle(dev), f.statefulVolumeObstacle(dev))
	case errors.Is(err, os.ErrNotExist):
		return &resources.Obstacle{
			Text: fmt.Sprintf(
				"device %s does not exist on this node: run 'lsblk -f', and correct 'device' in the cluster configuration",
				f.opt.Device,
			),
			Sure:   true,
			Absent: true,
			Shared: true,
		}
	}
	return &resources.Obstacle{Text: fmt.Sprintf("cannot use device %s: %v", f.opt.Device, err), Sure: true}
}

func (f *Filesystem) symlinkMessage(resolved string) string {
	return fmt.Sprintf("mount point %s resolves to %s through a symbolic link: use %s in the cluster configuration", f.opt.Mount,
		resolved, resolved)
}

// kernelSupportsType reports whether the kernel supports the file system type or has a module for it (an alias
// fs-TYPE, see modprobe.d(5)). It returns true if that cannot be determined.
func kernelSupportsType(fsType string) bool {
	text, err := os.ReadFile("/proc/filesystems")
	if err != nil {
		return true
	}
	for line := range strings.Lines(string(text)) {
		if w := strings.Fields(line); len(w) > 0 && w[len(w)-1] == fsType {
			return true
		}
	}
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return true
	}
	aliases, err := os.ReadFile("/lib/modules/" + unix.ByteSliceToString(u.Release[:]) + "/modules.alias")
	return err != nil || strings.Contains(string(aliases), "alias fs-"+fsType+" ")
}

// Storage names what only the active node of a group may use. Any field may be empty.
type Storage struct {
	Device, Mount, VolumeGroup string
}

// ExamineBootMounts returns an obstacle if this machine mounts the storage at boot, or anything that is stored on it. It would
// do so even while the group is active on another node.
func (s Storage) ExamineBootMounts(ctx context.Context) *resources.Obstacle {
	o, _ := blockdev.Await(ctx, func() (*resources.Obstacle, error) { return s.bootMountObstacle(&kernel{}, readBootMounts("")), nil })
	return o
}

func (s Storage) bootMountObstacle(sys system, mounts []bootMount) *resources.Obstacle {
	for _, m := range mounts {
		// If the system needs the mount, the mistake is in the cluster configuration, and the start refuses the device.
		if !isSystemDir(m.point) && (m.point == s.Mount || s.includes(sys, sourcePath(m.source))) {
			return &resources.Obstacle{Unsafe: true, Works: true, TwoNodes: true, Text: fmt.Sprintf("%s mounts %s on %s at every boot, "+
				"which corrupts the data if the group is active on another node: %s", m.origin, m.source, m.point, m.fix)}
		}
	}
	return nil
}

// includes reports whether the device with the given path is the storage, is stored on it, or holds it. The device need not exist.
func (s Storage) includes(sys system, source string) bool {
	switch {
	case !strings.HasPrefix(source, "/dev/"):
		return false
	case volumePath(source) == volumePath(sourcePath(s.Device)),
		s.VolumeGroup != "" && strings.HasPrefix(volumePath(source), "/dev/"+s.VolumeGroup+"/"):
		return true
	}
	dev, _, err := sys.Device(source)
	return slices.ContainsFunc(s.devices(sys), func(own device) bool {
		if err != nil { // udev may not know a file system that another node has created.
			head, _ := sys.ReadHead(own.node)
			return source == sourcePath("UUID="+head.uuid()) || source == sourcePath("LABEL="+head.label())
		}
		isOwn := func(d device) bool { return d.dev == own.dev }
		return dev == own.dev || sys.Overlap(dev, own.dev) || slices.ContainsFunc(sys.DevicesMatchingLink(source, dev), isOwn)
	})
}

// devices returns the block devices of the storage that exist on this machine.
func (s Storage) devices(sys system) (out []device) {
	paths := []string{sourcePath(s.Device)}
	if s.VolumeGroup != "" {
		volumes, _ := blockdev.Volumes(s.VolumeGroup) // The health check reports this error.
		for _, v := range volumes {
			paths = append(paths, v.String())
		}
	}
	for _, p := range paths {
		if dev, node, err := sys.Device(p); err == nil {
			out = append(out, device{dev, node})
		}
	}
	return out
}

// sourcePath converts any tag that mount(8) accepts to the path of the udev link. It returns any other name unchanged.
func sourcePath(source string) string {
	tag, value, _ := strings.Cut(source, "=")
	if !slices.Contains([]string{"UUID", "LABEL", "PARTUUID", "PARTLABEL", "ID"}, tag) {
		return source
	}
	return "/dev/disk/by-" + strings.ToLower(tag) + "/" + strings.NewReplacer(" ", `\x20`, "/", `\x2f`).Replace(strings.Trim(value, `"'`))
}

// mapperVolume matches the name that LVM gives a volume in the device mapper. It doubles the hyphens within both parts.
var mapperVolume = lazyregexp.New(`^/dev/(?:mapper/|disk/by-id/dm-name-)((?:[^-]|--)+)-((?:[^-]|--)+)$`)

// volumePath converts such a name to /dev/GROUP/VOLUME. It returns any other path unchanged.
func volumePath(path string) string {
	m := mapperVolume.FindStringSubmatch(path)
	if m == nil {
		return path
	}
	return strings.ReplaceAll("/dev/"+m[1]+"/"+m[2], "--", "-")
}

// label returns the label of the file system, or "" if it has none or its type is not recognized.
func (c deviceHead) label() string {
	field := map[string]struct{ at, size int }{"ext": {extSuper + 0x78, 16}, "xfs": {108, 12}, "btrfs": {btrfsSuper + 0x12B, 256}}[c.fsType()]
	if len(c.data) < field.at+field.size {
		return ""
	}
	return unix.ByteSliceToString(c.data[field.at : field.at+field.size])
}

func (*kernel) Overlap(a, b devno) bool {
	x, errX := blockdev.ByNumber(a.String())
	y, errY := blockdev.ByNumber(b.String())
	name := sysfs{}.exclusiveName(a) // Two paths to one disk are not built on each other.
	return errX == nil && errY == nil && (x.Holds(y) || y.Holds(x)) || name != "" && name == sysfs{}.exclusiveName(b)
}
