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
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// procMountsContains reports whether /proc/self/mounts contains what, followed by a space. It is independent of
// the code under test.
func procMountsContains(t *testing.T, what string) bool {
	t.Helper()
	b, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(b), what+" ")
}

// errNoMountNamespace is the reason why the tests have no private mount namespace, or nil if they have one.
var errNoMountNamespace = errors.New("needs root, for a mount table of its own")

func TestMain(m *testing.M) {
	if os.Geteuid() == 0 {
		errNoMountNamespace = testns.ReexecMain(unix.CLONE_NEWNS)
	}
	os.Exit(m.Run())
}

// attemptLimiter is a system that cancels a stop once the stop finds the device in use, or has sent SIGTERM and
// SIGKILL and scanned for holders once more.
type attemptLimiter struct {
	system
	scans  int
	cancel context.CancelFunc
}

func (a *attemptLimiter) InUse(node string) bool {
	used := a.system.InUse(node)
	if used {
		a.cancel()
	}
	return used
}

func (a *attemptLimiter) Holders(ctx context.Context, points []string, devs []devno) ([]holder, error) {
	list, err := a.system.Holders(ctx, points, devs)
	if a.scans++; a.scans == 3 {
		a.cancel()
	}
	return list, err
}

// checkStopFails checks that a stop fails with an error that contains want. The stop ends after a fixed number
// of attempts instead of at a deadline, which a slow disk could use up first.
func checkStopFails(t *testing.T, r *Filesystem, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	limited := *r // The meter of an earlier stop may still be reading r.
	limited.sys = &attemptLimiter{system: r.sys, cancel: cancel}
	checkError(t, limited.stop(ctx), want)
}

// newLoopExt4 creates a small ext4 file system on a loop device, and returns a resource for it with its device
// path and mount point. The device is detached when the test ends.
func newLoopExt4(t testing.TB, options string) (r *Filesystem, node, point string) {
	t.Helper()
	return newLoopFilesystem(t, "ext4", 8<<20, []string{"-q", "-F"}, options)
}

