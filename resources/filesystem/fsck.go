package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/launcher"
)

// These are the values of Options.Fsck.
const (
	FsckOff = "off" // FsckOff runs no check; the kernel only replays the journal. The empty string means the same.
	// FsckPreen runs fsck.TYPE -p before each mount, which repairs whatever is safe to repair without
	// confirmation.
	FsckPreen = "preen"
)

// maxFsckOutput is the number of bytes kept from the end of fsck's output.
const maxFsckOutput = 400

// fsckOperationalError is the exit code of an fsck that could not do its work, for example because the device is busy.
const fsckOperationalError = 8

// preenableTypes are the file system types whose fsck can repair automatically. By design, fsck.xfs and
// fsck.btrfs do nothing.
var preenableTypes = []string{"ext2", "ext3", "ext4"}

// CheckFsck returns an error if policy is invalid or cannot be used with the file system type.
func CheckFsck(policy, fsType string) error {
	switch {
	case policy == "" || policy == FsckOff:
	case policy != FsckPreen:
		return clusterfile.NewValueError("use off (the kernel replays the journal) or preen (fsck -p runs before each mount)",
			"invalid fsck policy %.40q", policy)
	case !slices.Contains(preenableTypes, fsType):
		return clusterfile.NewValueError("remove 'fsck', because the kernel replays the journal, and repairs must be made manually",
			"fsck preen supports only ext2, ext3 and ext4, not %s", fsType)
	}
	return nil
}

// runFsck runs the check that Options.Fsck requests, unless the mount is read-only. It waits for the program to
// exit even after ctx ends, so that nothing is mounted while fsck runs.
func (f *Filesystem) runFsck(ctx context.Context, node string) error {
	if f.opt.Fsck != FsckPreen || f.flags&unix.MS_RDONLY != 0 {
		return nil
	}
	f.ops.SetStep("fsck." + f.opt.Type)
	began := time.Now()
	var code int
	var output string
	var err error
	pollDevice(ctx, busyDeviceWait, func() bool {
		code, output, err = f.sys.Fsck(ctx, f.opt.Type, node)
		return code != fsckOperationalError
	})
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
	output := &bounded.Tail{Limit: maxFsckOutput}
	p := launcher.Program{Path: path, Args: []string{path, "-p", node}, Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}}
	code, err := launcher.Run(ctx, p, "", output, output)
	return code, display.Line(output.String()), err
}
