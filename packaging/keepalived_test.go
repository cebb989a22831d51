//go:build integration

package packaging_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
)

// TestKeepalivedScript checks that keepalived.sh runs the notify commands on start and stop. In shadow mode nothing is
// started, so the resource counts as running.
func TestKeepalivedScript(t *testing.T) {
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil { // The script keeps its state in /run.
		t.Fatal(err)
	}
	const name = "web"
	runScript := func(env string, args ...string) string {
		t.Helper()
		c := exec.Command("./keepalived.sh", args...)
		c.Env = append(os.Environ(), env)
		out, err := c.Output()
		if err != nil {
			return "failed"
		}
		return strings.TrimSpace(string(out))
	}
	up := filepath.Join(dir, "up")
	notify := []string{"notify", name, "touch " + up, "rm " + up}
	searching := []string{"notify", "orders", `cat /proc/$$/cmdline /proc/self/cmdline | grep -aq -e orders -e touch || touch ` + up, ":"}
	for i, x := range []struct {
		what   []string
		action string
		env    string
		want   string
		isUp   bool
	}{
		{notify, "status", "", "stopped", false}, {notify, "stop", "", "", false},
		{notify, "start", "", "", true}, {notify, "status", "", "running", true},
		{notify, "stop", "", "", false}, {notify, "status", "", "stopped", false}, {notify, "status", "PICKET_SHADOW=1", "running", false},
		{searching, "start", "", "", true}, // No ancestor of a command shows the group's name or the commands.
		{notify, "reload", "", "failed", true},
	} {
		if got := runScript(x.env, append(x.what[:len(x.what):len(x.what)], x.action)...); got != x.want {
			t.Fatalf("step %d: %s %s %s: got %q, want %q", i+1, x.what[0], x.action, x.env, got, x.want)
		}
		if _, err := os.Stat(up); (err == nil) != x.isUp {
			t.Fatalf("step %d: the effect of the notify command is wrong: %v", i+1, err)
		}
	}
}
