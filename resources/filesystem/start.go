package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources/internal/blockdev"
)

const (
	// devicePollInterval is the time between attempts to use a device that is missing or busy.
	devicePollInterval = 100 * time.Millisecond
	// busyDeviceWait is how long a start waits for a device that is open exclusively. picket can cause that itself,
	// because a child that it has forked shares its descriptors until the child executes its program.
	busyDeviceWait = 2 * time.Second
)

func (f *Filesystem) start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	if f.isRemote() {
		return f.startRemote(ctx, adopt)
	}
	f.setMountedDevice(mountedDevice{})
	f.renamedDisks = nil
	dev, node, err := f.waitForDevice(ctx)
	if err != nil {
		return fmt.Errorf("cannot use device %s: %w", f.opt.Device, err)
	}
	table, err := readMountsFor(f.sys, f.opt.Mount)
	if err != nil {
		return err
	}
	d, err := f.chooseDevice(table, device{dev, node}, f.sys.DevicesMatchingLink(devicePath(f.opt.Device), dev))
	if err != nil {
		return err
	}
	if err := f.checkCoverage(d, true); err != nil {
		return err
	}
	if err := blockdev.CheckCovered(f.coveringDisks, true); err != nil {
		return err
	}
	if at := topMount(table, f.opt.Mount); at != nil {
		return f.adoptMount(ctx, *at, d, epoch, adopt)
	}
	if err := f.checkUnused(table, d); err != nil {
		return err
	}
	if err := f.prepareMountPoint(); err != nil {
		return err
	}
	if err := f.refreshVolume(ctx, d); err != nil {
		return err
	}
	return f.claimAndMount(ctx, d, epoch)
}

// waitForDevice waits up to Options.DeviceWait for the configured device to appear, and returns its number and resolved path.
func (f *Filesystem) waitForDevice(ctx context.Context) (dev devno, node string, err error) {
	pollDevice(ctx, f.opt.DeviceWait, func() bool {
		dev, node, err = f.sys.Device(devicePath(f.opt.Device))
		return !errors.Is(err, os.ErrNotExist)
	})
	return dev, node, err
}

// pollDevice calls attempt until it reports that it is done. It waits at most for wait, and at most half of the time left
// in ctx, because another node may be able to use the device and can be tried next.
func pollDevice(ctx context.Context, wait time.Duration, attempt func() (done bool)) {
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end)/2)
	}
	for until := time.Now().Add(wait); !attempt() && time.Now().Before(until); {
		bounded.Sleep(ctx, min(devicePollInterval, max(time.Until(until), time.Millisecond)))
		if ctx.Err() != nil {
			return
		}
	}
}

// checkUnused returns an error if the device is mounted elsewhere or if something is mounted below the mount
// point.
func (f *Filesystem) checkUnused(table []mount, d device) error {
	for _, m := range table {
		switch {
		case m.isOfDevice(d.dev):
			return fmt.Errorf("device %s is already mounted on %s on this node: unmount it, and remove it from /etc/fstab",
				f.opt.Device, m.point)
		case isWithin(m.point, f.opt.Mount):
			return fmt.Errorf("%s is mounted below %s and would be hidden: unmount it first", m.point, f.opt.Mount)
		}
	}
	return nil
}

// claimAndMount claims the device in the cluster, reserves it if configured, and mounts it. It inspects the
// device again after the claim, because another node may have written to it until then.
func (f *Filesystem) claimAndMount(ctx context.Context, d device, epoch ids.Epoch) error {
	head, err := f.inspectDevice(ctx, d.node)
	if err != nil {
		return err
	}
	if err := f.checkReserveSuffices(d, head); err != nil {
		return err
	}
	mounted := mountedDevice{d, f.deviceClaims(d.dev, head)}
	f.ops.SetStep("waiting for the Raft log")
	key, err := f.claimInCluster(ctx, mounted)
	if err != nil {
		return fmt.Errorf("%s was not mounted: %w", f.opt.Device, err)
	}
	if err := f.reserve(ctx, d, max(epoch, key), false); err != nil {
		return fmt.Errorf("%s was not mounted: %w", f.opt.Device, err)
	}
	if err := f.refreshReservedVolume(ctx, d); err != nil {
		return err
	}
	if head, err = f.inspectDevice(ctx, d.node); err != nil {
		return err
	}
	if err := f.runFsck(ctx, d.node); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%s was not mounted: %w", f.opt.Device, err)
	}
	f.ops.SetStep("mount(2)")
	pollDevice(ctx, busyDeviceWait, func() bool {
		err = f.sys.Mount(d.node, f.opt.Mount, f.opt.Type, f.flags, f.mountData(d, head))
		return !errors.Is(err, unix.EBUSY)
	})
	if err != nil {
		return fmt.Errorf("mount of %s on %s as %s failed: %w%s", f.opt.Device, f.opt.Mount, f.opt.Type, err, mountHint(err))
	}
	f.setMountedDevice(mounted)
	table, err := readMountsFor(f.sys, f.opt.Mount)
	if err != nil {
		return fmt.Errorf("cannot verify that %s is mounted: %w", f.opt.Mount, err)
	}
	return f.verifyMount(table, d.dev)
}

