package filesystem

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/blockdev"
)

var _ resources.Examiner = (*Filesystem)(nil)

// Examine implements resources.Examiner. It checks that the device exists, that the kernel supports the type,
// and that the mount point is usable. It does not open the device exclusively, because it may be mounted. A
// missing mount point is not an obstacle, because Start creates it.
func (f *Filesystem) Examine(ctx context.Context) *resources.Obstacle {
	found := make(chan *resources.Obstacle, 1)
	go func() { found <- f.findObstacle() }() // A dead disk may block this goroutine indefinitely.
	select {
	case o := <-found:
		return o
	case <-ctx.Done():
		return &resources.Obstacle{Text: fmt.Sprintf("device %s does not respond", f.opt.Device)}
	}
}

// findObstacle performs the checks of Examine. It may block on a dead disk.
func (f *Filesystem) findObstacle() *resources.Obstacle {
	if !f.isRemote() {
		if o := (Storage{Device: f.opt.Device, Mount: f.opt.Mount}).bootMountObstacle(f.sys, readBootMounts("")); o != nil {
			return o
		}
	}
	if st, err := os.Stat(f.opt.Mount); err == nil {
		if resolved, err := filepath.EvalSymlinks(f.opt.Mount); err == nil && resolved != f.opt.Mount {
			return &resources.Obstacle{Text: f.symlinkMessage(resolved), Sure: true}
		}
		if !st.IsDir() {
			return &resources.Obstacle{
				Text: fmt.Sprintf("mount point %s is not a directory: choose another mount point, or remove the file", f.opt.Mount),
				Sure: true,
			}
		}
	}
	if !kernelSupportsType(f.opt.Type) {
		return &resources.Obstacle{
			Text: fmt.Sprintf("the kernel on this node does not support the file system type %s and has no module for it", f.opt.Type),
			Sure: true,
		}
	}
	if f.isRemote() {
		return nil // Whether the server responds now says little about a later start.
	}
	dev, node, err := f.sys.Device(devicePath(f.opt.Device))
	switch {
	case err == nil:
		table, err := f.sys.Mounts()
		if err != nil {
			return nil // Start reports this error.
		}
		if _, err = f.currentDevice(table); err != nil {
			return &resources.Obstacle{Text: err.Error(), Sure: true}
		}
		if o := blockdev.Obstacle(f.examineCoverage(device{dev, node})); o != nil {
			return o
		}
		if o := f.reserveProofObstacle(device{dev, node}); o != nil {
			return o
		}
		if o := f.reservationObstacle(dev); o != nil {
			return o
		}
		return cmp.Or(f.layoutObstacle(dev), f.statefulVolumeObstacle(dev))
	case errors.Is(err, os.ErrNotExist):
		return &resources.Obstacle{
			Text: fmt.Sprintf(
				"device %s does not exist on this node: run 'lsblk -f', and correct 'device' in the cluster configuration",
				f.opt.Device,
			),
			Sure:   true,
			Absent: true,
			Shared: true,
		}
	}
	return &resources.Obstacle{Text: fmt.Sprintf("cannot use device %s: %v", f.opt.Device, err), Sure: true}
}

func (f *Filesystem) symlinkMessage(resolved string) string {
	return fmt.Sprintf("mount point %s resolves to %s through a symbolic link: use %s in the cluster configuration", f.opt.Mount,
		resolved, resolved)
}

// kernelSupportsType reports whether the kernel supports the file system type or has a module for it (an alias
// fs-TYPE, see modprobe.d(5)). It returns true if that cannot be determined.
func kernelSupportsType(fsType string) bool {
	text, err := os.ReadFile("/proc/filesystems")
	if err != nil {
		return true
	}
	for line := range strings.Lines(string(text)) {
		if w := strings.Fields(line); len(w) > 0 && w[len(w)-1] == fsType {
			return true
		}
	}
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return true
	}
	aliases, err := os.ReadFile("/lib/modules/" + unix.ByteSliceToString(u.Release[:]) + "/modules.alias")
	return err != nil || strings.Contains(string(aliases), "alias fs-"+fsType+" ")
}
