package netlab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Paths on a node that the lab provides.
const (
	// NodeLabDir is the lab's directory on a node.
	NodeLabDir = "/run/picket-lab"
	// NodeUUIDFile is the file that holds the node's machine UUID. PICKET_MACHINE_UUID_FILE contains this path.
	NodeUUIDFile = NodeLabDir + "/machine-uuid"
	nodeShared   = NodeLabDir + "/shared"
	nodeBin      = NodeLabDir + "/bin"
)

// rootConfig describes a node's root file system. Its paths are as the supervisor sees them.
type rootConfig struct {
	Etc       string            `json:"etc"` // mounted at /etc/picket
	Lib       string            `json:"lib"` // mounted at /var/lib/picket
	Own       []string          `json:"own"` // see Options.Own; stored under "own", next to Lib
	Shared    string            `json:"shared"`
	Bin       string            `json:"bin"`
	BootID    string            `json:"boot_id"` // path of a file that holds the boot ID
	EtcFiles  map[string]string `json:"etc_files"`
	MachineID string            `json:"machine_id"`
	UUID      string            `json:"uuid"`
	Cgroup    string            `json:"cgroup"` // if not empty, created for this boot and mounted at /sys/fs/cgroup
}

// buildAndEnterRoot creates and enters a private root file system. The caller is a node's init process, which is alone
// in its mount namespace. The new root contains:
//
//   - the host's programs, read-only;
//   - the node's own /run, /tmp, /etc/picket and /var/lib/picket;
//   - a /dev without the host's disks and /dev/watchdog;
//   - a /proc in which sysrq and all sysctls except the network's are disabled, because they would affect the
//     host.
//
// A bind mount needs an existing target, so the root is a new tmpfs. This avoids creating mount points on the
// host.
func buildAndEnterRoot(c rootConfig) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	// Open the sources first, because the mount over /tmp may hide them.
	src := make(map[string]string)
	paths := map[string]string{"etc": c.Etc, "lib": c.Lib, "shared": c.Shared, "bin": c.Bin, "boot": c.BootID, "hosttmp": "/tmp"}
	for _, dir := range c.Own {
		paths[dir] = filepath.Join(filepath.Dir(c.Lib), "own", dir)
		if err := os.MkdirAll(paths[dir], 0o755); err != nil {
			return err
		}
	}
	for name, path := range paths {
		fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open %s: %w", path, err)
		}
		defer unix.Close(fd)
		src[name] = fmt.Sprintf("/proc/self/fd/%d", fd)
	}
	const root = "/tmp"
	if err := mountTmpfs(root, "mode=0755,size=64m"); err != nil {
		return err
	}
	steps := []func() error{
		func() error { return mountHostDirs(root) },
		func() error { return mountStateDirs(root, src) },
		func() error { return mountOwnDirs(root, c.Own, src) },
		func() error { return mountDev(root) },
		func() error { return mountProcAndSys(root, src["boot"]) },
		func() error { return writeIdentityFiles(root, c) },
	}
	if c.Cgroup != "" {
		steps = append(steps, func() error { return mountCgroup(root) })
	}
	for _, s := range steps {
		if err := s(); err != nil {
			return err
		}
	}
	return enterRoot(root)
}

// isNodePrivate reports whether a node has its own version of a top-level directory instead of the host's.
func isNodePrivate(name string) bool {
	switch name {
	case "proc", "sys", "dev", "run", "tmp", "etc", "var", "lost+found", ".host":
		return true
	}
	return false
}

// mountHostDirs mounts the host's programs and home directories read-only.
func mountHostDirs(root string) error {
	list, err := os.ReadDir("/")
	if err != nil {
		return fmt.Errorf("read /: %w", err)
	}
	for _, e := range list {
		if isNodePrivate(e.Name()) {
			continue
		}
		from, to := "/"+e.Name(), filepath.Join(root, e.Name())
		switch {
		case e.Type()&os.ModeSymlink != 0:
			err = copyLink(from, to)
		case e.IsDir():
			err = bindReadOnly(from, to)
		}
		if err != nil {
			return err
		}
	}
	// The lab adds entries to /etc and /var/lib, which a read-only bind mount does not allow. These directories
	// therefore consist of symbolic links to the host's entries, plus the node's own.
	for _, d := range []string{"etc", "var"} {
		if err := bindReadOnly("/"+d, filepath.Join(root, ".host", d)); err != nil {
			return err
		}
	}
	if err := linkHostEntries(root, "/etc", "picket", "machine-id", "hostname", "hosts", "mtab"); err != nil {
		return err
	}
	if err := linkHostEntries(root, "/var", "lib", "tmp", "run", "lock"); err != nil {
		return err
	}
	return linkHostEntries(root, "/var/lib", "picket")
}