// newLoopFilesystem is like newLoopExt4 for any file system type. It skips the test if the type's mkfs is not
// installed.
func newLoopFilesystem(t testing.TB, fsType string, size int64, args []string, options string) (r *Filesystem, node, point string) {
	t.Helper()
	if errNoMountNamespace != nil {
		t.Skip(errNoMountNamespace)
	}
	for _, p := range []string{"mkfs." + fsType, "losetup"} {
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
	if out, err := exec.Command("mkfs."+fsType, append(args, image)...).CombinedOutput(); err != nil {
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
	if r, err = New(Options{ID: "filesystem:/webdata", Mount: point, Device: node, Type: fsType, Flags: options}); err != nil {
		t.Fatal(err)
	}
	return r, node, point
}

// startProcess starts a command in dir and waits for its first byte of output. The process is killed when the
// test ends.
func startProcess(t *testing.T, dir, name string, args ...string) *exec.Cmd {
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
	if _, err := out.Read(make([]byte, 1)); err != nil { // The process prints a line when it is ready.
		t.Fatal(err)
	}
	go func() { _ = cmd.Wait(); close(done) }()
	t.Cleanup(func() { _ = cmd.Process.Kill(); <-done })
	return cmd
}

// TestRealLifecycle checks that a file system is mounted, monitored, adopted by a restarted daemon and
// unmounted, and that the disk is then released.
func TestRealLifecycle(t *testing.T) {
	r, node, point := newLoopExt4(t, "noatime,data=ordered,x-comment")
	checkError(t, r.Monitor(timeoutContext(t, testTimeout)), "is not mounted")
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	if !procMountsContains(t, node+" "+point+" ext4") {
		t.Fatal("the file system is not mounted after Start")
	}
	checkError(t, r.Monitor(timeoutContext(t, testTimeout)), "")
	if err := os.WriteFile(point+"/page", []byte("hello"), 0o600); err != nil {
		t.Fatal(err)
	}
	next, err := New(r.opt) // as after a restart of the daemon
	if err != nil {
		t.Fatal(err)
	}
	checkError(t, next.Monitor(timeoutContext(t, testTimeout)), "")
	checkError(t, next.Start(timeoutContext(t, testTimeout), 1, true), "")
	if b, _ := os.ReadFile("/proc/self/mounts"); strings.Count(string(b), point+" ") != 1 {
		t.Fatal("the file system is not mounted exactly once after adoption")
	}
	checkError(t, next.Stop(timeoutContext(t, testTimeout)), "")
	if procMountsContains(t, point) || next.sys.InUse(node) {
		t.Fatal("Stop succeeded, but the file system is still mounted or its disk is in use")
	}
	checkError(t, r.Start(timeoutContext(t, testTimeout), 2, false), "")
	if b, err := os.ReadFile(point + "/page"); string(b) != "hello" {
		t.Errorf("%q, %v", b, err)
	}
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
}

// TestRealRefusals checks the start failures that only a real kernel can produce.
func TestRealRefusals(t *testing.T) {
	r, node, point := newLoopExt4(t, "")
	other := r.opt
	other.Mount += "2"
	second, err := New(other)
	if err != nil {
		t.Fatal(err)
	}
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	checkError(t, second.Start(timeoutContext(t, testTimeout), 1, false), "is already mounted on "+point)
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")

	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0) // as fsck does
	if err != nil {
		t.Fatal(err)
	}
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "in use on this node")
	checkStopFails(t, r, "in use on this node")
	unix.Close(fd)
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")

	odd := r.opt
	odd.Flags = "no_such_option"
	second, err = r.WithOptions(odd)
	if err != nil {
		t.Fatal(err)
	}
	checkError(t, second.Start(timeoutContext(t, testTimeout), 1, false), "unknown option")
	if err := os.Symlink(point, point+"-link"); err != nil {
		t.Fatal(err)
	}
	odd = r.opt
	odd.Mount += "-link"
	if second, err = New(odd); err != nil {
		t.Fatal(err)
	}
	checkError(t, second.Start(timeoutContext(t, testTimeout), 1, false), "symbolic link")
	odd = r.opt
	odd.Device = "/dev/null"
	if second, err = New(odd); err != nil {
		t.Fatal(err)
	}
	checkError(t, second.Start(timeoutContext(t, testTimeout), 1, false), "not a block device")
}

// TestRealHolders checks that a stop handles each way of holding a file system, whether or not the holder exits
// on SIGTERM.
func TestRealHolders(t *testing.T) {
	for name, script := range map[string]string{
		"cwd":      "echo; exec sleep 60",
		"file":     "exec 3>log; cd /; echo; exec sleep 60",
		"stubborn": "trap '' TERM; exec 3>log; cd /; echo; while :; do sleep 60; done",
	} {
		t.Run(name, func(t *testing.T) {
			r, _, point := newLoopExt4(t, "")
			checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
			user := startProcess(t, point, "sh", "-c", script)
			bystander := startProcess(t, "/", "sh", "-c", "echo; exec sleep 60")
			checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
			if procMountsContains(t, point) {
				t.Fatal("Stop succeeded, but the file system is still mounted or its disk is in use")
			}
			wait.Until(t, testTimeout, "its user has ended", func() bool { return !proctest.IsAlive(user.Process.Pid) })
			if !proctest.IsAlive(bystander.Process.Pid) {
				t.Error("a process that did not use the file system was killed")
			}
		})
	}
	t.Run("exe", func(t *testing.T) {
		r, _, point := newLoopExt4(t, "")
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
		sleep, err := exec.LookPath("sleep")
		if err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("cp", sleep, point+"/mysleep").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		user := startProcess(t, "/", "sh", "-c", "echo; exec "+point+"/mysleep 60")
		wait.Until(t, testTimeout, "the program runs", func() bool {
			exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", user.Process.Pid))
			return exe == point+"/mysleep"
		})
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	})
	t.Run("picket itself", func(t *testing.T) {
		r, _, point := newLoopExt4(t, "")
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
		t.Chdir(point)
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
		if wd, _ := os.Getwd(); wd != "/" {
			t.Errorf("working directory after Stop = %s, want /", wd)
		}
		f := filepath.Join(point, "held")
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
		h, err := os.Create(f)
		if err != nil {
			t.Fatal(err)
		}
		checkStopFails(t, r, "is still in use: held by")
		h.Close()
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	})
}

