package vmlab

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// archive writes a cpio archive of the kind that the kernel unpacks as its first root (newc,
// Documentation/driver-api/early-userspace/buffer-format.rst). It is not compressed: TCG would take seconds.
type archive struct {
	w   *bufio.Writer
	f   *os.File
	ino int
	err error
}

func newArchive(path string) (*archive, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	return &archive{w: bufio.NewWriterSize(f, 1<<20), f: f}, nil
}

func (a *archive) entry(name string, mode uint32, data []byte, rdevMajor, rdevMinor int) {
	if a.err != nil {
		return
	}
	a.ino++
	_, a.err = fmt.Fprintf(a.w, "070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x", a.ino, mode, 0, 0, 1, 0, len(data), 0, 0,
		rdevMajor, rdevMinor, len(name)+1, 0)
	a.padded([]byte(name+"\x00"), 110)
	a.padded(data, 0)
}

// padded writes b and fills up to four bytes, counted from before bytes earlier.
func (a *archive) padded(b []byte, before int) {
	if a.err != nil {
		return
	}
	if _, a.err = a.w.Write(b); a.err != nil {
		return
	}
	_, a.err = a.w.Write(make([]byte, (4-(before+len(b))%4)%4))
}

func (a *archive) dir(name string)                         { a.entry(name, 0o040755, nil, 0, 0) }
func (a *archive) link(name, to string)                    { a.entry(name, 0o120777, []byte(to), 0, 0) }
func (a *archive) file(name string, mode uint32, b []byte) { a.entry(name, 0o100000|mode, b, 0, 0) }
func (a *archive) node(name string, mode uint32, maj, min int) {
	a.entry(name, 0o020000|mode, nil, maj, min)
}

func (a *archive) copy(name, from string) {
	if a.err != nil {
		return
	}
	b, err := os.ReadFile(from)
	if err != nil {
		a.err = err
		return
	}
	a.file(name, 0o755, b)
}

func (a *archive) close() error {
	a.entry("TRAILER!!!", 0, nil, 0, 0)
	if err := a.w.Flush(); a.err == nil {
		a.err = err
	}
	if err := a.f.Close(); a.err == nil {
		a.err = err
	}
	return a.err
}

// writeInitramfs makes the root of every machine: busybox, picket, the guest and the kernel's modules, and other files.
func writeInitramfs(path, guest, picket, busybox string, modules []string, files map[string]string) error {
	a, err := newArchive(path)
	if err != nil {
		return fmt.Errorf("make the machines' root: %w", err)
	}
	for _, d := range []string{"dev", "proc", "sys", "run", "tmp", "bin", "etc", "etc/picket", "var", "var/lib", "var/lib/picket", "var/log", "disk",
		"webdata", "lib", "lib/modules", "lib64"} {
		a.dir(d)
	}
	a.node("dev/console", 0o600, 5, 1)
	a.node("dev/null", 0o666, 1, 3)
	a.copy("init", guest)
	a.copy("bin/guest", guest)
	a.copy("bin/picket", picket)
	a.copy("bin/busybox", busybox)
	for _, t := range applets {
		a.link("bin/"+t, "busybox")
	}
	a.file("etc/passwd", 0o644, []byte("root:x:0:0:root:/:/bin/sh\n"))
	a.file("etc/group", 0o644, []byte("root:x:0:\npicket:x:900:\n"))
	for _, m := range modules {
		a.copy("lib/modules/"+filepath.Base(m), m)
	}
	for _, to := range slices.Sorted(maps.Keys(files)) {
		for i, c := range to {
			if c == '/' {
				a.dir(to[:i])
			}
		}
		a.copy(to, files[to])
	}
	if err := a.close(); err != nil {
		return fmt.Errorf("make the machines' root: %w", err)
	}
	return nil
}

// applets are the busybox programs that the lab's stories call by name.
var applets = []string{"sh", "cat", "ls", "ip", "mount", "umount", "mkdir", "rm", "sleep", "kill", "killall", "ps", "dmesg", "grep", "sync", "date", "echo",
	"insmod", "rmmod", "touch", "head", "tail", "wc", "dd", "df", "uname", "cut", "sed", "awk", "pidof", "mv", "test", "true", "false"}
