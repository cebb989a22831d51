package reservation

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxLayers is the maximum depth of stacked block devices.
const maxLayers = 8

// FindDisks returns the whole disks that underlie the block device with the given number (MAJOR:MINOR), because
// a reservation always covers a whole disk. root is a prefix for the sysfs paths, and is empty except in tests.
func FindDisks(root, number string) ([]Disk, error) {
	dir, err := filepath.EvalSymlinks(root + "/sys/dev/block/" + number)
	if err != nil {
		return nil, fmt.Errorf("the kernel has no device %s: %w", number, err)
	}
	disks, err := disksBelow(dir, 0)
	if err == nil && len(disks) == 0 {
		err = errors.New("no underlying disk was found")
	}
	return disks, err
}

// disksBelow returns the disks that underlie the block device with the sysfs directory dir. A multipath device
// counts as one disk with several paths.
func disksBelow(dir string, depth int) ([]Disk, error) {
	name := strings.ReplaceAll(filepath.Base(dir), "!", "/")
	has := func(file string) bool { _, err := os.Stat(filepath.Join(dir, file)); return err == nil }
	switch {
	case depth > maxLayers:
		return nil, fmt.Errorf("%s is stacked on too many layers of devices", name)
	case has("partition"):
		return disksBelow(filepath.Dir(dir), depth+1)
	case has("md"):
		return nil, fmt.Errorf(
			"%s is a software RAID device, which writes to its disks even when another node has the file system: "+
				"use the disks of a storage system, or remove 'reserve'",
			name,
		)
	case strings.HasPrefix(name, "sd"), strings.HasPrefix(name, "nvme"):
		return []Disk{{name, []Path{devicePath{name, strings.HasPrefix(name, "nvme"), dir}}}}, nil
	case !has("dm"):
		return nil, fmt.Errorf(
			"%s does not support reservations, which require a SCSI (including iSCSI and Fibre Channel) or NVMe disk: remove 'reserve' or the 'disk' entry",
			name,
		)
	}
	uuid, _ := os.ReadFile(filepath.Join(dir, "dm", "uuid"))
	isMultipath := strings.HasPrefix(string(uuid), "mpath-")
	slaves, err := filepath.Glob(filepath.Join(dir, "slaves", "*"))
	if err != nil {
		return nil, err
	}
	var out []Disk
	var deletedPath error
	for _, s := range slaves {
		s, err = filepath.EvalSymlinks(s)
		if isMultipath && errors.Is(err, os.ErrNotExist) {
			deletedPath = err // The link to a deleted path remains until multipathd reloads the map.
			continue
		}
		if err != nil {
			return nil, err
		}
		disks, err := disksBelow(s, depth+1)
		if err != nil {
			return nil, err
		}
		for _, d := range disks {
			if !slices.ContainsFunc(out, func(o Disk) bool { return o.Name == d.Name }) {
				out = append(out, d)
			}
		}
	}
	if len(out) == 0 {
		return nil, deletedPath
	}
	if !isMultipath {
		return out, nil
	}
	multipath := Disk{Name: name}
	for _, d := range out {
		multipath.Paths = append(multipath.Paths, d.Paths...)
	}
	return []Disk{multipath}, nil
}

// CheckSupport verifies that all disks under the block device with the given number (MAJOR:MINOR) support
// picket's type of reservation. The error names a disk that does not. persistent is false if any disk loses its
// registrations in a power failure.
func CheckSupport(number string) (persistent bool, err error) {
	disks, err := FindDisks("", number)
	if err != nil {
		return false, err
	}
	persistent = true
	for _, d := range disks {
		var a Capabilities
		for _, p := range d.Paths {
			if a, err = p.(devicePath).readCapabilities(); err == nil {
				break
			}
		}
		switch {
		case err != nil:
			return false, fmt.Errorf("disk %s: %w", d.Name, err)
		case !a.Offers:
			return false, fmt.Errorf("disk %s does not support the reservation type Write Exclusive, Registrants Only", d.Name)
		}
		persistent = persistent && a.Lasts
	}
	return persistent, nil
}