// TestRealNested checks that a stop also unmounts nested mounts and bind mounts. A user of the machine's /proc
// must survive, although /proc is also mounted under the mount point.
func TestRealNested(t *testing.T) {
	r, _, point := newLoopExt4(t, "")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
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
	bystander := startProcess(t, "/proc", "sh", "-c", "echo; exec sleep 60")
	startProcess(t, view, "sh", "-c", "echo; exec sleep 60")
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	if procMountsContains(t, point) || procMountsContains(t, point+"/a") || procMountsContains(t, view) {
		t.Fatal("Stop succeeded, but the file system, a nested mount or a bind mount is still mounted")
	}
	if !proctest.IsAlive(bystander.Process.Pid) {
		t.Error("a process using /proc was killed")
	}
}

// TestRealNamespace checks that a stop fails while another mount namespace keeps the unmounted disk in use.
func TestRealNamespace(t *testing.T) {
	r, _, point := newLoopExt4(t, "")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	box := startProcess(t, "/", "unshare", "-m", "sh", "-c", "echo; exec sleep 60")
	checkStopFails(t, r, fmt.Sprintf("pid %d", box.Process.Pid))
	if procMountsContains(t, point) {
		t.Error("the file system is still mounted in this mount namespace")
	}
	_ = box.Process.Kill()
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
}

// TestRealReadOnly checks that Monitor fails after the kernel makes the file system read-only because of an
// error, and that Stop still succeeds.
func TestRealReadOnly(t *testing.T) {
	r, node, _ := newLoopExt4(t, "errors=remount-ro")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	trigger := "/sys/fs/ext4/" + filepath.Base(node) + "/trigger_fs_error"
	if err := os.WriteFile(trigger, []byte("picket's test"), 0o200); err != nil {
		t.Skipf("cannot inject a file system error: %v", err)
	}
	checkError(t, r.Monitor(timeoutContext(t, testTimeout)), "no longer writable")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, true), "no longer writable")
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	c, err := r.sys.Claim(node)
	if err != nil || !c.hasRecordedErrors() {
		t.Errorf("the error flag was not found in the superblock: %v", err)
	}
	checkError(t, r.Start(timeoutContext(t, testTimeout), 2, false), "")
	checkError(t, r.Stop(context.Background()), "")
}