// linkHostEntries fills root+dir with symbolic links to the entries of the host's dir, omitting the names in
// except.
func linkHostEntries(root, dir string, except ...string) error {
	if err := os.MkdirAll(root+dir, 0o755); err != nil {
		return fmt.Errorf("create %s: %w", dir, err)
	}
	list, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the host's %s: %w", dir, err)
	}
	skip := " " + strings.Join(except, " ") + " "
	for _, e := range list {
		if strings.Contains(skip, " "+e.Name()+" ") {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if e.Type()&os.ModeSymlink != 0 {
			err = copyLink(path, root+path)
		} else {
			err = os.Symlink("/.host"+path, root+path)
		}
		if err != nil {
			return fmt.Errorf("link %s: %w", path, err)
		}
	}
	return nil
}

func copyLink(from, to string) error {
	target, err := os.Readlink(from)
	if err != nil {
		return fmt.Errorf("read the link %s: %w", from, err)
	}
	return os.Symlink(target, to)
}

// mountStateDirs mounts the node's persistent directories (/etc/picket and /var/lib/picket), its volatile ones
// (/run and /tmp) and those that it shares with the lab.
func mountStateDirs(root string, src map[string]string) error {
	for path, opts := range map[string]string{"/run": "mode=0755,size=32m", "/tmp": "mode=1777,size=64m"} {
		if err := os.MkdirAll(root+path, 0o755); err != nil {
			return fmt.Errorf("create %s: %w", path, err)
		}
		if err := mountTmpfs(root+path, opts); err != nil {
			return err
		}
	}
	for path, from := range map[string]string{"/etc/picket": src["etc"], "/var/lib/picket": src["lib"], nodeShared: src["shared"], nodeBin: src["bin"]} {
		if err := bindMount(from, root+path); err != nil {
			return err
		}
	}
	if err := makeReadOnly(root + nodeBin); err != nil {
		return err
	}
	for _, l := range [][2]string{{"/run", "/var/run"}, {"/run/lock", "/var/lock"}, {"/tmp", "/var/tmp"}, {"/proc/self/mounts", "/etc/mtab"}} {
		if err := os.Symlink(l[0], root+l[1]); err != nil {
			return fmt.Errorf("link %s: %w", l[1], err)
		}
	}
	return os.MkdirAll(root+"/run/lock", 0o1777)
}

// mountOwnDirs mounts the node's private directories over the host's. The directories must be below /etc or
// /var.
func mountOwnDirs(root string, dirs []string, src map[string]string) error {
	for _, dir := range dirs {
		if err := bindMount(src[dir], root+"/.host"+dir); err != nil {
			return err
		}
	}
	return nil
}

// mountDev creates a /dev that contains only harmless devices. Above all, the host's /dev/watchdog must be
// absent, because opening it arms a timer that resets the host.
func mountDev(root string) error {
	dev := root + "/dev"
	if err := os.MkdirAll(dev, 0o755); err != nil {
		return fmt.Errorf("create /dev: %w", err)
	}
	if err := mountTmpfs(dev, "mode=0755,size=1m"); err != nil {
		return err
	}
	devices := []string{"null", "zero", "full", "random", "urandom", "tty"}
	if _, err := os.Stat("/dev/net/tun"); err == nil { // It creates interfaces only in the caller's network namespace.
		if err := os.Mkdir(dev+"/net", 0o755); err != nil {
			return fmt.Errorf("create /dev/net: %w", err)
		}
		devices = append(devices, "net/tun")
	}
	for _, n := range devices {
		f, err := os.Create(filepath.Join(dev, n))
		if err != nil {
			return fmt.Errorf("create /dev/%s: %w", n, err)
		}
		f.Close()
		if err := unix.Mount("/dev/"+n, filepath.Join(dev, n), "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("bind /dev/%s: %w", n, err)
		}
	}
	for _, d := range []string{"pts", "shm"} {
		if err := os.Mkdir(filepath.Join(dev, d), 0o755); err != nil {
			return fmt.Errorf("create /dev/%s: %w", d, err)
		}
	}
	if err := unix.Mount("devpts", dev+"/pts", "devpts", unix.MS_NOSUID|unix.MS_NOEXEC, "newinstance,ptmxmode=0666"); err != nil {
		return fmt.Errorf("mount /dev/pts: %w", err)
	}
	if err := mountTmpfs(dev+"/shm", "mode=1777,size=16m"); err != nil {
		return err
	}
	for name, target := range map[string]string{"fd": "/proc/self/fd", "stdin": "/proc/self/fd/0", "stdout": "/proc/self/fd/1", "stderr": "/proc/self/fd/2", "ptmx": "pts/ptmx"} {
		if err := os.Symlink(target, filepath.Join(dev, name)); err != nil {
			return fmt.Errorf("link /dev/%s: %w", name, err)
		}
	}
	return nil
}

