package reservation

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// This file deals with the identity under which a disk knows this machine.
//
// NVMe uses the host identifier that the machine presents when it connects. Two machines with the same
// identifier are one host, so a registration by either lets both write (NVM Express Base Specification, Host
// Identifier). SCSI identifies ports. iSCSI ports are named after the initiator, and the guests of a hypervisor use its ports.

// Advice for machines that a disk cannot tell apart.
const (
	uniqueHostIDAdvice = "give each machine its own identifier (cat /proc/sys/kernel/random/uuid > /etc/nvme/hostid; " +
		"echo nqn.2014-08.org.nvmexpress:uuid:$(cat /etc/nvme/hostid) > /etc/nvme/hostnqn), allow it on the storage system, " +
		"and reboot the machine"
	uniqueInitiatorAdvice = "give each machine its own name (echo InitiatorName=$(iscsi-iname) > /etc/iscsi/initiatorname.iscsi), " +
		"allow it on the storage system, and reboot the machine"
)

var errSharedIdentity = errors.New("it takes this machine and another one for the same, so it would not reject a former active node that may " +
	"still be running: let that node rejoin, or power it off and run 'picket fence confirm'; then run virtual machines on different hosts, and give " +
	"each machine its own iSCSI initiator name and NVMe host identifier")

// SharedIdentityProblem returns a message that contains this machine's NVMe host identifier or iSCSI initiator
// name for the block device with the given number (MAJOR:MINOR). If another machine returns the same message,
// the disk cannot tell the two apart, and the message describes that problem and its remedy. The result is
// empty if the identity is unknown or cannot be shared.
func SharedIdentityProblem(number string) string {
	disks, err := FindDisks("", number)
	if err != nil {
		return ""
	}
	for _, d := range disks {
		for _, p := range d.Paths {
			if text := p.(devicePath).sharedIdentityProblem(); text != "" {
				return text
			}
		}
	}
	return ""
}

func (n devicePath) sharedIdentityProblem() string {
	if !n.isNVMe {
		if name := readInitiatorName("", n.name); name != "" {
			return "the disk cannot distinguish these machines because they have the same iSCSI initiator name, " + name + ": " + uniqueInitiatorAdvice
		}
		return ""
	}
	id := ""
	_ = n.withFD(func(fd int) error { id = readNVMeHostID(fd); return nil })
	if id == "" {
		return ""
	}
	return "the disk cannot distinguish these machines because they have the same NVMe host identifier, " + id + ": " + uniqueHostIDAdvice
}

// readNVMeHostID asks the controller of a namespace for this machine's 128-bit or 64-bit host identifier (Get
// Features, 81h). It returns "" if there is none. A zero identifier is as good as a unique one, because it
// denotes a host that is not associated with any other controller.
func readNVMeHostID(fd int) string {
	for _, extended := range []uint32{1, 0} {
		data := make([]byte, 8+8*extended)
		status, err := sendNVMe(asQuery, fd, nvmeIoctlAdmin, nvmeGetFeatures, [6]uint32{0x81, extended}, data)
		if err == nil && status == 0 && slices.ContainsFunc(data, func(b byte) bool { return b != 0 }) {
			return hex.EncodeToString(data)
		}
	}
	return ""
}

var sessionPattern = lazyregexp.New(`/(session\d+)/`)

// readInitiatorName returns the initiator name with which the iSCSI session of a disk logged in, or "" for any
// other kind of disk. root is a prefix for the sysfs paths, and is empty except in tests.
func readInitiatorName(root, disk string) string {
	dir, err := filepath.EvalSymlinks(root + "/sys/block/" + disk)
	m := sessionPattern.FindStringSubmatch(dir)
	if err != nil || m == nil {
		return ""
	}
	name, _ := os.ReadFile(root + "/sys/class/iscsi_session/" + m[1] + "/initiatorname")
	return strings.TrimSpace(string(name))
}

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
