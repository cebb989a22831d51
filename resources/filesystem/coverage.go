package filesystem

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/blockdev"
)

// coverableTypes are the types for which picket can tell whether a file system has further devices, and
// secondDeviceOptions the mount options that give it one.
var (
	coverableTypes      = []string{"ext2", "ext3", "ext4", "xfs", "btrfs"}
	secondDeviceOptions = []string{"logdev", "rtdev", "journal_dev", "journal_path", "device"}
)

// CheckCoverable returns an error unless a file system with the given type and mount options stores everything on its one device.
func CheckCoverable(fsType, options string) error {
	const fix = "remove 'proof' from the group, so that it fails over only after fencing"
	if !slices.Contains(coverableTypes, fsType) {
		return clusterfile.NewValueError(fix, "picket cannot verify that a file system of type %s is stored only on the group's disks", fsType)
	}
	if name := secondDeviceOption(options); name != "" {
		return clusterfile.NewValueError(fix, "picket cannot verify that the device in the option %s is on the group's disks", name)
	}
	return nil
}

// secondDeviceOption returns the first of the mount options that names another device, or "".
func secondDeviceOption(options string) string {
	for option := range strings.SplitSeq(options, ",") {
		if name, _, _ := strings.Cut(option, "="); slices.Contains(secondDeviceOptions, name) {
			return name
		}
	}
	return ""
}

// hasExternalJournal reports whether the superblock of an ext file system names another device (s_journal_uuid).
func (c deviceHead) hasExternalJournal() bool {
	const at = extSuper + 0xD0
	return c.fsType() == "ext" && len(c.data) >= at+16 && [16]byte(c.data[at:]) != [16]byte{}
}

// hasJournal reports whether an ext file system has a journal (the flag has_journal of s_feature_compat).
func (c deviceHead) hasJournal() bool {
	const at, flag = extSuper + 0x5C, 4
	return c.fsType() == "ext" && len(c.data) >= at+4 && binary.LittleEndian.Uint32(c.data[at:])&flag != 0
}

// mountData returns the data argument of mount(2) for the file system on d.
//
// A successor takes several disks one at a time, so a former owner can still commit its journal when another disk has rejected the
// contents of a file. ext4 does so unless it has the option data_err=abort, and a rename then replaces an intact file with an empty one.
func (f *Filesystem) mountData(d device, head deviceHead) string {
	spansDisks := len(f.coveringDisks) > 1
	if f.reserveIsProof {
		disks, _ := f.sys.Disks(d.dev) // The reservation has just succeeded.
		spansDisks = len(disks) > 1
	}
	// Linux 6.15 and later reject the option for a file system that is mounted without a journal.
	overrides := func(option string) bool {
		return option == "noload" || option == "norecovery" || strings.HasPrefix(option, "data_err=")
	}
	if !spansDisks || !head.hasJournal() || f.opt.Type == "ext2" || slices.ContainsFunc(splitOptions(f.data), overrides) {
		return f.data
	}
	return strings.TrimPrefix(f.data+",data_err=abort", ",")
}

// checkCoverage verifies that the file system on d is stored only on the disks that its group reserves, if its proof relies on them.
func (f *Filesystem) checkCoverage(d device, readSuperblock bool) error {
	if f.coveringDisks == nil {
		return nil
	}
	if readSuperblock || f.opt.Type == "btrfs" { // Only btrfs can gain a device while it is mounted.
		head, err := f.sys.ReadHead(d.node)
		if err != nil {
			return fmt.Errorf("cannot read device %s: %w", f.opt.Device, err)
		}
		if head.hasExternalJournal() || head.isMultiDevice() {
			return fmt.Errorf("the file system on %s also uses another device, for its journal or its data: move everything to one device", f.opt.Device)
		}
	}
	return f.checkDeviceCovered(d)
}

// examineCoverage is checkCoverage for any node. The device of a DRBD secondary cannot be read.
func (f *Filesystem) examineCoverage(d device) error {
	if blockdev.AreReplicated(f.coveringDisks) {
		return f.checkDeviceCovered(d)
	}
	return f.checkCoverage(d, true)
}

func (f *Filesystem) checkDeviceCovered(d device) error {
	dev, err := blockdev.ByNumber(d.dev.String())
	if err != nil {
		return err
	}
	return blockdev.CheckCovered(f.coveringDisks, false, dev)
}

// DeviceNumberOf returns the number (MAJOR:MINOR) of the block device that stores path, or that would if path were created.
func DeviceNumberOf(path string) (string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if errors.Is(err, os.ErrNotExist) && filepath.Dir(path) != path {
		return DeviceNumberOf(filepath.Dir(path))
	}
	if err != nil {
		return "", err
	}
	table, err := (&kernel{}).Mounts()
	if err != nil {
		return "", err
	}
	for topMount(table, resolved) == nil && filepath.Dir(resolved) != resolved {
		resolved = filepath.Dir(resolved)
	}
	at := topMount(table, resolved)
	switch {
	case at != nil && at.dev.major != 0:
		return at.dev.String(), nil
	case at != nil && at.sourceDev.major != 0:
		return at.sourceDev.String(), nil
	}
	return "", fmt.Errorf("%s is not stored on a disk", path)
}

// checkReserveSuffices returns an error if a failover relies on Options.Reserve, but would corrupt the file system on d. It applies only
// to a new mount, so that an upgrade does not stop a group that an earlier version has started.
func (f *Filesystem) checkReserveSuffices(d device, head deviceHead) error {
	if !f.reserveIsProof {
		return nil
	}
	if head.hasExternalJournal() || secondDeviceOption(f.data) != "" {
		return fmt.Errorf("the file system on %s also uses another device, which 'reserve' does not protect: "+
			"move everything to one device, or remove 'proof' from the group and configure fencing", f.opt.Device)
	}
	if layout := f.sys.Layout(d.dev).remapping; layout != "" {
		return fmt.Errorf("%s has the layout %s, so this node would not see what another node has written to it: "+
			"replace 'reserve' with 'disk' and 'lvm' entries, as in docs/how-to/shared-storage.md", f.opt.Device, layout)
	}
	return nil
}

// reserveProofObstacle is checkReserveSuffices for an examination.
func (f *Filesystem) reserveProofObstacle(d device) *resources.Obstacle {
	if !f.reserveIsProof {
		return nil
	}
	head, _ := f.sys.ReadHead(d.node) // Start reports this error.
	return blockdev.Obstacle(f.checkReserveSuffices(d, head))
}

// layoutObstacle refuses a volume that could continue without one of its disks, if a failover relies on their reservation.
func (f *Filesystem) layoutObstacle(dev devno) *resources.Obstacle {
	if !f.reserveIsProof {
		return nil
	}
	disks, _ := f.sys.Disks(dev)
	d, err := blockdev.ByNumber(dev.String())
	if err != nil || len(disks) < 2 {
		return nil
	}
	var paths []string
	for _, disk := range disks {
		paths = append(paths, "/dev/"+disk.Name)
	}
	if err := blockdev.CheckCovered(paths, false, d); err != nil && !errors.Is(err, resources.ErrUnsure) {
		return &resources.Obstacle{Text: err.Error(), Works: true, Unsafe: true}
	}
	return nil
}
