//go:build integration && slow

package packages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/vmlab"
)

// machine is a fresh Debian system that runs its own systemd in namespaces.
type machine struct {
	t    testing.TB
	pid  int
	kill func() // simulates a power cut
}

// minimalDebian returns the root directory of a minimal Debian system that has no cluster software.
func minimalDebian(t testing.TB) (tree string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	debian, err := vmlab.FindOrFetchDistro(t.Context(), filepath.Join(cache, "picket-vmlab"), "", "dpkg", "libc-bin", "base-passwd", "passwd",
		"bash", "dash", "coreutils", "diffutils", "findutils", "grep", "sed", "tar", "util-linux", "iproute2")
	if errors.Is(err, vmlab.ErrUnavailable) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return debian.Tree
}

// bootMachine boots machine number n from the Debian system in tree, with dir mounted at /packages. The machine
// is killed when the test ends.
func bootMachine(t testing.TB, tree, dir string, n int) machine {
	t.Helper()
	return bootMachineWithDisk(t, tree, t.TempDir(), dir, n)
}

// bootMachineWithDisk is like bootMachine but stores the machine's writes in the directory disk. They survive a
// reboot only if disk is a mount point.
func bootMachineWithDisk(t testing.TB, tree, disk, dir string, n int) machine {
	t.Helper()
	m := startMachine(t, tree, disk, dir, n)
	m.awaitBoot()
	return m
}

// startMachine is like bootMachineWithDisk but does not wait for the boot to finish.
func startMachine(t testing.TB, tree, disk, dir string, n int) machine {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root to boot Debian in namespaces")
	}
	script, err := filepath.Abs("testdata/boot.sh")
	if err != nil {
		t.Fatal(err)
	}
	cgroup := newCgroup(t, n)
	runtime.LockOSThread() // Pdeathsig is tied to the parent thread.
	t.Cleanup(runtime.UnlockOSThread)
	var output bytes.Buffer
	cmd := exec.Command(script, tree, disk, dir, fmt.Sprint(n))
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
		UseCgroupFD: true,
		CgroupFD:    int(cgroup.Fd()),
		Pdeathsig:   unix.SIGKILL,
	}
	if err := cmd.Start(); err != nil {
		t.Skipf("cannot boot Debian in namespaces: %v", err)
	}
	end := sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	t.Cleanup(func() {
		end()
		if t.Failed() {
			t.Logf("systemd output:\n%s", output.String())
		}
	})
	return machine{t, cmd.Process.Pid, end}
}

func (m machine) awaitBoot() {
	m.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		out, err := m.tryRun("systemctl", "is-system-running")
		if err == nil || strings.HasPrefix(out, "degraded") {
			return
		}
		if time.Now().After(end) {
			m.t.Skipf("systemd does not start in namespaces on this host: %s", out)
		}
	}
}

var bootCount atomic.Int32

// newCgroup creates and opens a cgroup v2 group under that of this process. The group is removed when the test
// ends.
func newCgroup(t testing.TB, n int) *os.File {
	t.Helper()
	out, err := exec.Command("sh", "-c",
		`echo "$(findmnt -n -t cgroup2 -o TARGET | head -n 1)$(sed -n s/^0:://p /proc/self/cgroup)"`).Output()
	if err != nil {
		t.Skipf("needs a dedicated cgroup to boot Debian in namespaces: %v", err)
	}
	dir := filepath.Join(strings.TrimSpace(string(out)), fmt.Sprintf("picket-packages-%d-%d-%d", os.Getpid(), n, bootCount.Add(1)))
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Skipf("needs a dedicated cgroup to boot Debian in namespaces: %v", err)
	}
	t.Cleanup(func() { // Retry, because the kernel kills the remaining processes shortly after pid 1.
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		script := `while [ -d "$0" ]; do find "$0" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.05; done`
		if err := exec.CommandContext(ctx, "sh", "-c", script, dir).Run(); err != nil {
			t.Errorf("failed to remove the cgroup %s: %v", dir, err)
		}
	})
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// tryRun runs a command on the machine and returns its combined output.
func (m machine) tryRun(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), 4*time.Minute)
	defer cancel()
	out, err := m.command(ctx, args...).CombinedOutput()
	return string(out), err
}

func (m machine) command(ctx context.Context, args ...string) *exec.Cmd {
	in := append([]string{"-t", fmt.Sprint(m.pid), "-m", "-p", "-n", "-u", "-i", "-C", "--"}, args...)
	cmd := exec.CommandContext(ctx, "nsenter", in...)
	cmd.Dir = "/"
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin", "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive", "HOME=/root"}
	return cmd
}

// mustRun is like tryRun but fails the test if the command fails.
func (m machine) mustRun(args ...string) string {
	m.t.Helper()
	out, err := m.tryRun(args...)
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// awaitOutput repeats a shell command until its output contains want, for at most 30 s.
func (m machine) awaitOutput(want, command string) {
	m.t.Helper()
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		out, _ := m.tryRun("sh", "-c", command)
		if strings.Contains(out, want) {
			return
		}
		if time.Now().After(end) {
			m.t.Fatalf("the output of %s does not contain %q:\n%s", command, want, out)
		}
	}
}
