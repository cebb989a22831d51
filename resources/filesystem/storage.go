package filesystem

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/blockdev"
)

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
