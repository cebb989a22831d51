package filesystem

import (
	"bufio"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// holderSearch is what to look for in a process.
type holderSearch struct {
	points         []string
	coveredDevs    map[string]devno // the file system in which a mount point lies, by the point
	devs           []devno
	mountNamespace string          // mount namespace of this process
	socketInodes   map[string]bool // inodes of unix sockets bound below the mount points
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
			// Num RefCount Protocol Flags Type St Inode Path
			if w := strings.Fields(sc.Text()); len(w) >= 8 && s.isUnderMountPoint(w[7]) {
				s.socketInodes[w[6]] = true
			}
		}
	}
	return s
}

// listPIDs lists the ids of all processes that are seen from here.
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

// containsFile reports whether a file of that path and file system is on the mounts. A file in the directory that became a mount
// point has the same path, and is hidden by the mount.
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

// usageBy says how a process uses the mounts: cwd, root, exe, file, socket or map; empty if it does not. Paths mean
// something in our own mount namespace only; numbers of file systems everywhere.
func (s *holderSearch) usageBy(pid int) string {
	dir := "/proc/" + strconv.Itoa(pid)
	ns, err := os.Readlink(dir + "/ns/mnt")
	if err != nil { // a kernel thread has one too; it is gone, or another user's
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

// linkPointsToMount reports whether one of the links of /proc leads onto the mounts.
func (s *holderSearch) linkPointsToMount(l string, sameNamespace bool) bool {
	// The link may lead to a filer that is away, such as that of a third vote: it is not asked.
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

// hasMappedFile reports whether a process has files of the mounts in its memory (proc_pid_maps(5)).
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
