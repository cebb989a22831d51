//go:build integration

package netlab

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sort"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// hostState returns a description of the host's network, mounts and identity, which a lab must not change.
func hostState(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	for _, argv := range [][]string{{"ip", "-o", "link"}, {"ip", "-o", "addr"}, {"ip", "route"}, {"nft", "list", "ruleset"}, {"ip", "netns"}} {
		path, err := findTool(argv[0])
		if err != nil {
			t.Skipf("needs %s: %v", argv[0], err)
		}
		out, err := exec.Command(path, argv[1:]...).CombinedOutput()
		fmt.Fprintf(&b, "$ %s (%v)\n%s", strings.Join(argv, " "), err, out)
	}
	m, err := os.ReadFile("/proc/self/mounts")
	must(t, err)
	b.Write(m)
	h, err := os.Hostname()
	must(t, err)
	b.WriteString(h)
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	must(t, err)
	b.Write(boot)
	return b.String()
}

// labProcesses returns the pid and command line of each host process that belongs to the lab in dir.
func labProcesses(dir string) []string {
	list, _ := os.ReadDir("/proc")
	var out []string
	for _, e := range list {
		c, err := os.ReadFile("/proc/" + e.Name() + "/cmdline")
		if err == nil && bytes.Contains(c, []byte("__picket-lab-")) && bytes.Contains(c, []byte("\x00"+dir+"\x00")) {
			out = append(out, e.Name()+" "+string(bytes.ReplaceAll(c, []byte{0}, []byte{' '})))
		}
	}
	sort.Strings(out)
	return out
}

// TestHostIsUntouched checks that the host's network, mounts and identity are unchanged while a lab runs and
// after it has stopped.
func TestHostIsUntouched(t *testing.T) {
	before := hostState(t)
	l := startLab(t)
	if len(labProcesses(l.Dir())) < 7 { // the supervisor and three nodes with an init process and an agent each
		t.Errorf("found only the lab processes %q, want at least 7: the process search is broken", labProcesses(l.Dir()))
	}
	if now := hostState(t); now != before {
		t.Errorf("a running lab changed the host from\n%s\nto\n%s", before, now)
	}
	must(t, l.Cut(t.Context(), "node1", LinkPublic, Both))
	must(t, l.SetPower(t.Context(), "node1", false))
	must(t, l.Close())
	if now := hostState(t); now != before {
		t.Errorf("a lab left the host changed from\n%s\nto\n%s", before, now)
	}
	if left := labProcesses(l.Dir()); left != nil {
		t.Errorf("processes left behind: %q", left)
	}
	must(t, Remove(l.Dir()))
	if _, err := os.Stat(l.Dir()); err == nil {
		t.Error("Remove left the directory")
	}
	l.supervisorConn, l.supervisorExited = nil, nil
	if err := l.Close(); err == nil {
		t.Error("Close succeeded on a lab that no longer exists")
	}
	l.supervisorExited = closedChan()
}

func closedChan() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

// spawnLabParent runs the test binary as a process that starts a lab in dir, as another user if cred is not
// nil. It returns when the lab is up.
func spawnLabParent(t *testing.T, dir string, cred *syscall.Credential) *exec.Cmd {
	t.Helper()
	cmd := exec.Command("/proc/self/exe", "stub-start-lab", dir)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: cred}
	cmd.Dir = "/"
	out, err := cmd.StdoutPipe()
	must(t, err)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	must(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		_ = cmd.Wait()
		log, _ := os.ReadFile(dir + "/lab.log")
		if strings.Contains(errs.String(), ErrUnsupported.Error()) {
			t.Skipf("needs namespaces for this user: %s", errs.String())
		}
		t.Fatalf("the lab's parent process printed %q, %v: %s\n%s", line, err, errs.String(), log)
	}
	return cmd
}

// TestLabExitsWithParent checks that no process of a lab survives when its parent is killed, when its parent is
// interrupted as by Ctrl-C, or when its supervisor is killed.
func TestLabExitsWithParent(t *testing.T) {
	probe := startLab(t) // skips the test if this host cannot run a lab
	must(t, probe.Close())
	before := hostState(t)
	kill := map[string]func(*exec.Cmd, string) error{
		"SIGKILL": func(c *exec.Cmd, dir string) error { return c.Process.Kill() },
		"ctrl-C":  func(c *exec.Cmd, dir string) error { return syscall.Kill(-c.Process.Pid, syscall.SIGINT) },
		"SIGKILL of the supervisor": func(c *exec.Cmd, dir string) error {
			for _, p := range labProcesses(dir) {
				if strings.Contains(p, argSupervisor) {
					var pid int
					if _, err := fmt.Sscan(p, &pid); err != nil {
						return err
					}
					return syscall.Kill(pid, syscall.SIGKILL)
				}
			}
			return fmt.Errorf("no supervisor found")
		},
	}
	for name, f := range kill {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir() + "/lab"
			cmd := spawnLabParent(t, dir, nil)
			if len(labProcesses(dir)) < 7 {
				t.Error("found fewer than 7 lab processes: the process search is broken")
			}
			must(t, f(cmd, dir))
			wait.Until(t, 10*time.Second, "every process of the lab is gone", func() bool { return labProcesses(dir) == nil })
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			if now := hostState(t); now != before {
				t.Errorf("the host changed from\n%s\nto\n%s", before, now)
			}
		})
	}
}

