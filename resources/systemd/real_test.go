//go:build integration

package systemd

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// machineEnvVar is the environment variable that tells the inner test process, which runs under a private
// systemd, which entry of scenariosByMachine to run.
const machineEnvVar = "PICKET_SYSTEMD_INSIDE"

// TestReal runs the scenarios under this machine's systemd binary, started as PID 1 in private namespaces. It
// requires root.
func TestReal(t *testing.T) {
	if name := os.Getenv(machineEnvVar); name != "" {
		runScenarios(t, scenariosByMachine[name])
		return
	}
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name := range scenariosByMachine {
		if name == "upgrades" && !tier.Slow {
			// This scenario keeps systemd busy for many seconds. TestReexec and TestConnectionLostDuringQuery
			// cover the same behavior with a fake.
			continue
		}
		g.Run(name, func(t *testing.T) { bootAndRunScenarios(t, name) })
	}
}

// bootAndRunScenarios boots a private systemd and reruns TestReal in its namespaces.
func bootAndRunScenarios(t *testing.T, machine string) {
	pid := bootSystemd(t)
	cmd := exec.Command("nsenter", "-t", fmt.Sprint(pid), "-m", "-p", "-n", "-u", "-i", "-C", "--", "/run/test",
		"-test.run=^TestReal$", "-test.v", "-test.timeout=5m")
	cmd.Dir = "/"
	cmd.Env = []string{machineEnvVar + "=" + machine, "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C", "SYSTEMD_PAGER="}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Error(err)
	}
}

// bootSystemd starts a private systemd and returns its PID. The process is killed when the test ends.
func bootSystemd(t *testing.T) int {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("running systemd in namespaces requires root")
	}
	for _, tool := range []string{"/usr/lib/systemd/systemd", "unshare", "nsenter", "bash"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("running systemd in namespaces requires %s: %v", tool, err)
		}
	}
	group, err := createTestCgroup(t)
	if err != nil {
		t.Skipf("running systemd in namespaces requires a dedicated cgroup: %v", err)
	}
	defer group.Close()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	script, err := filepath.Abs("testdata/boot.sh")
	if err != nil {
		t.Fatal(err)
	}
	unit, err := filepath.Abs("../../packaging/picket.service")
	if err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread() // Pdeathsig is tied to the thread that starts the child.
	t.Cleanup(runtime.UnlockOSThread)
	var output bytes.Buffer
	cmd := exec.Command(script, t.TempDir(), self, unit)
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
		UseCgroupFD: true,
		CgroupFD:    int(group.Fd()),
		Pdeathsig:   unix.SIGKILL,
	}
	if err := cmd.Start(); err != nil {
		t.Skipf("cannot start systemd in namespaces: %v", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		if t.Failed() {
			t.Logf("systemd output:\n%s", output.String())
		}
	})
	socket := fmt.Sprintf("/proc/%d/root/run/systemd/private", cmd.Process.Pid)
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if _, err := os.Stat(socket); err == nil {
			return cmd.Process.Pid
		}
		select {
		case err := <-ended:
			ended <- err
			t.Skipf("systemd does not run in namespaces here: %v: %s", err, output.String())
		default:
		}
		if time.Now().After(end) {
			t.Fatal("systemd did not come up in its namespaces within a minute")
		}
	}
}

// createTestCgroup creates and opens a cgroup2 directory below this process's cgroup. It is removed when the
// test ends.
func createTestCgroup(t *testing.T) (*os.File, error) {
	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	for l := range strings.Lines(string(table)) {
		before, after, _ := strings.Cut(l, " - ")
		w := strings.Fields(before)
		if !strings.HasPrefix(after, "cgroup2 ") || len(w) < 5 {
			continue
		}
		for g := range strings.Lines(string(own)) {
			below, ok := strings.CutPrefix(strings.TrimSpace(g), "0::")
			if !ok {
				continue
			}
			dir := filepath.Join(w[4], below, fmt.Sprintf("picket-test-%d-%s", os.Getpid(), filepath.Base(t.Name())))
			if err := os.Mkdir(dir, 0o755); err != nil {
				return nil, err
			}
			t.Cleanup(func() { removeCgroup(t, dir) })
			return os.Open(dir)
		}
	}
	return nil, errors.New("cgroup2 is not mounted")
}

// removeCgroup removes a cgroup and its descendants once their last process is gone.
func removeCgroup(t *testing.T, dir string) {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		var dirs []string
		_ = filepath.WalkDir(dir, func(p string, d os.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, p)
			}
			return nil
		})
		for i := len(dirs) - 1; i >= 0; i-- {
			_ = unix.Rmdir(dirs[i])
		}
		if _, err := os.Stat(dir); err != nil {
			return
		}
		if time.Now().After(end) {
			t.Errorf("cgroup %s was not removed", dir)
			return
		}
	}
}
