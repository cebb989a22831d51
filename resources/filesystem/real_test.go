//go:build integration

package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
)

// mounted asks the kernel, not the product.
func mounted(t *testing.T, what string) bool {
	t.Helper()
	b, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(b), what+" ")
}

// errMounts says why the tests have no mount table of their own.
var errMounts = errors.New("needs root, for a mount table of its own")

func TestMain(m *testing.M) {
	if os.Geteuid() == 0 {
		errMounts = testns.Program(unix.CLONE_NEWNS)
	}
	os.Exit(m.Run())
}

// attempts is a system that gives up on a stop once that has found the device in use, or has gone through SIGTERM and
// SIGKILL and looked for users once more.
type attempts struct {
	system
	looks  int
	giveUp context.CancelFunc
}

func (a *attempts) InUse(node string) bool {
	used := a.system.InUse(node)
	if used {
		a.giveUp()
	}
	return used
}

func (a *attempts) Holders(ctx context.Context, points []string, devs []devno) ([]holder, error) {
	list, err := a.system.Holders(ctx, points, devs)
	if a.looks++; a.looks == 3 {
		a.giveUp()
	}
	return list, err
}

// stopFails checks the error of a stop that cannot succeed. The stop ends after its attempts instead of at a deadline,
// which a slow disk could use up first.
func stopFails(t *testing.T, r *Filesystem, words string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	sys := r.sys
	r.sys = &attempts{system: sys, giveUp: cancel}
	defer func() { r.sys = sys }()
	says(t, r.stop(ctx), words)
}

// disk makes a small ext4 on a loop device that ends with the test, and a resource for it.
func disk(t testing.TB, options string) (r *Filesystem, node, point string) {
	t.Helper()
	return diskOf(t, "ext4", 8<<20, []string{"-q", "-F"}, options)
}