// TestRealTypes checks each file system type that this machine can create and mount. The file system must
// mount, pass read and write health checks, be released by a stop, and be rejected when configured as another
// type.
func TestRealTypes(t *testing.T) {
	for fsType, x := range map[string]struct {
		size         int64
		args         []string
		flags, other string
	}{"ext3": {16 << 20, []string{"-q", "-F"}, "noatime,data=ordered", "xfs"}, "ext4": {16 << 20, []string{"-q", "-F"}, "noatime,data=ordered", "btrfs"},
		"xfs": {320 << 20, []string{"-q", "-f"}, "noatime,nouuid", "ext4"}, "btrfs": {128 << 20, []string{"-q", "-f"}, "noatime,compress=lzo", "ext3"}} {
		t.Run(fsType, func(t *testing.T) {
			r, node, point := newLoopFilesystem(t, fsType, x.size, x.args, x.flags)
			checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
			if !procMountsContains(t, node+" "+point+" "+fsType) && !(fsType == "ext3" && procMountsContains(t, node+" "+point+" ext4")) {
				t.Fatal("the file system is not mounted after Start")
			}
			checkError(t, r.Monitor(timeoutContext(t, testTimeout)), "")
			checkError(t, r.MonitorDepth(timeoutContext(t, testTimeout), DepthWrite), "")
			if list, _ := os.ReadDir(point); len(list) > 1 {
				t.Errorf("the write health check left files behind: %v", list)
			}
			if err := os.WriteFile(point+"/page", []byte("hello"), 0o600); err != nil {
				t.Fatal(err)
			}
			if f, err := os.Open(point + "/page"); err == nil {
				holds := r.currentUsers(timeoutContext(t, testTimeout))
				if !strings.Contains(holds, "file)") {
					t.Errorf("currentUsers() = %q, want a process with an open file", holds)
				}
				f.Close()
			}
			startProcess(t, point, "sh", "-c", "echo; exec sleep 60")
			checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
			if procMountsContains(t, point) || r.sys.InUse(node) {
				t.Fatal("Stop succeeded, but the file system is still mounted or its disk is in use")
			}
			wrong := r.opt
			wrong.Type, wrong.Flags = x.other, ""
			w, err := r.WithOptions(wrong)
			if err != nil {
				t.Fatal(err)
			}
			checkError(t, w.Start(timeoutContext(t, testTimeout), 2, false), "contains no "+x.other)
			checkError(t, r.Start(timeoutContext(t, testTimeout), 3, false), "")
			if b, err := os.ReadFile(point + "/page"); string(b) != "hello" {
				t.Errorf("%q, %v", b, err)
			}
			checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
		})
	}
}

// TestRealFsck checks a real e2fsck on a clean file system, on damage that it can repair, and on damage that
// requires manual repair.
func TestRealFsck(t *testing.T) {
	r, node, point := newLoopExt4(t, "")
	r.opt.Fsck = FsckPreen
	if _, err := exec.LookPath("fsck.ext4"); err != nil {
		t.Skip("needs fsck.ext4")
	}
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	damage := func(commands ...string) {
		t.Helper()
		for _, c := range commands {
			if out, err := exec.Command("debugfs", "-w", "-R", c, node).CombinedOutput(); err != nil {
				t.Skipf("needs debugfs: %v %s", err, out)
			}
		}
	}
	damage("ssv state 2", "ssv free_blocks_count 1") // The error flag forces a full check, which corrects the count.
	checkError(t, r.Start(timeoutContext(t, testTimeout), 2, false), "")
	if c, err := r.sys.Claim(node); err == nil {
		t.Errorf("Claim of a mounted device succeeded (file system type %v), want an error", c.fsType())
	}
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	if c, err := r.sys.Claim(node); err != nil || c.hasRecordedErrors() {
		t.Errorf("the error flag is still set after fsck, or Claim failed: %v", err)
	}
	damage("ssv state 2", "clri <2>") // A missing root directory requires manual repair.
	checkError(t, r.Start(timeoutContext(t, testTimeout), 3, false), "cannot repair automatically")
	if procMountsContains(t, point) {
		t.Error("the file system was mounted although fsck could not repair it")
	}
}

// TestRealStartBesideForks checks that a start succeeds while this process starts programs. Until a child executes its
// program, it shares the descriptor with which the start has opened the device exclusively.
func TestRealStartBesideForks(t *testing.T) {
	r, _, _ := newLoopExt4(t, "")
	checked := r.opt
	checked.Fsck = FsckPreen
	withFsck, err := New(checked)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var forks sync.WaitGroup
	defer forks.Wait()
	defer stop()
	for range 4 {
		forks.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run() // Only the fork matters.
			}
		})
	}
	for i := 0; i < 30 && !t.Failed(); i++ {
		r := []*Filesystem{r, withFsck}[i%2]
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	}
}
