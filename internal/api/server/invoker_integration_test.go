//go:build integration

package server

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/report/events"
)

// TestInvokerIsRecorded checks with real processes that the evidence of a root client is recorded, and that of
// another user is not.
func TestInvokerIsRecorded(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: only root's invoker is recorded")
	}
	path := startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{Operators: "games"})
	runAsRoot := func(t *testing.T, prepare string, env ...string) string {
		cmd := exec.Command("sh", "-c", prepare+` && exec "$0" '-test.run=^TestRoles$'`, os.Args[0])
		cmd.Env = append(env, "PICKET_TEST_SOCKET="+path)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("child: %v\n%s", err, out)
		}
		return string(out)
	}
	t.Run("sudo", func(t *testing.T) {
		if out := runAsRoot(t, "true", "SUDO_UID=65533", "SUDO_USER=alice"); !strings.Contains(out, " alice as root(uid 0) <nil>") {
			t.Errorf("the operation was not attributed to alice: %s", out)
		}
	})
	t.Run("su", func(t *testing.T) {
		const logIn = "printf 65533 >/proc/self/loginuid"
		if err := exec.Command("sh", "-c", logIn).Run(); err != nil {
			t.Skip("needs permission to set a child's login UID: ", err)
		}
		if out := runAsRoot(t, logIn); !strings.Contains(out, "fence by #65533 as root(uid 0) <nil>") {
			t.Errorf("the operation was not attributed to the login UID: %s", out)
		}
	})
	t.Run("not root", func(t *testing.T) {
		gid, err := groupID("games")
		if err != nil || os.Chmod(path, 0o666) != nil {
			t.Skip("there is no unix group games")
		}
		t.Setenv("SUDO_UID", "1000")
		t.Setenv("SUDO_USER", "alice")
		if out := runAsUID65533(t, path, uint32(gid)); !strings.Contains(out, "group-move by user(uid 65533) <nil>") || strings.Contains(out, "alice") {
			t.Errorf("an operator's variables changed the recorded name: %s", out)
		}
	})
}

// TestExitedPeerIsNotAlive checks that a client that has exited is not trusted to still own its PID.
func TestExitedPeerIsNotAlive(t *testing.T) {
	if path := os.Getenv("PICKET_TEST_SOCKET"); path != "" {
		if _, err := net.Dial("unix", path); err != nil {
			t.Fatal(err)
		}
		return
	}
	path := filepath.Join(t.TempDir(), "s")
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	cmd := exec.Command(os.Args[0], "-test.run=^TestExitedPeerIsNotAlive$")
	cmd.Env = append(os.Environ(), "PICKET_TEST_SOCKET="+path)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("child: %v\n%s", err, out)
	}
	c, err := ln.AcceptUnix()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	alive := true
	if err := raw.Control(func(fd uintptr) { alive = isPeerAlive(int(fd)) }); err != nil || alive {
		t.Errorf("isPeerAlive = %t, %v; want false", alive, err)
	}
}