// diskOf does that for any type whose mkfs is here.
func diskOf(t testing.TB, kind string, size int64, args []string, options string) (r *Filesystem, node, point string) {
	t.Helper()
	if errMounts != nil {
		t.Skip(errMounts)
	}
	for _, p := range []string{"mkfs." + kind, "losetup"} {
		if _, err := exec.LookPath(p); err != nil {
			t.Skip("needs " + p)
		}
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	image := filepath.Join(dir, "image")
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, size); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs."+kind, append(args, image)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	out, err := exec.Command("losetup", "--find", "--show", image).CombinedOutput()
	if err != nil {
		t.Skipf("needs a loop device: %s", out)
	}
	node, point = strings.TrimSpace(string(out)), filepath.Join(dir, "webdata")
	t.Cleanup(func() {
		for unix.Unmount(point, unix.MNT_DETACH) == nil { //nolint:revive // a test that failed leaves it mounted
		}
		if out, err := exec.Command("losetup", "-d", node).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	if r, err = New(Options{ID: "filesystem:/webdata", Mount: point, Device: node, Type: kind, Flags: options}); err != nil {
		t.Fatal(err)
	}
	return r, node, point
}

// run starts a process that ends with the test.
func run(t *testing.T, dir, name string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	if _, err := out.Read(make([]byte, 1)); err != nil { // it says when it is ready
		t.Fatal(err)
	}
	go func() { _ = cmd.Wait(); close(done) }()
	t.Cleanup(func() { _ = cmd.Process.Kill(); <-done })
	return cmd
}

// TestRealLife: mounted, seen, adopted by another life, taken down, and the disk is free.
func TestRealLife(t *testing.T) {
	r, node, point := disk(t, "noatime,data=ordered,x-comment")
	says(t, r.Monitor(lasting(t, patience)), "is not mounted")
	says(t, r.Stop(lasting(t, patience)), "")
	says(t, r.Start(lasting(t, patience), 1, false), "")
	if !mounted(t, node+" "+point+" ext4") {
		t.Fatal("not mounted")
	}
	says(t, r.Monitor(lasting(t, patience)), "")
	if err := os.WriteFile(point+"/page", []byte("hello"), 0o600); err != nil {
		t.Fatal(err)
	}
	next, err := New(r.opt) // a killed daemon's successor
	if err != nil {
		t.Fatal(err)
	}
	says(t, next.Monitor(lasting(t, patience)), "")
	says(t, next.Start(lasting(t, patience), 1, true), "")
	if b, _ := os.ReadFile("/proc/self/mounts"); strings.Count(string(b), point+" ") != 1 {
		t.Fatal("mounted twice")
	}
	says(t, next.Stop(lasting(t, patience)), "")
	if mounted(t, point) || next.sys.InUse(node) {
		t.Fatal("the stop said that it is gone")
	}
	says(t, r.Start(lasting(t, patience), 2, false), "")
	if b, err := os.ReadFile(point + "/page"); string(b) != "hello" {
		t.Errorf("%q, %v", b, err)
	}
	says(t, r.Stop(lasting(t, patience)), "")
}

// TestRealRefusals: what only the kernel can tell.
func TestRealRefusals(t *testing.T) {
	r, node, point := disk(t, "")
	other := r.opt
	other.Mount += "2"
	second, err := New(other)
	if err != nil {
		t.Fatal(err)
	}
	says(t, r.Start(lasting(t, patience), 1, false), "")
	says(t, second.Start(lasting(t, patience), 1, false), "is already mounted on "+point)
	says(t, r.Stop(lasting(t, patience)), "")

	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0) // as fsck does
	if err != nil {
		t.Fatal(err)
	}
	says(t, r.Start(lasting(t, patience), 1, false), "in use on this node")
	stopFails(t, r, "in use on this node")
	unix.Close(fd)
	says(t, r.Stop(lasting(t, patience)), "")

	odd := r.opt
	odd.Flags = "no_such_option"
	second, err = r.Again(odd)
	if err != nil {
		t.Fatal(err)
	}
	says(t, second.Start(lasting(t, patience), 1, false), "unknown option")
	if err := os.Symlink(point, point+"-link"); err != nil {
		t.Fatal(err)
	}
	odd = r.opt
	odd.Mount += "-link"
	if second, err = New(odd); err != nil {
		t.Fatal(err)
	}
	says(t, second.Start(lasting(t, patience), 1, false), "symbolic link")
	odd = r.opt
	odd.Device = "/dev/null"
	if second, err = New(odd); err != nil {
		t.Fatal(err)
	}
	says(t, second.Start(lasting(t, patience), 1, false), "not a block device")
}

// TestRealHolders: each way to hold a file system, by processes that heed SIGTERM and that do not.
func TestRealHolders(t *testing.T) {
	for name, script := range map[string]string{
		"cwd":      "echo; exec sleep 60",
		"file":     "exec 3>log; cd /; echo; exec sleep 60",
		"stubborn": "trap '' TERM; exec 3>log; cd /; echo; while :; do sleep 60; done",
	} {
		t.Run(name, func(t *testing.T) {
			r, _, point := disk(t, "")
			says(t, r.Start(lasting(t, patience), 1, false), "")
			by := run(t, point, "sh", "-c", script)
			bystander := run(t, "/", "sh", "-c", "echo; exec sleep 60")
			says(t, r.Stop(lasting(t, patience)), "")
			if mounted(t, point) {
				t.Fatal("the stop said that it is gone")
			}
			wait.Until(t, patience, "its user has ended", func() bool { return by.Process.Signal(unix.Signal(0)) != nil })
			if err := bystander.Process.Signal(unix.Signal(0)); err != nil {
				t.Errorf("a process that had nothing to do with it was ended: %v", err)
			}
		})
	}
	t.Run("exe", func(t *testing.T) {
		r, _, point := disk(t, "")
		says(t, r.Start(lasting(t, patience), 1, false), "")
		sleep, err := exec.LookPath("sleep")
		if err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("cp", sleep, point+"/mysleep").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		user := run(t, "/", "sh", "-c", "echo; exec "+point+"/mysleep 60")
		wait.Until(t, patience, "the program runs", func() bool {
			exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", user.Process.Pid))
			return exe == point+"/mysleep"
		})
		says(t, r.Stop(lasting(t, patience)), "")
	})
	t.Run("picket itself", func(t *testing.T) {
		r, _, point := disk(t, "")
		says(t, r.Start(lasting(t, patience), 1, false), "")
		t.Chdir(point)
		says(t, r.Stop(lasting(t, patience)), "")
		if wd, _ := os.Getwd(); wd != "/" {
			t.Errorf("working directory %s", wd)
		}
		f := filepath.Join(point, "held")
		says(t, r.Start(lasting(t, patience), 1, false), "")
		h, err := os.Create(f)
		if err != nil {
			t.Fatal(err)
		}
		stopFails(t, r, "is still in use: held by")
		h.Close()
		says(t, r.Stop(lasting(t, patience)), "")
	})
}

// TestRealNested: what lies below and other views go too, deepest first; a user of the machine's own /proc is
// not ended although /proc is mounted below.
func TestRealNested(t *testing.T) {
	r, _, point := disk(t, "")
	says(t, r.Start(lasting(t, patience), 1, false), "")
	view := point + "-view"
	for _, d := range []string{point + "/a", point + "/proc", view} {
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range [][4]string{{"none", point + "/a", "tmpfs"}, {"/proc", point + "/proc", "", "bind"}, {point, view, "", "bind"}} {
		flags := uintptr(0)
		if m[3] != "" {
			flags = unix.MS_BIND
		}
		if err := unix.Mount(m[0], m[1], m[2], flags, ""); err != nil {
			t.Fatal(err)
		}
	}
	bystander := run(t, "/proc", "sh", "-c", "echo; exec sleep 60")
	run(t, view, "sh", "-c", "echo; exec sleep 60")
	says(t, r.Stop(lasting(t, patience)), "")
	if mounted(t, point) || mounted(t, point+"/a") || mounted(t, view) {
		t.Fatal("the stop said that all is gone")
	}
	if err := bystander.Process.Signal(unix.Signal(0)); err != nil {
		t.Errorf("a user of /proc was ended: %v", err)
	}
}

// TestRealNamespace: a private copy of the mount table keeps the disk in use after it is unmounted here.
func TestRealNamespace(t *testing.T) {
	r, _, point := disk(t, "")
	says(t, r.Start(lasting(t, patience), 1, false), "")
	box := run(t, "/", "unshare", "-m", "sh", "-c", "echo; exec sleep 60")
	stopFails(t, r, fmt.Sprintf("pid %d", box.Process.Pid))
	if mounted(t, point) {
		t.Error("it is still mounted here")
	}
	_ = box.Process.Kill()
	says(t, r.Stop(lasting(t, patience)), "")
}

// TestRealReadOnly: the kernel meets an error and stops writing: the monitor says so, a stop still works.
func TestRealReadOnly(t *testing.T) {
	r, node, _ := disk(t, "errors=remount-ro")
	says(t, r.Start(lasting(t, patience), 1, false), "")
	trigger := "/sys/fs/ext4/" + filepath.Base(node) + "/trigger_fs_error"
	if err := os.WriteFile(trigger, []byte("picket's test"), 0o200); err != nil {
		t.Skipf("the kernel cannot be made to see an error: %v", err)
	}
	says(t, r.Monitor(lasting(t, patience)), "no longer writable")
	says(t, r.Start(lasting(t, patience), 1, true), "no longer writable")
	says(t, r.Stop(lasting(t, patience)), "")
	c, err := r.sys.Claim(node)
	if err != nil || !c.damaged() {
		t.Errorf("the mark of an error is not seen on the disk: %v", err)
	}
	says(t, r.Start(lasting(t, patience), 2, false), "")
	says(t, r.Stop(context.Background()), "")
}
