// Package blockdev inspects the stacks of block devices on this machine. It decides whether a stack lies completely on
// reserved disks, and whether anything uses it. See "Storage stacks" in consensus/DESIGN.md.
package blockdev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Device is the sysfs directory of a block device, without symbolic links.
type Device string

// ByNumber returns the device with the given number (MAJOR:MINOR).
func ByNumber(number string) (Device, error) {
	dir, err := filepath.EvalSymlinks("/sys/dev/block/" + number)
	return Device(dir), err
}

// ByPath returns the device that a path under /dev refers to.
func ByPath(path string) (Device, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return "", fmt.Errorf("cannot find %s on this node: %w", path, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return "", fmt.Errorf("%s is not a block device", path)
	}
	return ByNumber(fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)))
}

// ByPaths returns the devices that the paths refer to, and ignores other paths.
func ByPaths(paths []string) (devices []Device) {
	for _, p := range paths {
		d, err := ByPath(p)
		if err == nil {
			devices = append(devices, d)
		}
	}
	return devices
}

func (d Device) read(file string) string {
	b, _ := os.ReadFile(filepath.Join(string(d), file))
	return strings.TrimSpace(string(b))
}

// Number returns the device's number as MAJOR:MINOR, or "" if the device has been removed.
func (d Device) Number() string { return d.read("dev") }

// Size returns the capacity in bytes that the kernel assumes, or 0 if the device has been removed.
func (d Device) Size() uint64 {
	sectors, _ := strconv.ParseUint(d.read("size"), 10, 64)
	return sectors * 512
}

// node returns the path that the kernel creates for the device, which exists even without udev.
func (d Device) node() string { return "/dev/" + filepath.Base(string(d)) }

// String returns the path by which an administrator knows the device.
func (d Device) String() string {
	if d.isMapped() {
		return "/dev/mapper/" + d.read("dm/name")
	}
	return d.node()
}

func (d Device) isMapped() bool    { return d.read("dm/name") != "" }
func (d Device) isMultipath() bool { return strings.HasPrefix(d.read("dm/uuid"), "mpath-") }
func (d Device) isVolume() bool    { return strings.HasPrefix(d.read("dm/uuid"), "LVM-") }
func (d Device) isPartition() bool { return d.read("partition") != "" }

// isMappedPartition reports whether kpartx(8) has created the device.
func (d Device) isMappedPartition() bool { return strings.HasPrefix(d.read("dm/uuid"), "part") }

// list returns the devices in a sysfs directory. It reports errors, unlike filepath.Glob, because an incomplete list would
// pass for a safe one. It leaves out devices that are removed meanwhile.
func list(dir string) ([]Device, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var out []Device
	for _, e := range entries {
		target, err := filepath.EvalSymlinks(filepath.Join(dir, e.Name()))
		if err == nil {
			out = append(out, Device(target))
		} else if !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	return out, nil
}

// above returns the partitions of d, and the devices that are built directly on it.
func (d Device) above() ([]Device, error) {
	out, err := list(string(d) + "/holders")
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		part := Device(filepath.Join(string(d), e.Name()))
		if e.IsDir() && part.isPartition() {
			out = append(out, part)
		}
	}
	return out, err
}

// CheckWholeDisk returns an error unless d is the device that represents an entire disk with all of its paths.
func (d Device) CheckWholeDisk() error {
	if d.isPartition() || d.isMapped() && !d.isMultipath() {
		return fmt.Errorf("%s is a partition or a volume, but a reservation covers a whole disk: name the disk that 'lsblk -s %[1]s' shows", d)
	}
	above, err := d.above()
	for _, a := range above {
		if a.isMultipath() {
			return fmt.Errorf("%s is only one path to a disk: name the multipath device %s", d, a)
		}
	}
	return err
}

// Volumes returns the active logical volumes of a volume group, including LVM's internal ones. It reads no disk.
func Volumes(group string) ([]Device, error) {
	all, err := list("/sys/block")
	var out []Device
	for _, d := range all {
		if d.isVolume() && isVolumeOf(d.read("dm/name"), group) {
			out = append(out, d)
		}
	}
	return out, err
}

// isVolumeOf reports whether a device mapper name belongs to a volume group. LVM joins the names of the group and the volume
// with a hyphen, and doubles the hyphens within them.
func isVolumeOf(name, group string) bool {
	volume, ok := strings.CutPrefix(name, strings.ReplaceAll(group, "-", "--")+"-")
	return ok && !strings.HasPrefix(volume, "-")
}
