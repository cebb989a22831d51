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

// kernelUse uses a file system without being a process: a swap file on it, a loop device of a file of it, or an export by the
// kernel's NFS server.
type kernelUse struct {
	kind string // swap, loop or export
	name string // the file, the device with its file, or the directory
	node string // loop only: the device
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

// parseSwapFiles reads /proc/swaps (proc_swaps(5)): the files of a swap space below the points. Octal escapes as in
// mountinfo.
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

// parseExports reads the table of the kernel's NFS server (/proc/fs/nfsd/exports): a path and its clients per line.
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
		// Only where nobody has it: else LOOP_CLR_FD would take it from its user at its last close.
		fd, err := unix.Open(p.node, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0)
	}
	return errors.New("picket cannot remove this kind of use")
}

// parseCgroup is the cgroup of a process in the unified hierarchy (cgroups(7)): the path behind "0::".
func parseCgroup(text string) string {
	for line := range strings.Lines(text) {
		if p, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "0::"); ok {
			return p
		}
	}
	return ""
}

// cgroupProtectionReason says why a cgroup must not be killed as a whole; empty if it may be. own is picket's, first that of process
// 1.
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
	// The number may be another process by now: look again, as before every signal.
	if newHolderSearch(points, devs).usageBy(pid) == "" || read(strconv.Itoa(pid)) != group {
		return "", unix.ESRCH
	}
	// cgroup.kill (Linux 5.14) ends all at once, those that are just being forked as well.
	if err := os.WriteFile(filepath.Join(root, group, "cgroup.kill"), []byte("1"), 0); err != nil {
		return "", err
	}
	return group, nil
}

// cgroupRoot is where the unified hierarchy is mounted: not always on /sys/fs/cgroup.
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

// describeUsers lists holders and pins in one sentence.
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
