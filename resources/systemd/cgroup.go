package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/internal/mounttable"
)

// cgroupMountPoint returns the mount point of systemd's cgroup hierarchy, prefixed with root.
func cgroupMountPoint(root string) (string, error) {
	table, err := mounttable.Read(root)
	if err != nil {
		return "", err
	}
	dir, err := findCgroupMountPoint(table)
	return root + dir, err
}

// findCgroupMountPoint finds systemd's cgroup hierarchy in a mount table.
// The hierarchy is either cgroup2 or the version 1 hierarchy named "systemd" (see cgroups(7)). A mount that
// exposes only a subtree, as in a container, is ignored.
func findCgroupMountPoint(table []mounttable.Entry) (dir string, err error) {
	legacyDir := ""
	for _, m := range table {
		switch {
		case m.Root != "/":
		case m.Type == "cgroup" && slices.Contains(m.SuperOptions, "name=systemd"):
			legacyDir = m.Point
		case m.Type == "cgroup2" && dir == "":
			dir = m.Point
		}
	}
	if legacyDir != "" { // In hybrid mode, processes are in both hierarchies, and systemd tracks them in this one.
		dir = legacyDir
	}
	if dir == "" {
		return "", errors.New("systemd's cgroup hierarchy is not mounted")
	}
	return dir, nil
}

// maxListedProcesses bounds the number of PIDs that cgroupProcesses returns.
const maxListedProcesses = 1024

// cgroupProcesses lists the processes in a cgroup and its descendants. A cgroup that no longer exists counts as
// empty.
func (u *Unit) cgroupProcesses(group string) (pids []int, err error) {
	top, err := cgroupMountPoint(u.opt.Root)
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(top, path.Clean("/"+group))
	err = filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
		if isCgroupGone(err) {
			return nil
		}
		if err != nil || d.Name() != "cgroup.procs" {
			return err
		}
		b, err := os.ReadFile(p)
		if isCgroupGone(err) {
			return nil
		}
		for f := range strings.FieldsSeq(string(b)) {
			pid, err := strconv.Atoi(f)
			if err != nil {
				return fmt.Errorf("%s contains the invalid entry %q", p, f)
			}
			if len(pids) < maxListedProcesses {
				pids = append(pids, pid)
			}
		}
		return err
	})
	return pids, err
}

func isCgroupGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) // ENODEV means that the cgroup is being removed.
}

// killCgroup kills all processes in a cgroup. It uses cgroup.kill (Linux 5.14 and later), and falls back to
// signaling each process. It does nothing if the cgroup contains init or this process.
func (u *Unit) killCgroup(group string) {
	top, err := cgroupMountPoint(u.opt.Root)
	if err != nil {
		return
	}
	pids, err := u.cgroupProcesses(group)
	if err != nil {
		return
	}
	for _, pid := range pids {
		if pid <= 1 || pid == os.Getpid() { // This cannot be the cgroup of a managed unit.
			u.log.Error("refusing to kill the unit's cgroup because it contains init or the picket daemon",
				"code", reason.KillFailed, "unit", u.opt.Unit, "cgroup", group, "process", pid)
			return
		}
	}
	if f, err := os.OpenFile(filepath.Join(top, path.Clean("/"+group), "cgroup.kill"), os.O_WRONLY, 0); err == nil {
		_, err = f.WriteString("1")
		if errors.Join(err, f.Close()) == nil {
			return
		}
	}
	for _, pid := range pids {
		_ = unix.Kill(pid, unix.SIGKILL)
	}
}
