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

// The policies of Options.Fsck.
const (
	FsckOff   = "off"   // also "": the kernel replays the journal, and nothing else is done
	FsckPreen = "preen" // fsck.TYPE -p before each mount: what can be repaired without asking is
)

// Depths of MonitorDepth, those of the OCF agent Filesystem (OCF_CHECK_LEVEL).
const (
	DepthRead  = 10
	DepthWrite = 20
)

const (
	blockLen = 4096
	// maxFsckOutput is how much of fsck's output is kept, in bytes from its end.
	maxFsckOutput      = 400
	devicePollInterval = 100 * time.Millisecond
)

// preenableTypes are the types that have a check which repairs by itself. fsck.xfs and fsck.btrfs do nothing, by design.
var preenableTypes = []string{"ext2", "ext3", "ext4"}

// CheckFsck says in one sentence why a policy cannot be used for a type; nil if it can.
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

// waitForDevice waits for the device, for Options.DeviceWait at most, and no longer than half of the time that is left: the
// next node may have it.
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

// runFsck runs the check that Options.Fsck asks for. It waits for the program even after its time is over: nothing is
// mounted beside it.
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
	case code&^3 != 0: // 1 repaired, 2 repaired and a reboot is wanted, which is for / only (fsck(8))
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

// tailBuffer keeps the end of what is written to it.
type tailBuffer struct{ buf []byte }

func (t *tailBuffer) Write(p []byte) (int, error) {
	t.buf = append(t.buf, p...)
	if over := len(t.buf) - maxFsckOutput; over > 0 {
		t.buf = slices.Clone(t.buf[over:])
	}
	return len(p), nil
}

// String is one printable line.
func (t *tailBuffer) String() string {
	return strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return ' '
		}
		return r
	}, string(bytes.ToValidUTF8(t.buf, nil)))), " ")
}

// MonitorDepth is a more thorough Monitor: from DepthWrite on, a block is written to the file system, synced and
// removed again. A full file system is logged and is no failure: it would be as full on the next node.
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

// alignedBlock is a block whose address is a multiple of its length, as O_DIRECT wants it.
func alignedBlock() []byte {
	b := make([]byte, 2*blockLen)
	skip := (blockLen - int(uintptr(unsafe.Pointer(&b[0]))%blockLen)) % blockLen
	return b[skip : skip+blockLen]
}

func (*kernel) ReadTest(node string) error {
	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.EINVAL) {
		return nil // a device without direct access: what it says would come from memory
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
	// A file without a name leaves nothing behind, whatever happens in between.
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
