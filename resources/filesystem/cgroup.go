package filesystem

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/resources/internal/mounttable"
)

// parseUnifiedCgroupPath returns the path in the unified hierarchy, which follows "0::", from the contents of
// /proc/PID/cgroup (cgroups(7)).
func parseUnifiedCgroupPath(text string) string {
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

func (*kernel) KillHolderCgroup(pid int, points []string, devs []devno) (string, error) {
	read := func(who string) string {
		text, _ := os.ReadFile("/proc/" + who + "/cgroup")
		return parseUnifiedCgroupPath(string(text))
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
	table, err := mounttable.Read("")
	if err != nil {
		return "", err
	}
	for _, m := range table {
		if m.Type == "cgroup2" && m.Root == "/" {
			return m.Point, nil
		}
	}
	return "", errors.New("the unified cgroup hierarchy is not mounted")
}
