package vmlab

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// A cpioWriter writes an initramfs archive in the newc format (see the kernel's
// Documentation/driver-api/early-userspace/buffer-format.rst). The archive is not compressed, because
// decompression would take seconds under TCG. The first error is kept and returned by close.
type cpioWriter struct {
	w   *bufio.Writer
	f   *os.File
	ino int
	err error
}

func newCPIOWriter(path string) (*cpioWriter, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	return &cpioWriter{w: bufio.NewWriterSize(f, 1<<20), f: f}, nil
}

func (a *cpioWriter) writeEntry(name string, mode uint32, data []byte, rdevMajor, rdevMinor int) {
	if a.err != nil {
		return
	}
	a.ino++
	_, a.err = fmt.Fprintf(a.w, "070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x", a.ino, mode, 0, 0, 1, 0, len(data), 0, 0,
		rdevMajor, rdevMinor, len(name)+1, 0)
	a.writePadded([]byte(name+"\x00"), 110)
	a.writePadded(data, 0)
}

// writePadded writes b, and pads it so that offset plus the written length is a multiple of four.
func (a *cpioWriter) writePadded(b []byte, offset int) {
	if a.err != nil {
		return
	}
	if _, a.err = a.w.Write(b); a.err != nil {
		return
	}
	_, a.err = a.w.Write(make([]byte, (4-(offset+len(b))%4)%4))
}

func (a *cpioWriter) addDir(name string)         { a.writeEntry(name, 0o040755, nil, 0, 0) }
func (a *cpioWriter) addSymlink(name, to string) { a.writeEntry(name, 0o120777, []byte(to), 0, 0) }
func (a *cpioWriter) addFile(name string, mode uint32, b []byte) {
	a.writeEntry(name, 0o100000|mode, b, 0, 0)
}
func (a *cpioWriter) addCharDevice(name string, mode uint32, maj, min int) {
	a.writeEntry(name, 0o020000|mode, nil, maj, min)
}

func (a *cpioWriter) addHostFile(name, from string) {
	if a.err != nil {
		return
	}
	b, err := os.ReadFile(from)
	if err != nil {
		a.err = err
		return
	}
	a.addFile(name, 0o755, b)
}

func (a *cpioWriter) close() error {
	a.writeEntry("TRAILER!!!", 0, nil, 0, 0)
	if err := a.w.Flush(); a.err == nil {
		a.err = err
	}
	if err := a.f.Close(); a.err == nil {
		a.err = err
	}
	return a.err
}

// writeInitramfs creates the initial root file system of all machines. It contains busybox, picket, the guest
// program, the kernel modules and the given files.
func writeInitramfs(path, guest, picket, busybox string, modules []string, files map[string]string) error {
	a, err := newCPIOWriter(path)
	if err != nil {
		return fmt.Errorf("make the machines' root: %w", err)
	}
	for _, d := range []string{"dev", "proc", "sys", "run", "tmp", "bin", "etc", "etc/picket", "var", "var/lib", "var/lib/picket", "var/log", "disk",
		"webdata", "lib", "lib/modules", "lib64"} {
		a.addDir(d)
	}
	a.addCharDevice("dev/console", 0o600, 5, 1)
	a.addCharDevice("dev/null", 0o666, 1, 3)
	a.addHostFile("init", guest)
	a.addHostFile("bin/guest", guest)
	a.addHostFile("bin/picket", picket)
	a.addHostFile("bin/busybox", busybox)
	for _, t := range applets {
		a.addSymlink("bin/"+t, "busybox")
	}
	a.addFile("etc/passwd", 0o644, []byte("root:x:0:0:root:/:/bin/sh\n"))
	a.addFile("etc/group", 0o644, []byte("root:x:0:\npicket:x:900:\n"))
	for _, m := range modules {
		a.addHostFile("lib/modules/"+filepath.Base(m), m)
	}
	for _, to := range slices.Sorted(maps.Keys(files)) {
		for i, c := range to {
			if c == '/' {
				a.addDir(to[:i])
			}
		}
		a.addHostFile(to, files[to])
	}
	if err := a.close(); err != nil {
		return fmt.Errorf("make the machines' root: %w", err)
	}
	return nil
}

// applets are the busybox programs that the tests call by name.
var applets = []string{"sh", "cat", "ls", "ip", "mount", "umount", "mkdir", "rm", "sleep", "kill", "killall", "ps", "dmesg", "grep", "sync", "date", "echo",
	"setsid", "insmod", "rmmod", "touch", "head", "tail", "wc", "dd", "df", "uname", "cut", "sed", "awk", "pidof", "mv", "test", "true", "false"}
