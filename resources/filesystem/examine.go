package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources"
)

var _ resources.Examiner = (*Filesystem)(nil)

// Examine looks whether the device is there, the kernel knows the type, and the mount point can be one. It opens no
// device: another node may have it mounted. A mount point that is missing is made by the start.
func (f *Filesystem) Examine(ctx context.Context) *resources.Obstacle {
	found := make(chan *resources.Obstacle, 1)
	go func() { found <- f.findObstacle() }() // a dead disk may keep it
	select {
	case o := <-found:
		return o
	case <-ctx.Done():
		return &resources.Obstacle{Text: fmt.Sprintf("device %s does not respond", f.opt.Device)}
	}
}

func (f *Filesystem) findObstacle() *resources.Obstacle {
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
		return nil // whether the server answers now says little about the start
	}
	dev, _, err := f.sys.Device(devicePath(f.opt.Device))
	switch {
	case err == nil:
		table, err := f.sys.Mounts()
		if err != nil {
			return nil // the start says so
		}
		if _, err = f.currentDevice(table); err != nil {
			return &resources.Obstacle{Text: err.Error(), Sure: true}
		}
		if o := f.reservationObstacle(dev); o != nil {
			return o
		}
		fstab, _ := os.ReadFile("/etc/fstab")
		return f.fstabObstacle(string(fstab))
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

// fstabObstacle says that a line of fstab(5) mounts the device, or anything on the mount point, at each boot: also while
// another node has it.
func (f *Filesystem) fstabObstacle(fstab string) *resources.Obstacle {
	for line := range strings.Lines(fstab) {
		w := strings.Fields(line)
		if len(w) < 4 || strings.HasPrefix(w[0], "#") || slices.Contains(strings.Split(w[3], ","), "noauto") {
			continue
		}
		source, point := unescape(strings.ReplaceAll(w[0], `"`, "")), unescape(w[1])
		if point == f.opt.Mount || devicePath(source) == devicePath(f.opt.Device) {
			return &resources.Obstacle{Works: true, Text: fmt.Sprintf("/etc/fstab mounts %s on %s at every boot, "+
				"even if the group is active on another node: remove that line, or add the option noauto", source, point)}
		}
	}
	return nil
}

func (f *Filesystem) symlinkMessage(resolved string) string {
	return fmt.Sprintf("mount point %s resolves to %s through a symbolic link: use %s in the cluster configuration", f.opt.Mount,
		resolved, resolved)
}

// kernelSupportsType reports whether the kernel has a file system of a type, or a module for it (modprobe.d(5): alias fs-TYPE).
// Where that cannot be told it does.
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
