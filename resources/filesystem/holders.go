package filesystem

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// holderSearch determines whether a process uses a set of mounts, which are identified by their mount points
// and device numbers.
type holderSearch struct {
	points         []string
	coveredDevs    map[string]devno // coveredDevs maps each mount point to the device of the file system that contains it.
	devs           []devno
	mountNamespace string          // mount namespace of this process
	socketInodes   map[string]bool // inodes of the Unix sockets bound under the mount points
}

func newHolderSearch(points []string, devs []devno) *holderSearch {
	s := &holderSearch{points: points, coveredDevs: map[string]devno{}, devs: devs, socketInodes: map[string]bool{}}
	if table, err := (&kernel{}).Mounts(); err == nil {
		s.points = slices.DeleteFunc(slices.Clone(points), func(p string) bool { return topMount(table, p) == nil })
		for _, p := range s.points {
			if on := enclosingMount(table, p); on != nil && on.dev != topMount(table, p).dev {
				s.coveredDevs[p] = on.dev
			}
		}
	}
	s.mountNamespace, _ = os.Readlink("/proc/self/ns/mnt")
	if f, err := os.Open("/proc/net/unix"); err == nil {
		defer f.Close()
		for sc := bufio.NewScanner(f); sc.Scan(); {
			// The columns are Num, RefCount, Protocol, Flags, Type, St, Inode and Path.
			if w := strings.Fields(sc.Text()); len(w) >= 8 && s.isUnderMountPoint(w[7]) {
				s.socketInodes[w[6]] = true
			}
		}
	}
	return s
}

// listPIDs returns the IDs of all processes that are visible in /proc.
func listPIDs() []int {
	list, _ := os.ReadDir("/proc")
	var out []int
	for _, e := range list {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			out = append(out, pid)
		}
	}
	return out
}

func processName(pid int) string {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm")
	if err != nil {
		return "a process"
	}
	return strings.TrimSpace(string(b))
}

func (s *holderSearch) isUnderMountPoint(path string) bool {
	return slices.ContainsFunc(s.points, func(p string) bool { return isWithin(path, p) })
}

// containsFile reports whether the file with the given path and device is on one of the mounts. The path alone
// is not enough: a file in the directory that a mount covers also has a path under the mount point.
func (s *holderSearch) containsFile(path string, dev devno) bool {
	innermost := ""
	for _, p := range s.points {
		if isWithin(path, p) && len(p) > len(innermost) {
			innermost = p
		}
	}
	hidden, ok := s.coveredDevs[innermost]
	return innermost != "" && !(ok && hidden == dev)
}

// usageBy returns how a process uses the mounts: "cwd", "root", "exe", "file", "socket" or "map". It returns ""
// if the process does not use them. Paths are comparable only within picket's own mount namespace, whereas
// device numbers are valid in all namespaces.
func (s *holderSearch) usageBy(pid int) string {
	dir := "/proc/" + strconv.Itoa(pid)
	ns, err := os.Readlink(dir + "/ns/mnt")
	if err != nil { // Even kernel threads have this link, so the process has exited or belongs to another user.
		return ""
	}
	sameNamespace := ns == s.mountNamespace
	for _, l := range []string{"cwd", "root", "exe"} {
		if s.linkPointsToMount(dir+"/"+l, sameNamespace) {
			return l
		}
	}
	fds, _ := os.ReadDir(dir + "/fd")
	for _, e := range fds {
		l := filepath.Join(dir, "fd", e.Name())
		if to, err := os.Readlink(l); err == nil && strings.HasPrefix(to, "socket:[") {
			if s.socketInodes[strings.TrimSuffix(to[len("socket:["):], "]")] {
				return "socket"
			}
			continue
		}
		if s.linkPointsToMount(l, sameNamespace) {
			return "file"
		}
	}
	if s.hasMappedFile(dir+"/maps", sameNamespace) {
		return "map"
	}
	return ""
}

// linkPointsToMount reports whether the link l in /proc refers to a file on one of the mounts.
func (s *holderSearch) linkPointsToMount(l string, sameNamespace bool) bool {
	// The link may lead to an unreachable file server, such as that of a witness store. AT_STATX_DONT_SYNC
	// avoids contacting the server.
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, l, unix.AT_STATX_DONT_SYNC, 0, &st)
	dev := devno{st.Dev_major, st.Dev_minor}
	if sameNamespace {
		if to, linkErr := os.Readlink(l); linkErr == nil && s.containsFile(to, dev) {
			return true
		}
	}
	return err == nil && slices.Contains(s.devs, dev)
}

// hasMappedFile reports whether the maps file of a process (proc_pid_maps(5)) lists a file on one of the
// mounts.
func (s *holderSearch) hasMappedFile(maps string, sameNamespace bool) bool {
	f, err := os.Open(maps)
	if err != nil {
		return false
	}
	defer f.Close()
	for sc := bufio.NewScanner(f); sc.Scan(); {
		w := strings.Fields(sc.Text())
		if len(w) < 6 {
			continue
		}
		dev, ok := parseDevno(w[3], 16)
		if ok && slices.Contains(s.devs, dev) || sameNamespace && s.containsFile(w[5], dev) {
			return true
		}
	}
	return false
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