// mountProcAndSys mounts /proc and /sys for the node's namespaces. Some of their files could affect the host if
// the lab runs without a user namespace or as the real root user, so those files are masked or made read-only.
func mountProcAndSys(root, bootID string) error {
	proc, sys := root+"/proc", root+"/sys"
	for _, d := range []string{proc, sys} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return fmt.Errorf("create %s: %w", d, err)
		}
	}
	const safe = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := unix.Mount("proc", proc, "proc", safe, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	if err := unix.Mount("sysfs", sys, "sysfs", safe|unix.MS_RDONLY, ""); err != nil {
		return fmt.Errorf("mount /sys: %w", err)
	}
	net, err := unix.Open(proc+"/sys/net", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /proc/sys/net: %w", err)
	}
	defer unix.Close(net)
	for _, p := range []string{"/sys", "/irq", "/bus", "/fs"} {
		if err := bindReadOnly(proc+p, proc+p); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	// Network sysctls stay writable, because they belong to the node's namespace.
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", net), proc+"/sys/net", "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind /proc/sys/net: %w", err)
	}
	for _, p := range []string{"/sysrq-trigger", "/kcore"} {
		err := unix.Mount("/dev/null", proc+p, "", unix.MS_BIND, "")
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("cover /proc%s: %w", p, err)
		}
	}
	if err := unix.Mount(bootID, proc+"/sys/kernel/random/boot_id", "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind the boot id: %w", err)
	}
	return nil
}

// writeIdentityFiles writes the node's machine ID and UUID and the files in c.EtcFiles.
func writeIdentityFiles(root string, c rootConfig) error {
	files := map[string]string{"/etc/machine-id": c.MachineID + "\n", NodeUUIDFile: c.UUID + "\n"}
	for name, text := range c.EtcFiles {
		files["/etc/"+name] = text
	}
	for path, text := range files {
		if err := os.WriteFile(root+path, []byte(text), 0o644); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
	}
	return nil
}

// enterRoot makes root the root directory of this mount namespace and detaches the host's (pivot_root(2)).
func enterRoot(root string) error {
	old := root + "/.host/root"
	if err := os.MkdirAll(old, 0o700); err != nil {
		return fmt.Errorf("create the mount point for the old root: %w", err)
	}
	if err := unix.PivotRoot(root, old); err != nil {
		return fmt.Errorf("enter the node's root: %w", err)
	}
	if err := os.Chdir("/"); err != nil {
		return fmt.Errorf("enter /: %w", err)
	}
	if err := unix.Unmount("/.host/root", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("leave the host's root: %w", err)
	}
	return nil
}

func mountTmpfs(path, opts string) error {
	if err := unix.Mount("tmpfs", path, "tmpfs", unix.MS_NOSUID, opts); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", path, err)
	}
	return nil
}

// bindMount creates the directory to and bind-mounts from on it.
func bindMount(from, to string) error {
	if err := os.MkdirAll(to, 0o755); err != nil {
		return fmt.Errorf("create %s: %w", to, err)
	}
	// The mount is recursive because a user namespace may not bind a tree without the mounts that cover parts
	// of it.
	if err := unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("bind %s on %s: %w", from, to, err)
	}
	return nil
}

func makeReadOnly(path string) error {
	attr := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	if err := unix.MountSetattr(unix.AT_FDCWD, path, unix.AT_RECURSIVE, attr); err != nil {
		return fmt.Errorf("make %s read-only: %w", path, err)
	}
	return nil
}

func bindReadOnly(from, to string) error {
	if _, err := os.Stat(from); err != nil {
		return err
	}
	if err := bindMount(from, to); err != nil {
		return err
	}
	return makeReadOnly(to)
}