// TestUnprivilegedUser checks that a user without privileges can run a lab.
func TestUnprivilegedUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root to switch users; the other tests already run unprivileged")
	}
	const nobody = 65534
	dir, err := os.MkdirTemp("/tmp", "picket-lab-nobody-")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chown(dir, nobody, nobody))
	begin := time.Now()
	cmd := spawnLabParent(t, dir+"/lab", &syscall.Credential{Uid: nobody, Gid: nobody})
	t.Logf("lab of an ordinary user up in %s", time.Since(begin).Round(time.Millisecond))
	l, err := Open(dir+"/lab", nil)
	must(t, err)
	if !ping(t, l, "node1", "10.10.10.12") || !ping(t, l, Client, "192.168.60.13") {
		t.Error("ping failed in the new lab")
	}
	must(t, l.Cut(t.Context(), "node1", LinkHeartbeat, In))
	if ping(t, l, "node1", "10.10.10.12") {
		t.Error("ping succeeded over a cut link")
	}
	must(t, l.SetPower(t.Context(), "node2", false))
	must(t, l.SetPower(t.Context(), "node2", true))
	s, err := l.Status(t.Context())
	must(t, err)
	if !s.UserNS || s.Nodes[1].Power != "on" {
		t.Errorf("status: %+v", s)
	}
	must(t, l.Close())
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
}

// TestWithoutUserNamespace checks the mode that root falls back to if the kernel forbids user namespaces.
func TestWithoutUserNamespace(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root: only root can create namespaces without a user namespace")
	}
	before := hostState(t)
	o, err := Options{Dir: t.TempDir() + "/lab", Picket: "/proc/self/exe", Daemon: stubDaemonCommand(), Autostart: true}.withDefaults()
	must(t, err)
	must(t, prepareDir(o))
	l, err := launchSupervisor(t.Context(), o, false)
	if errors.Is(err, ErrUnsupported) {
		t.Skipf("needs namespaces: %v", err)
	}
	must(t, err)
	if !ping(t, l, "node1", "10.10.10.12") {
		t.Error("ping failed in the new lab")
	}
	for _, p := range []string{"/usr/x", "/proc/sys/kernel/panic", "/proc/sysrq-trigger/x", "/sys/x"} {
		if out := mustRun(t, l, "node1", "sh", "-c", "echo x >> "+p); out.Code == 0 {
			t.Errorf("a node could write %s", p)
		}
	}
	if now := hostState(t); now != before {
		t.Errorf("the lab changed the host from\n%s\nto\n%s", before, now)
	}
	must(t, l.Close())
	if left := labProcesses(l.Dir()); left != nil {
		t.Errorf("processes left behind: %q", left)
	}
}

// TestInvalidOptions checks that Start rejects invalid options, and that Start and Remove refuse a directory
// with unrelated files.
func TestInvalidOptions(t *testing.T) {
	for _, c := range []struct {
		o    Options
		want string
	}{
		{Options{Nodes: []string{"node1", "node1"}}, "two nodes"},
		{Options{Nodes: []string{"a-name-too-long"}}, "not a valid lab node name"},
		{Options{Nodes: []string{"client"}}, "not a valid lab node name"},
		{Options{Nodes: strings.Fields("a b c d e f g h i j")}, "at most 9"},
		{Options{Witness: "node7"}, "witness"},
	} {
		if _, err := Start(t.Context(), c.o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.o, err)
		}
	}
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/precious", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), Options{Dir: dir}); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("Start in a non-empty directory = %v, want a \"not empty\" error", err)
	}
	if err := Remove(dir); err == nil {
		t.Error("Remove accepted a directory that does not belong to a lab")
	}
}

// TestCanceledStart checks that Start returns if the supervisor is killed before it has replied.
func TestCanceledStart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if l, err := Start(ctx, Options{Dir: t.TempDir() + "/lab"}); err == nil {
		t.Errorf("Start succeeded with a canceled context; Close returned %v", l.Close())
	}
}
