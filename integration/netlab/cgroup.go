package netlab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const cgroupMount = "/sys/fs/cgroup"

// createLabCgroup creates the parent of the nodes' cgroups below the caller's own cgroup, and returns its directory. The
// caller must hold the lock of labDir.
func createLabCgroup(labDir string, userNS bool) (string, error) {
	if userNS {
		return "", errors.New("the lab runs in a user namespace; start a privileged lab as root")
	}
	parent, err := ownCgroup()
	if err != nil {
		return "", err
	}
	var st unix.Stat_t
	if err := unix.Stat(labDir, &st); err != nil {
		return "", fmt.Errorf("check the lab directory: %w", err)
	}
	dir := filepath.Join(parent, fmt.Sprintf("picket-lab-%d-%d", st.Dev, st.Ino))
	if err := removeCgroup(dir); err != nil { // left by a supervisor that was killed
		return "", err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", fmt.Errorf("create a cgroup: %w", err)
	}
	return dir, nil
}

// ownCgroup returns the directory of the caller's cgroup v2, in systemd's unified or hybrid layout.
func ownCgroup() (string, error) {
	list, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	_, path, found := strings.Cut("\n"+string(list), "\n0::")
	path, _, _ = strings.Cut(path, "\n")
	if !found || strings.HasPrefix(path, "/..") {
		return "", errors.New("the lab is not in a visible cgroup v2")
	}
	for _, mount := range []string{cgroupMount, cgroupMount + "/unified"} {
		var st unix.Statfs_t
		if unix.Statfs(mount, &st) == nil && st.Type == unix.CGROUP2_SUPER_MAGIC {
			return filepath.Join(mount, path), nil
		}
	}
	return "", errors.New("cgroup v2 is not mounted below " + cgroupMount)
}

// bootCgroup returns the directory of the cgroup for one boot of the machine, or "" if it gets none.
func (m *machine) bootCgroup(bootID string) string {
	if m.lab.cgroup == "" || m.index < 0 {
		return ""
	}
	return filepath.Join(m.lab.cgroup, m.name+"-"+bootID)
}

// openNewCgroup creates a cgroup and opens its directory.
func openNewCgroup(dir string) (*os.File, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create a cgroup: %w", err)
	}
	return os.Open(dir)
}

// mountCgroup mounts the caller's cgroup namespace below root.
func mountCgroup(root string) error {
	if err := unix.Mount("cgroup2", root+cgroupMount, "cgroup2", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount %s: %w", cgroupMount, err)
	}
	return nil
}

// removeCgroup removes a cgroup without processes and all cgroups below it. It does nothing if dir is "" or absent.
func removeCgroup(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && err == nil {
			err = removeCgroup(filepath.Join(dir, e.Name()))
		}
	}
	if err == nil {
		err = os.Remove(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
