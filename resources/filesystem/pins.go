package filesystem

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/launcher"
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
		if path := unescape(w[0]); isWithinAny(points, path) {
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
		if path := unescape(w[0]); isWithinAny(points, path) && !slices.ContainsFunc(out, func(p kernelUse) bool { return p.name == path }) {
			out = append(out, kernelUse{kind: "export", name: path})
		}
	}
	return out
}

func isWithinAny(points []string, path string) bool {
	return slices.ContainsFunc(points, func(p string) bool { return isWithin(path, p) })
}

func (*kernel) Pins(points []string) []kernelUse {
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

func (k *kernel) Unpin(p kernelUse) error {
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

// parseCgroup returns the path in the unified hierarchy, which follows "0::", from the contents of
// /proc/PID/cgroup (cgroups(7)).
func parseCgroup(text string) string {
	for line := range strings.Lines(text) {
		if p, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "0::"); ok {
			return p
		}
	}
	return ""
}

// cgroupProtectionReason returns the reason why the cgroup group must not be killed as a whole, or "" if it may
// be. The other arguments are the cgroups of picket and of process 1.
func cgroupProtectionReason(group, picketGroup, initGroup string) string {
	contains := func(inner string) bool { return inner == group || strings.HasPrefix(inner, group+"/") }
	switch {
	case group == "" || group == "/":
		return "the process is in the root cgroup or in none"
	case !strings.HasPrefix(group, "/") || strings.Contains(group+"/", "/../"):
		return "the process's cgroup is not visible to picket"
	case contains(picketGroup), strings.HasPrefix(filepath.Base(group), launcher.Unit):
		return "the cgroup contains picket itself"
	case contains(initGroup):
		return "the cgroup contains process 1"
	case strings.HasSuffix(group, ".slice"):
		return "the cgroup is a slice that contains other units"
	}
	return ""
}

func (*kernel) KillGroup(pid int, points []string, devs []devno) (string, error) {
	read := func(who string) string {
		text, _ := os.ReadFile("/proc/" + who + "/cgroup")
		return parseCgroup(string(text))
	}
	group := read(strconv.Itoa(pid))
	if why := cgroupProtectionReason(group, read("self"), read("1")); why != "" {
		return "", errors.New(why)
	}
	root, err := cgroupRoot()
	if err != nil {
		return "", err
	}
	// The PID may have been reused, so check the process again, as before every signal.
	if newHolderSearch(points, devs).usageBy(pid) == "" || read(strconv.Itoa(pid)) != group {
		return "", unix.ESRCH
	}
	// cgroup.kill (Linux 5.14) kills all processes at once, including those that are being forked.
	if err := os.WriteFile(filepath.Join(root, group, "cgroup.kill"), []byte("1"), 0); err != nil {
		return "", err
	}
	return group, nil
}

// cgroupRoot returns the mount point of the unified cgroup hierarchy, which is not always /sys/fs/cgroup.
func cgroupRoot() (string, error) {
	text, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return "", err
	}
	defer text.Close()
	for sc := bufio.NewScanner(text); sc.Scan(); {
		if table, err := parseMounts(sc.Text() + "\n"); err == nil && len(table) == 1 && table[0].fsType == "cgroup2" && table[0].root == "/" {
			return table[0].point, nil
		}
	}
	return "", errors.New("the unified cgroup hierarchy is not mounted")
}

// describeUsers formats holders and kernel uses as a comma-separated list that names at most maxListedUsers of
// them.
func describeUsers(list []holder, kernelUses []kernelUse) string {
	var names []string
	for _, h := range list {
		names = append(names, h.String())
	}
	for _, p := range kernelUses {
		names = append(names, p.String())
	}
	if more := len(names) - maxListedUsers; more > 0 {
		names = append(names[:maxListedUsers], fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}
