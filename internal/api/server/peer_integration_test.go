//go:build integration

package server

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/report/events"
)

// runChildClient runs in a child process of another user. It reads the status and tries two operations on the
// parent's socket, and prints the results.
func runChildClient(path string) {
	c := control.NewClient(path)
	_, err := c.Status(context.Background())
	fmt.Printf("read: %v\n", err)
	for _, kind := range []string{"fence", "group-move"} {
		a, err := c.Operate(context.Background(), control.Operation{Kind: kind, Node: "n"})
		fmt.Printf("%s: %s %v exit=%d\n", kind, a.Text, err, control.ExitCode(err))
	}
}

// runAsUID65533 runs runChildClient as user 65533 with the given supplementary groups, and returns its output.
func runAsUID65533(t *testing.T, socket string, groups ...uint32) string {
	t.Helper()
	dir := t.TempDir()
	for _, d := range []string{dir, filepath.Dir(socket)} {
		for p := d; len(p) > len(os.TempDir()); p = filepath.Dir(p) {
			if err := os.Chmod(p, 0o755); err != nil {
				t.Fatal(err)
			}
		}
	}
	exe, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(dir, "child"), "-test.run=^TestRoles$", "-test.v")
	if err := os.WriteFile(cmd.Path, exe, 0o755); err != nil {
		t.Fatal(err)
	}
	cmd.Env = append(os.Environ(), "PICKET_TEST_SOCKET="+socket)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65533, Gid: 65533, Groups: groups}}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("child: %v\n%s", err, out)
	}
	return string(out)
}

// TestRoles checks that the groups of the connecting process determine whether it has no access, may read, or
// may run the operators' operations.
func TestRoles(t *testing.T) {
	if path := os.Getenv("PICKET_TEST_SOCKET"); path != "" {
		runChildClient(path)
		return
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root: a child must run as another user")
	}
	const operators = "games" // a group that exists on every Debian system
	gid, err := groupID(operators)
	if err != nil {
		t.Skip("there is no unix group ", operators)
	}
	path := startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{Operators: operators})
	if out := runAsUID65533(t, path); !strings.Contains(out, "permission denied for the control socket") {
		t.Errorf("mode 0660 admitted a user outside the group: %s", out)
	}
	if err := GrantGroupAccess(path, operators); err != nil {
		t.Skip("no access control lists here: ", err)
	}
	if out := runAsUID65533(t, path); !strings.Contains(out, "permission denied for the control socket") {
		t.Errorf("the ACL admitted a user outside both groups: %s", out)
	}
	out := runAsUID65533(t, path, 1, uint32(gid))
	for _, want := range []string{"read: <nil>", "only root can run fence,", "(uid 65533), an operator in the Unix group games",
		"group-move: group-move by user(uid 65533) <nil>"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output for an operator does not contain %q: %s", want, out)
		}
	}
	if err := os.Chmod(path, 0o666); err != nil {
		t.Fatal(err)
	}
	out = runAsUID65533(t, path)
	if !strings.Contains(out, "read: <nil>") || strings.Count(out, "only root can change the cluster") != 2 ||
		!strings.Contains(out, "exit=4") {
		t.Errorf("a read-only user should be able to read but not make changes; got: %s", out)
	}
}

// TestGetent checks that getent returns the fields of root's passwd entry.
func TestGetent(t *testing.T) {
	if _, err := exec.LookPath("getent"); err != nil {
		t.Skip("needs getent")
	}
	if f := getent("passwd", "0"); len(f) < 7 || f[0] != "root" {
		t.Errorf("getent passwd 0 = %q, want the entry for root", f)
	}
}
