package reservation

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxLayers is how many devices may lie on one another.
const maxLayers = 8

// Find lists the disks below a block device, MAJOR:MINOR: a reservation is of whole disks. Root is "" but in tests.
func Find(root, number string) ([]Disk, error) {
	dir, err := filepath.EvalSymlinks(root + "/sys/dev/block/" + number)
	if err != nil {
		return nil, fmt.Errorf("the kernel has no device %s: %w", number, err)
	}
	disks, err := below(dir, 0)
	if err == nil && len(disks) == 0 {
		err = errors.New("no underlying disk was found")
	}
	return disks, err
}

func below(dir string, depth int) ([]Disk, error) {
	name := strings.ReplaceAll(filepath.Base(dir), "!", "/")
	has := func(file string) bool { _, err := os.Stat(filepath.Join(dir, file)); return err == nil }
	switch {
	case depth > maxLayers:
		return nil, fmt.Errorf("%s is stacked on too many layers of devices", name)
	case has("partition"):
		return below(filepath.Dir(dir), depth+1)
	case has("md"):
		return nil, fmt.Errorf(
			"%s is a software RAID device, which writes to its disks even when another node has the file system: "+
				"use the disks of a storage system, or remove 'reserve'",
			name,
		)
	case strings.HasPrefix(name, "sd"), strings.HasPrefix(name, "nvme"):
		return []Disk{{name, []Path{node{name, strings.HasPrefix(name, "nvme")}}}}, nil
	case !has("dm"):
		return nil, fmt.Errorf(
			"%s does not support reservations, which require a SCSI (including iSCSI and Fibre Channel) or NVMe disk: remove 'reserve'",
			name,
		)
	}
	uuid, _ := os.ReadFile(filepath.Join(dir, "dm", "uuid"))
	slaves, err := filepath.Glob(filepath.Join(dir, "slaves", "*"))
	if err != nil {
		return nil, err
	}
	var out []Disk
	for _, s := range slaves {
		if s, err = filepath.EvalSymlinks(s); err != nil {
			return nil, err
		}
		disks, err := below(s, depth+1)
		if err != nil {
			return nil, err
		}
		for _, d := range disks {
			if !slices.ContainsFunc(out, func(o Disk) bool { return o.Name == d.Name }) {
				out = append(out, d)
			}
		}
	}
	if !strings.HasPrefix(string(uuid), "mpath-") || len(out) == 0 {
		return out, nil
	}
	many := Disk{Name: name}
	for _, d := range out {
		many.Paths = append(many.Paths, d.Paths...)
	}
	return []Disk{many}, nil
}

// Ask asks the disks below a device what they offer; an error says which of them cannot be reserved. Lasts is false
// where one forgets registrations when its power fails.
func Ask(number string) (lasts bool, err error) {
	disks, err := Find("", number)
	if err != nil {
		return false, err
	}
	lasts = true
	for _, d := range disks {
		var a Abilities
		for _, p := range d.Paths {
			if a, err = p.(node).abilities(); err == nil {
				break
			}
		}
		switch {
		case err != nil:
			return false, fmt.Errorf("disk %s: %w", d.Name, err)
		case !a.Offers:
			return false, fmt.Errorf("disk %s does not support the reservation type Write Exclusive, Registrants Only", d.Name)
		}
		lasts = lasts && a.Lasts
	}
	return lasts, nil
}
