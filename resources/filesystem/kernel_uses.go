package filesystem

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/internal/mounttable"
)

// kernelUse is something other than a process that keeps a file system busy: a swap file on it, a loop device
// backed by one of its files, or an export by the kernel's NFS server.
type kernelUse struct {
	kind string // "swap", "loop" or "export"
	name string // swap file, loop device and backing file, or exported directory
	node string // device path, for a loop device only
}

func (p kernelUse) String() string {
	switch p.kind {
	case "swap":
		return "the swap file " + p.name
	case "loop":
		return "the loop device " + p.name
	}
	return "an NFS export of " + p.name + " (remove it with exportfs -u)"
}

// parseSwapFiles returns the swap files under any of points, given the contents of /proc/swaps (proc_swaps(5)).
// The paths have octal escapes, as in mountinfo.
func parseSwapFiles(text string, points []string) []kernelUse {
	var out []kernelUse
	for line := range strings.Lines(text) {
		w := strings.Fields(line)
		if len(w) < 2 || w[1] != "file" {
			continue
		}
		if path := mounttable.Unescape(w[0]); isWithinAny(points, path) {
			out = append(out, kernelUse{kind: "swap", name: path})
		}
	}
	return out
}

// parseExports returns the NFS exports at or under any of points, given the contents of /proc/fs/nfsd/exports.
// Each line has a path and its clients.
func parseExports(text string, points []string) []kernelUse {
	var out []kernelUse
	for line := range strings.Lines(text) {
		w := strings.Fields(line)
		if len(w) < 2 || strings.HasPrefix(w[0], "#") {
			continue
		}
		if path := mounttable.Unescape(w[0]); isWithinAny(points, path) && !slices.ContainsFunc(out, func(p kernelUse) bool { return p.name == path }) {
			out = append(out, kernelUse{kind: "export", name: path})
		}
	}
	return out
}

func isWithinAny(points []string, path string) bool {
	return slices.ContainsFunc(points, func(p string) bool { return isWithin(path, p) })
}

func (*kernel) KernelUses(points []string) []kernelUse {
	var out []kernelUse
	if text, err := os.ReadFile("/proc/swaps"); err == nil {
		out = append(out, parseSwapFiles(string(text), points)...)
	}
	list, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, f := range list {
		text, err := os.ReadFile(f)
		file := strings.TrimSuffix(strings.TrimSpace(string(text)), " (deleted)")
		if err != nil || !isWithinAny(points, file) {
			continue
		}
		node := "/dev/" + strings.Split(f, "/")[3]
		out = append(out, kernelUse{kind: "loop", name: node + " of " + file, node: node})
	}
	if text, err := os.ReadFile("/proc/fs/nfsd/exports"); err == nil {
		out = append(out, parseExports(string(text), points)...)
	}
	return out
}

func (k *kernel) ReleaseKernelUse(p kernelUse) error {
	switch p.kind {
	case "swap":
		b, err := unix.BytePtrFromString(p.name)
		if err != nil {
			return err
		}
		if _, _, errno := unix.Syscall(unix.SYS_SWAPOFF, uintptr(unsafe.Pointer(b)), 0, 0); errno != 0 {
			return errno
		}
		return nil
	case "loop":
		// The exclusive open fails while the loop device is in use. Without it, LOOP_CLR_FD would detach the
		// device from its user at the last close.
		fd, err := unix.Open(p.node, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0)
	}
	return errors.New("picket cannot remove this kind of use")
}
