package blockdev

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// stack returns d and everything that is built on it. Each device precedes those on which it is built.
func (d Device) stack() ([]Device, error) {
	above, err := d.above()
	if err != nil {
		return nil, err
	}
	var out []Device
	for _, a := range above {
		upper, err := a.stack()
		if err != nil {
			return nil, err
		}
		out = append(out, slices.DeleteFunc(upper, func(u Device) bool { return slices.Contains(out, u) })...)
	}
	return append(out, d), nil
}

// Holds reports whether o is d, or is stored on it.
func (d Device) Holds(o Device) bool {
	stack, _ := d.stack() // A device that has just been removed holds nothing.
	return slices.Contains(stack, o)
}

// CheckUnused returns an error if anything on this machine may be using d. Partitions and logical volumes do not count
// unless they are in use themselves.
func (d Device) CheckUnused() error {
	stack, err := d.stack()
	if err != nil {
		return err
	}
	for _, x := range stack {
		if x != d && !x.isPartition() && !x.isMappedPartition() && !x.isVolume() {
			return fmt.Errorf("%s is built on it", x)
		}
		if err := x.checkNotOpen(); err != nil {
			return err
		}
	}
	return nil
}

// checkNotOpen returns an error if something other than a mapped device has d open. The kernel counts the users of a mapped device.
// For other devices, it reveals only exclusive users, such as a mount or its own SCSI target.
func (d Device) checkNotOpen() error {
	stack, err := d.stack()
	if err != nil || slices.ContainsFunc(stack[:len(stack)-1], Device.isMapped) {
		return err
	}
	if d.isMapped() {
		m, err := readMapping(d)
		if err == nil && m.opens > 0 {
			err = fmt.Errorf("%s is mounted or open", d)
		}
		return err
	}
	fd, err := unix.Open(d.node(), unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("cannot open %s exclusively: %w", d, err)
	}
	return unix.Close(fd)
}

// SplitByUse separates the volumes that are in use, and all that share a pool or an origin with those, from the others.
func SplitByUse(volumes []Device) (used, idle []Device) {
	connected := map[Device]bool{}
	idle = slices.Clone(volumes)
	for before := -1; before != len(used); {
		before = len(used)
		idle = slices.DeleteFunc(idle, func(d Device) bool {
			stack, err := d.stack()
			if err == nil && !slices.ContainsFunc(stack, func(x Device) bool { return connected[x] }) && d.CheckUnused() == nil {
				return false
			}
			for _, x := range stack {
				connected[x] = true
			}
			used = append(used, d)
			return true
		})
	}
	return used, idle
}

// MayCacheMetadata reports whether the kernel may keep state of volume d that a reload does not renew, as for a pool or a mirror.
func (d Device) MayCacheMetadata() bool {
	m, err := readMapping(d)
	return err != nil || slices.ContainsFunc(m.targets, func(layout string) bool { return !slices.Contains(passingLayouts, layout) })
}

// remappingLayouts choose the place of a block when it is written, and read the table of those places only when they are activated.
var remappingLayouts = []string{"thin", "snapshot", "snapshot-merge", "cache", "writecache", "vdo"}

// RemappingLayout returns a layout of d, or of a mapped device below it, that would miss another node's writes until it is activated
// again. It returns "" if there is none.
func (d Device) RemappingLayout() string { return d.findLayout(remappingLayouts) }

// StatefulLayout is like RemappingLayout, but also finds the layouts that would only update their own metadata wrongly.
func (d Device) StatefulLayout() string {
	return d.findLayout(append([]string{"snapshot-origin", "mirror", "raid"}, remappingLayouts...))
}

func (d Device) findLayout(layouts []string) string {
	if !d.isMapped() {
		return ""
	}
	m, _ := readMapping(d) // A device that has just been removed cannot be mounted either.
	if i := slices.IndexFunc(m.targets, func(layout string) bool { return slices.Contains(layouts, layout) }); i >= 0 {
		return m.targets[i]
	}
	below, _ := list(string(d) + "/slaves")
	for _, b := range below {
		if layout := b.findLayout(layouts); layout != "" {
			return layout
		}
	}
	return ""
}

// RemoveVolumes deactivates the logical volumes on d, and d itself if it is one. It needs no access to the disks, and the
// kernel refuses to remove a volume that is open.
func (d Device) RemoveVolumes() error { return d.removeVolumes(false) }

func (d Device) removeVolumes(onVolume bool) error {
	above, err := d.above()
	if errors.Is(err, unix.ENOENT) {
		return nil // It was also built on another device, and has been removed with that one.
	}
	if err != nil {
		return err
	}
	for _, a := range above {
		if err := a.removeVolumes(d.isVolume()); err != nil {
			return err
		}
	}
	if d.isVolume() || onVolume && d.isMappedPartition() {
		if _, _, err := callMapper(unix.DM_DEV_REMOVE, d); err != nil {
			return fmt.Errorf("cannot deactivate %s: %w", d, err)
		}
	}
	return nil
}

// DropCaches writes and then discards the cached blocks of d and of everything on it. Any open descriptor keeps such blocks alive.
func (d Device) DropCaches() error {
	stack, err := d.stack()
	if err != nil {
		return err
	}
	for _, x := range stack {
		fd, err := unix.Open(x.node(), unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil {
			err = errors.Join(unix.IoctlSetInt(fd, unix.BLKFLSBUF, 0), unix.Close(fd))
		}
		if err != nil {
			return fmt.Errorf("cannot discard the cached blocks of %s: %w", x, err)
		}
	}
	return nil
}
