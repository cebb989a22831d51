package filesystem

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/internal/blockdev"
	"github.com/picket-ha/picket/resources/reservation"
)

// These are the depths that MonitorDepth distinguishes. They match the OCF_CHECK_LEVEL values of the OCF agent
// Filesystem.
const (
	// DepthRead reads a block from the device, as Monitor always does.
	DepthRead = 10
	// DepthWrite also writes a block to the file system.
	DepthWrite = 20
)

// defaultMonitorTimeout bounds a health check whose context has no deadline.
const defaultMonitorTimeout = 5 * time.Second

// blockLen is the size of the block that a health check writes.
const blockLen = 4096

// Monitor checks that the device is mounted on the mount point, that the kernel has not made it read-only after
// an error, that statfs(2) succeeds, that its root directory can be opened, and that a block can be read from
// the disk, bypassing the page cache.
func (f *Filesystem) Monitor(ctx context.Context) error { return f.MonitorDepth(ctx, 0) }

// MonitorDepth is like Monitor, but at DepthWrite or above it also writes a block to the file system, syncs it
// and removes it, unless the mount is read-only. A full file system is logged but is not a failure, because it
// would be just as full on another node.
func (f *Filesystem) MonitorDepth(ctx context.Context, depth int) error {
	ctx, cancel := withMonitorDeadline(ctx)
	defer cancel()
	return f.checks.Run(ctx, "health check of "+f.opt.Mount, func(ctx context.Context) error {
		result := f.monitor(ctx)
		if result != nil && !errors.Is(result, reservation.ErrPathUnregistered) || depth < DepthWrite || f.flags&unix.MS_RDONLY != 0 {
			return result
		}
		f.checks.SetStep("write and fsync(2)")
		err := f.sys.WriteTest(f.opt.Mount)
		switch {
		case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
			f.log.Warn("the file system is full: the write test could not write a block", "code", reason.FilesystemFull)
		case err != nil:
			return fmt.Errorf("cannot write to %s: %w; see dmesg", f.opt.Mount, err)
		}
		return cmp.Or(result, ctx.Err())
	})
}

// withMonitorDeadline applies defaultMonitorTimeout to ctx if it has no deadline.
func withMonitorDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultMonitorTimeout)
}

func (f *Filesystem) monitor(ctx context.Context) error {
	if f.isRemote() {
		return f.monitorRemote(ctx)
	}
	table, err := readMountsFor(f.sys, f.opt.Mount)
	if err != nil {
		return err
	}
	d, err := f.currentDevice(table)
	if err != nil {
		return fmt.Errorf("device %s has disappeared: %w", f.opt.Device, err)
	}
	if err := f.verifyMount(table, d.dev); err != nil {
		return err
	}
	f.checks.SetStep("statfs(2)")
	if err := f.sys.CheckResponds(f.opt.Mount); err != nil {
		return fmt.Errorf("%s does not respond: %w", f.opt.Mount, err)
	}
	if f.flags&unix.MS_RDONLY == 0 {
		f.checks.SetStep("open(2) of a temporary file")
		if err := f.sys.CheckNotAborted(d.dev, f.opt.Mount); err != nil {
			return f.unwritableError(err.Error())
		}
	}
	f.checks.SetStep("read(2) of the device")
	if err := f.sys.ReadTest(d.node); err != nil {
		return fmt.Errorf("cannot read device %s of %s: %w; see dmesg", f.opt.Device, f.opt.Mount, err)
	}
	if err := f.checkCoverage(d, false); err != nil {
		return err
	}
	f.refreshClaim(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}
	return f.checkReservation(ctx, d)
}

// verifyMount returns an error unless table shows dev mounted on the mount point, in full and without a failure
// that made it unwritable.
func (f *Filesystem) verifyMount(table []mount, dev devno) error {
	at := topMount(table, f.opt.Mount)
	switch {
	case at == nil:
		return fmt.Errorf("%s is not mounted", f.opt.Mount)
	case !at.isOfDevice(dev):
		return fmt.Errorf("%s is mounted instead of %s on %s", at.source, f.opt.Device, f.opt.Mount)
	case at.root != "/" && at.dev.major != 0:
		return fmt.Errorf("only the directory %s of %s is mounted on %s", at.root, f.opt.Device, f.opt.Mount)
	}
	t := at.unwritableOption()
	if t == "shutdown" || t != "" && f.flags&unix.MS_RDONLY == 0 {
		return f.unwritableError(t + " in the mount table")
	}
	return nil
}

func (f *Filesystem) unwritableError(evidence string) error {
	return fmt.Errorf("%s is no longer writable (%s), which usually follows a disk or file system error: "+
		"see dmesg, and run fsck while no node has it mounted", f.opt.Mount, evidence)
}

// CheckNotAborted is needed from Linux 6.12 to 6.14, and in the stable updates of earlier versions, whose mount table does not show that
// state. It creates a file only if errors have been recorded, because that would block while the file system is frozen for a snapshot.
func (*kernel) CheckNotAborted(dev devno, point string) error {
	dir, err := filepath.EvalSymlinks("/sys/dev/block/" + dev.String())
	if err != nil {
		return nil
	}
	count, err := os.ReadFile("/sys/fs/ext4/" + filepath.Base(dir) + "/errors_count")
	if err != nil || strings.TrimSpace(string(count)) == "0" {
		return nil
	}
	fd, err := unix.Open(point, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	switch {
	case err == nil:
		_ = unix.Close(fd)
	case errors.Is(err, unix.EROFS), errors.Is(err, unix.EIO):
		return err
	}
	return nil
}

func (*kernel) ReadTest(node string) error {
	_, err := blockdev.ReadFirstBlock(node)
	return err
}

func (*kernel) WriteTest(point string) error {
	// An unnamed file leaves nothing behind, even if the test is interrupted.
	fd, err := unix.Open(point, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EISDIR) {
		name := filepath.Join(point, ".picket-write-test")
		if err := unix.Unlink(name); err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
		fd, err = unix.Open(name, unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
		defer func() { _ = unix.Unlink(name) }()
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, make([]byte, blockLen)); err != nil {
		return err
	}
	return unix.Fsync(fd)
}
