package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// newRoot is where the Debian disk is mounted before it becomes the root.
const newRoot = "/sysroot"

// switchRoot makes device the root file system and executes its systemd as PID 1. The loaded modules, names and
// addresses remain, because they are kernel state. It returns only on error.
func switchRoot(device string) error {
	if err := os.MkdirAll(newRoot, 0o755); err != nil {
		return err
	}
	if err := unix.Mount(device, newRoot, "ext4", unix.MS_NOATIME, ""); err != nil {
		return fmt.Errorf("mount %s: %w", device, err)
	}
	if err := installFiles(); err != nil {
		return err
	}
	for from, to := range map[string]string{"/disk/etc": "/etc/picket", "/disk/lib": "/var/lib/picket", "/disk/log": "/var/log"} {
		if err := os.MkdirAll(newRoot+to, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(from, newRoot+to, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("bind %s: %w", to, err)
		}
	}
	// systemd mounts these itself.
	for _, d := range []string{"/sys/fs/cgroup", "/run", "/tmp"} {
		if err := unix.Unmount(d, 0); err != nil {
			return fmt.Errorf("unmount %s: %w", d, err)
		}
	}
	for _, d := range []string{"/dev", "/proc", "/sys"} {
		if err := os.MkdirAll(newRoot+d, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(d, newRoot+d, "", unix.MS_MOVE, ""); err != nil {
			return fmt.Errorf("move %s: %w", d, err)
		}
	}
	// Switch as switch_root(8) does, but leave the old root in place, unreachable.
	if err := errors.Join(os.Chdir(newRoot), unix.Mount(".", "/", "", unix.MS_MOVE, ""), unix.Chroot("."), os.Chdir("/")); err != nil {
		return fmt.Errorf("enter the new root: %w", err)
	}
	logf("systemd takes over")
	return fmt.Errorf("start systemd: %w", unix.Exec("/usr/lib/systemd/systemd", []string{"/sbin/init"}, []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "TERM=dumb"}))
}

// labUnit serves the control channel in a machine whose PID 1 is systemd. It keeps running until the machine
// stops.
const labUnit = `[Unit]
Description=the lab's control channel
DefaultDependencies=no
After=local-fs.target
[Service]
ExecStart=/usr/bin/guest serve
SendSIGKILL=no
OOMScoreAdjust=-1000
[Install]
WantedBy=sysinit.target
`

// systemFiles holds the lab's configuration files, and the files that Debian's maintainer scripts would have
// created if they had been run.
var systemFiles = map[string]string{
	"/etc/passwd": "root:x:0:0:root:/root:/bin/sh\nmessagebus:x:100:101::/nonexistent:/usr/sbin/nologin\n" +
		"systemd-network:x:998:998::/:/usr/sbin/nologin\nsystemd-resolve:x:997:997::/:/usr/sbin/nologin\nnobody:x:65534:65534::/:/usr/sbin/nologin\n",
	"/etc/group": "root:x:0:\ntty:x:5:\nadm:x:4:\nutmp:x:43:\nmessagebus:x:101:\nsystemd-journal:x:999:\nsystemd-network:x:998:\n" +
		"systemd-resolve:x:997:\npicket:x:900:\nnogroup:x:65534:\n",
	"/etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files\n",
	// Watchdog fencing is valid only if systemd never feeds the watchdog (docs/how-to/fencing.md). By default,
	// Debian sets a ten-minute watchdog during a reboot.
	"/etc/systemd/system.conf.d/picket.conf": "[Manager]\nRuntimeWatchdogSec=0\nRebootWatchdogSec=0\nKExecWatchdogSec=0\n",
	"/etc/systemd/journald.conf.d/lab.conf":  "[Journal]\nStorage=volatile\nForwardToConsole=yes\nMaxLevelConsole=info\nTTYPath=/dev/console\n",
	"/etc/systemd/system/lab.service":        labUnit,
}

// enabledUnits are the only Debian units that start automatically. The others need software that this minimal
// system lacks, or add seconds to the boot of a slow machine.
var enabledUnits = []string{"dbus.socket", "systemd-journald.service", "systemd-journald.socket", "systemd-journald-dev-log.socket"}

// disableUnlistedUnits removes all units but enabledUnits from systemd's targets, and removes all generators but
// rpc-pipefs-generator, without which nfsdcld cannot start.
func disableUnlistedUnits() error {
	links, err := filepath.Glob(newRoot + "/usr/lib/systemd/system/*.target.wants/*")
	if err != nil {
		return err
	}
	// Generators look for things that this machine lacks, such as encrypted disks, a container host or an
	// fstab.
	generators, err := filepath.Glob(newRoot + "/usr/lib/systemd/system-generators/*")
	if err != nil {
		return err
	}
	for _, l := range append(links, generators...) {
		if !slices.Contains(enabledUnits, filepath.Base(l)) && filepath.Base(l) != "rpc-pipefs-generator" {
			err = errors.Join(err, os.Remove(l))
		}
	}
	return err
}

// installFiles copies the machine's programs to the new root and writes the lab's files there.
func installFiles() error {
	for from, to := range map[string]string{"/bin/guest": "/usr/bin/guest", "/bin/picket": "/usr/bin/picket", "/bin/busybox": "/usr/bin/busybox"} {
		if err := copyFile(from, newRoot+to); err != nil {
			return err
		}
	}
	tools, err := os.ReadDir("/bin")
	if err != nil {
		return err
	}
	for _, t := range tools { // Link the busybox applets, except where Debian provides the program.
		if to, err := os.Readlink(filepath.Join("/bin", t.Name())); err == nil && to == "busybox" {
			if err := os.Symlink("busybox", newRoot+"/usr/bin/"+t.Name()); err != nil && !errors.Is(err, os.ErrExist) {
				return err
			}
		}
	}
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	id, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return err
	}
	files := map[string]string{"/etc/hostname": host + "\n", "/etc/hosts": "127.0.0.1 localhost\n", "/etc/machine-id": string(id)}
	for p, text := range systemFiles {
		files[p] = text
	}
	for p, text := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(newRoot+p), 0o755), os.WriteFile(newRoot+p, []byte(text), 0o644)); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(newRoot+"/etc/systemd/system/sysinit.target.wants", 0o755); err != nil {
		return err
	}
	links := map[string]string{"/etc/systemd/system/sysinit.target.wants/lab.service": "../lab.service", "/etc/systemd/system/default.target": "/usr/lib/systemd/system/multi-user.target"}
	for p, to := range links {
		if err := os.Symlink(to, newRoot+p); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	return disableUnlistedUnits()
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	if err := errors.Join(err, out.Close()); err != nil {
		return fmt.Errorf("copy %s: %w", to, err)
	}
	return nil
}
