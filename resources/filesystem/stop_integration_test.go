//go:build integration

package filesystem

import (
	"bytes"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/internal/proctest"
)

// alwaysBusy fails every unmount with EBUSY, as happens by chance when enough holders respawn.
type alwaysBusy struct{ system }

func (alwaysBusy) Unmount(string) error { return unix.EBUSY }

// TestRealLazyUnmount checks that a stop unmounts lazily when holders keep respawning. Their parents are not
// holders, and their cgroup cannot be killed because it is picket's own.
func TestRealLazyUnmount(t *testing.T) {
	r, node, point := newLoopExt4(t, "")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	if err := os.WriteFile(filepath.Join(point, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for range 12 { // While one holder is killed, the others respawn.
		startProcess(t, "/", "sh", "-c", "echo; while :; do (exec sleep 1000 <"+point+"/file) 2>/dev/null || sleep 0.01; done")
	}
	for r.currentUsers(timeoutContext(t, testTimeout)) == "" {
		time.Sleep(time.Millisecond)
	}
	r.sys = alwaysBusy{r.sys}
	var log bytes.Buffer
	r.log = slog.New(slog.NewTextHandler(&log, nil))
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
	if procMountsContains(t, point) || r.sys.InUse(node) {
		t.Fatal("Stop succeeded, but the file system is still mounted or its disk is in use")
	}
	if !strings.Contains(log.String(), "unmounting lazily") {
		t.Errorf("Stop did not escalate to a lazy unmount; log:\n%s", log.String())
	}
}

// TestRealLoop checks that a loop device backed by a file on the file system is reported, and is detached once
// it is unused.
func TestRealLoop(t *testing.T) {
	r, _, point := newLoopExt4(t, "")
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	file := filepath.Join(point, "inner")
	if err := os.WriteFile(file, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("losetup", "--find", "--show", file).CombinedOutput()
	if err != nil {
		t.Skipf("needs a second loop device: %s", out)
	}
	inner := strings.TrimSpace(string(out))
	t.Cleanup(func() { _ = exec.Command("losetup", "-d", inner).Run() })
	if got := r.currentUsers(timeoutContext(t, testTimeout)); !strings.Contains(got, "the loop device "+inner+" of "+file) {
		t.Errorf("%q", got)
	}
	fd, err := unix.Open(inner, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0) // A loop device that is in use must be left alone.
	if err != nil {
		t.Fatal(err)
	}
	checkStopFails(t, r, "the loop device "+inner)
	unix.Close(fd)
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
}

// TestRealCgroup checks that KillHolderCgroup kills a holder's whole cgroup, including a process that is not a holder.
// It must refuse a process that is not a holder, and picket's own cgroup.
func TestRealCgroup(t *testing.T) {
	r, _, point := newLoopExt4(t, "")
	root, err := cgroupRoot()
	if err != nil {
		t.Skip(err)
	}
	group := filepath.Join(root, "picket-filesystem-test-"+filepath.Base(filepath.Dir(filepath.Dir(point))))
	if err := os.Mkdir(group, 0o755); err != nil {
		t.Skipf("needs a cgroup of its own: %v", err)
	}
	t.Cleanup(func() {
		_ = os.WriteFile(group+"/cgroup.kill", []byte("1"), 0)
		for end := time.Now().Add(testTimeout); os.Remove(group) != nil && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond)
		}
	})
	if err := unix.Access(group+"/cgroup.kill", unix.W_OK); err != nil {
		t.Skipf("needs cgroup.kill (Linux 5.14): %v", err)
	}
	checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
	enter := "echo 0 >" + group + "/cgroup.procs && "
	idle := startProcess(t, "/", "sh", "-c", enter+"echo; exec sleep 1000")
	user := startProcess(t, "/", "sh", "-c", enter+"cd "+point+" && echo; exec sleep 1000")
	own := startProcess(t, point, "sh", "-c", "echo; exec sleep 1000")
	points := []string{point}
	if _, err := r.sys.KillHolderCgroup(idle.Process.Pid, points, nil); err == nil {
		t.Fatal("KillHolderCgroup killed the cgroup of a process that does not use the file system")
	}
	if _, err := r.sys.KillHolderCgroup(own.Process.Pid, points, nil); err == nil {
		t.Fatal("KillHolderCgroup killed picket's own cgroup")
	}
	name, err := r.sys.KillHolderCgroup(user.Process.Pid, points, nil)
	if err != nil || !strings.HasSuffix(group, name) {
		t.Fatalf("%q: %v", name, err)
	}
	for _, p := range []*exec.Cmd{idle, user} {
		for end := time.Now().Add(testTimeout); proctest.IsAlive(p.Process.Pid); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("a process in the killed cgroup is still running")
			}
		}
	}
	if !proctest.IsAlive(own.Process.Pid) {
		t.Error("a process in another cgroup was killed")
	}
	checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
}