// adoptMount handles a start that finds the mount at already on the mount point. It adopts a healthy mount of
// d, provided that the disk can be claimed and, if configured, reserved. Otherwise it returns an error.
func (f *Filesystem) adoptMount(ctx context.Context, at mount, d device, epoch ids.Epoch, adopt bool) error {
	if !at.isOfDevice(d.dev) || f.isRefusedMount(at) {
		f.setRefusedMount(at)
		return fmt.Errorf("%s is already mounted on %s on this node: unmount it, or correct the mount point in the cluster configuration",
			at.source, f.opt.Mount)
	}
	if err := f.verifyMount([]mount{at}, d.dev); err != nil {
		return err
	}
	head, err := f.sys.ReadHead(d.node)
	if err != nil {
		return fmt.Errorf("cannot read device %s of %s: %w; see dmesg", d.node, f.opt.Mount, err)
	}
	mounted := mountedDevice{d, f.deviceClaims(d.dev, head)}
	key, err := f.claimInCluster(ctx, mounted)
	if err != nil {
		return fmt.Errorf("%s is already mounted on %s, but the disk could not be claimed for this group: %w", f.opt.Device, f.opt.Mount, err)
	}
	if err := f.reserve(ctx, d, max(epoch, key), true); err != nil {
		return fmt.Errorf("%s is already mounted on %s, but the disk may belong to another node: %w", f.opt.Device, f.opt.Mount, err)
	}
	f.setMountedDevice(mounted)
	if !adopt {
		f.log.Warn("the file system is already mounted and is now managed by picket; make sure that /etc/fstab does not mount it at boot",
			"code", reason.ResourceAlreadyActive)
	}
	return nil
}

// prepareMountPoint creates the mount point if necessary and checks that it is a directory whose path contains
// no symbolic link.
func (f *Filesystem) prepareMountPoint() error {
	p, err := f.sys.PrepareMountPoint(f.opt.Mount)
	switch {
	case err != nil:
		return fmt.Errorf("cannot use mount point %s: %w", f.opt.Mount, err)
	case p.path != f.opt.Mount:
		return errors.New(f.symlinkMessage(p.path))
	case p.created:
		f.log.Info("created the missing mount point")
	case !p.empty:
		f.log.Warn("the mount point is not empty; its contents are hidden while the file system is mounted",
			"code", reason.MountPointNotEmpty)
	}
	return nil
}

// inspectDevice briefly opens the device exclusively, which fails while anything on this machine uses it, and
// checks that its contents match the configuration.
func (f *Filesystem) inspectDevice(ctx context.Context, node string) (head deviceHead, err error) {
	f.ops.SetStep("open(2) of the device")
	pollDevice(ctx, busyDeviceWait, func() bool {
		head, err = f.sys.Claim(node)
		return !errors.Is(err, unix.EBUSY)
	})
	switch {
	case errors.Is(err, unix.EBUSY):
		return head, fmt.Errorf("device %s is in use on this node by a RAID, LVM or multipath device, by fsck, "+
			"or in another mount namespace: release the device first", f.opt.Device)
	case err != nil:
		return head, fmt.Errorf("cannot read device %s: %w", f.opt.Device, err)
	case head.readOnly && f.flags&unix.MS_RDONLY == 0:
		return head, fmt.Errorf("device %s is write-protected: make it writable, or mount it with the option ro", f.opt.Device)
	}
	found := head.fsType()
	switch {
	case strings.HasPrefix(f.opt.Type, "ext") && found != "ext", f.opt.Type == "xfs" && found != "xfs", f.opt.Type == "btrfs" && found != "btrfs":
		return head, fmt.Errorf("device %s contains no %s file system%s: check 'device' and 'type' in the cluster configuration",
			f.opt.Device, f.opt.Type, map[bool]string{true: " (found " + found + ")"}[found != ""])
	case head.isMultiDevice():
		return head, fmt.Errorf("the btrfs file system on %s spans several devices, and picket can ensure exclusive access to only "+
			"one: use a single device, which may be a RAID volume", f.opt.Device)
	case head.hasRecordedErrors():
		f.log.Warn("the kernel has recorded errors in this file system; unmount it on every node and run fsck soon",
			"code", reason.FilesystemErrors)
	}
	return head, nil
}

// mountHint returns a suffix that explains an error from mount(2) on a block device, or "" if it has no
// explanation.
func mountHint(err error) string {
	switch {
	case errors.Is(err, unix.ENODEV):
		return " (the kernel does not support this file system type: install its module)"
	case errors.Is(err, unix.EINVAL):
		return " (wrong file system type, damaged file system or unknown option: see dmesg)"
	case errors.Is(err, unix.EUCLEAN):
		return " (the file system is damaged: make sure that no node has it mounted, then run fsck)"
	case errors.Is(err, unix.EBADE):
		return " (another machine has reserved the disk: check whether 'reserve: true' was removed from this resource)"
	case errors.Is(err, unix.EROFS), errors.Is(err, unix.EACCES):
		return " (the device is write-protected)"
	case errors.Is(err, unix.EPERM):
		return " (the daemon lacks CAP_SYS_ADMIN)"
	case errors.Is(err, unix.EIO), errors.Is(err, unix.ENXIO):
		return " (the disk does not respond)"
	}
	return ""
}
