package filesystem

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/launcher"
	"github.com/picket-ha/picket/consensus/reason"
)

// These are the values of Options.Fsck.
const (
	FsckOff = "off" // FsckOff runs no check; the kernel only replays the journal. The empty string means the same.
	// FsckPreen runs fsck.TYPE -p before each mount, which repairs whatever is safe to repair without
	// confirmation.
	FsckPreen = "preen"
)

// These are the depths that MonitorDepth distinguishes. They match the OCF_CHECK_LEVEL values of the OCF agent
// Filesystem.
const (
	// DepthRead reads a block from the device, as Monitor always does.
	DepthRead = 10
	// DepthWrite also writes a block to the file system.
	DepthWrite = 20
)

const (
	blockLen = 4096
	// maxFsckOutput is the number of bytes kept from the end of fsck's output.
	maxFsckOutput      = 400
	devicePollInterval = 100 * time.Millisecond
)

// preenableTypes are the file system types whose fsck can repair automatically. By design, fsck.xfs and
// fsck.btrfs do nothing.
var preenableTypes = []string{"ext2", "ext3", "ext4"}

// CheckFsck returns an error if policy is invalid or cannot be used with the file system type.
func CheckFsck(policy, fsType string) error {
	switch {
	case policy == "" || policy == FsckOff:
	case policy != FsckPreen:
		return clusterfile.Invalid("use off (the kernel replays the journal) or preen (fsck -p runs before each mount)",
			"invalid fsck policy %.40q", policy)
	case !slices.Contains(preenableTypes, fsType):
		return clusterfile.Invalid("remove 'fsck', because the kernel replays the journal, and repairs must be made manually",
			"fsck preen supports only ext2, ext3 and ext4, not %s", fsType)
	}
	return nil
}

// waitForDevice waits for the configured device to appear, and returns its number and resolved path. It waits
// at most Options.DeviceWait, and at most half of the time left in ctx, because another node may have the
// device and can be tried next.
func (f *Filesystem) waitForDevice(ctx context.Context) (devno, string, error) {
	wait := f.opt.DeviceWait
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end)/2)
	}
	for until := time.Now().Add(wait); ; {
		dev, node, err := f.sys.Device(devicePath(f.opt.Device))
		if !errors.Is(err, os.ErrNotExist) || !time.Now().Before(until) {
			return dev, node, err
		}
		select {
		case <-ctx.Done():
			return dev, node, err
		case <-time.After(min(devicePollInterval, max(time.Until(until), time.Millisecond))):
		}
	}
}

// runFsck runs the check that Options.Fsck requests, unless the mount is read-only. It waits for the program to
// exit even after ctx ends, so that nothing is mounted while fsck runs.
func (f *Filesystem) runFsck(ctx context.Context, node string) error {
	if f.opt.Fsck != FsckPreen || f.flags&unix.MS_RDONLY != 0 {
		return nil
	}
	f.ops.setStep("fsck." + f.opt.Type)
	began := time.Now()
	code, output, err := f.sys.Fsck(ctx, f.opt.Type, node)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("fsck of %s timed out and was terminated after %s: increase start_timeout, "+
			"or run fsck manually while no node has the file system mounted", f.opt.Device, time.Since(began).Round(time.Second))
	case errors.Is(err, launcher.ErrLost):
		return fmt.Errorf("fsck of %s was interrupted: %w", f.opt.Device, err)
	case err != nil:
		return fmt.Errorf("cannot run fsck.%s: %w; install e2fsprogs, or set 'fsck: off'", f.opt.Type, err)
	case code&^3 != 0:
		// Exit code 1 means that errors were repaired. Code 2 also requests a reboot, which matters only for
		// the root file system (fsck(8)).
		return fmt.Errorf("fsck of %s found errors that it cannot repair automatically (exit %d: %s): "+
			"run fsck manually while no node has the file system mounted", f.opt.Device, code, output)
	case code != 0:
		f.log.Warn("fsck repaired the file system before it was mounted", "code", reason.FilesystemErrors, "said", output)
	}
	return nil
}

func (*kernel) Fsck(ctx context.Context, fsType, node string) (int, string, error) {
	name := "fsck." + fsType
	path, err := exec.LookPath(name)
	if err != nil {
		for _, dir := range []string{"/sbin", "/usr/sbin"} {
			if p := filepath.Join(dir, name); unix.Access(p, unix.X_OK) == nil {
				path, err = p, nil
				break
			}
		}
	}
	if err != nil {
		return 0, "", err
	}
	output := &tailBuffer{}
	p := launcher.Program{Path: path, Args: []string{path, "-p", node}, Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}}
	code, err := launcher.Run(ctx, p, "", output, output)
	return code, output.String(), err
}

// tailBuffer is an io.Writer that keeps the last maxFsckOutput bytes.
type tailBuffer struct{ buf []byte }

func (t *tailBuffer) Write(p []byte) (int, error) {
	t.buf = append(t.buf, p...)
	if over := len(t.buf) - maxFsckOutput; over > 0 {
		t.buf = slices.Clone(t.buf[over:])
	}
	return len(p), nil
}

// String returns the contents as a single line of printable ASCII.
func (t *tailBuffer) String() string {
	return strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return ' '
		}
		return r
	}, string(bytes.ToValidUTF8(t.buf, nil)))), " ")
}

// MonitorDepth is like Monitor, but at DepthWrite or above it also writes a block to the file system, syncs it
// and removes it, unless the mount is read-only. A full file system is logged but is not a failure, because it
// would be just as full on another node.
func (f *Filesystem) MonitorDepth(ctx context.Context, depth int) error {
	ctx, cancel := withMonitorDeadline(ctx)
	defer cancel()
	return f.checks.run(ctx, "health check of "+f.opt.Mount, func(ctx context.Context) error {
		if err := f.monitor(ctx); err != nil || depth < DepthWrite || f.flags&unix.MS_RDONLY != 0 {
			return err
		}
		f.checks.setStep("write and fsync(2)")
		err := f.sys.WriteTest(f.opt.Mount)
		switch {
		case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
			f.log.Warn("the file system is full: the write test could not write a block", "code", reason.FilesystemFull)
		case err != nil:
			return fmt.Errorf("cannot write to %s: %w; see dmesg", f.opt.Mount, err)
		}
		return ctx.Err()
	})
}

// alignedBlock returns a buffer of blockLen bytes whose address is a multiple of blockLen, as O_DIRECT
// requires.
func alignedBlock() []byte {
	b := make([]byte, 2*blockLen)
	skip := (blockLen - int(uintptr(unsafe.Pointer(&b[0]))%blockLen)) % blockLen
	return b[skip : skip+blockLen]
}

func (*kernel) ReadTest(node string) error {
	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.EINVAL) {
		return nil // The device does not support direct I/O, and a buffered read would only test the page cache.
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if _, err := unix.Pread(fd, alignedBlock(), 0); err != nil && !errors.Is(err, unix.EINVAL) {
		return err
	}
	return nil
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
