package blockdev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/launcher"
)

const searchPath = "/usr/sbin:/sbin:/usr/local/sbin:/usr/bin:/bin"

// ErrNoLVM means that the program lvm was not found.
var ErrNoLVM = errors.New("LVM is not installed on this node: install the package lvm2")

// RunLVM runs an LVM command with additional settings, and returns its standard output.
func RunLVM(ctx context.Context, settings string, args ...string) (string, error) {
	dirs := filepath.SplitList(searchPath)
	i := slices.IndexFunc(dirs, func(dir string) bool { return unix.Access(dir+"/lvm", unix.X_OK) == nil })
	if i < 0 {
		return "", ErrNoLVM
	}
	program := launcher.Program{
		Path: dirs[i] + "/lvm",
		// LVM's hints would hide a physical volume that another node has created.
		Args: slices.Concat([]string{"lvm"}, args, []string{"--config", `devices/hints="none" ` + settings}),
		Env:  []string{"PATH=" + searchPath, "LC_ALL=C", "LVM_SUPPRESS_FD_WARNINGS=1"},
	}
	var stdout, stderr strings.Builder
	// A killed command does not exit while it waits for a dead disk, but it can do nothing more.
	code, err := Await(ctx, func() (int, error) { return launcher.Run(ctx, program, "", &stdout, &stderr) })
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d: %.400s", code, strings.Join(strings.Fields(stderr.String()), " "))
	}
	if err != nil {
		return "", fmt.Errorf("lvm %s failed: %w", args[0], cmp.Or(ctx.Err(), err))
	}
	return stdout.String(), nil
}

// Volume returns the logical volume that d is, or on which it is built, and "" if there is none.
func (d Device) Volume() Device {
	if d.isVolume() {
		return d
	}
	if below, _ := list(string(d) + "/slaves"); d.isMapped() && len(below) == 1 {
		return below[0].Volume()
	}
	return ""
}

// Refresh loads the current layout of an active logical volume, which another node may have moved or extended. The volume
// must have no RemappingLayout.
func (d Device) Refresh(ctx context.Context) error {
	_, err := RunLVM(ctx, "", "lvchange", "--refresh", "--poll", "n", d.String())
	return err
}
