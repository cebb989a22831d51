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

// TestKeepalivedScript checks keepalived.sh. A check is reported as running if it has been started and its
// command succeeds, and notify commands run on start and stop. In shadow mode nothing is started, so the status
// of a check depends only on its command.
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
	check, notify := []string{"check", name, "test -e " + up}, []string{"notify", name, "touch " + up, "rm " + up}
	watch := []string{"watch", name, "test -e " + up}
	searching := []string{"notify", "orders", `cat /proc/$$/cmdline /proc/self/cmdline | grep -aq -e orders -e touch || touch ` + up, ":"}
	for i, x := range []struct {
		what   []string
		action string
		env    string
		want   string
	}{
		{check, "status", "", "stopped"}, {check, "start", "", "failed"},
		{notify, "status", "", "stopped"}, {notify, "stop", "", ""}, {notify, "start", "", ""}, {notify, "status", "", "running"},
		{check, "status", "", "stopped"}, {check, "status", "PICKET_SHADOW=1", "running"},
		{check, "start", "", ""}, {check, "status", "", "running"},
		{notify, "stop", "", ""}, {notify, "status", "", "stopped"}, {notify, "status", "PICKET_SHADOW=1", "running"},
		{check, "status", "", "stopped"}, {check, "status", "PICKET_SHADOW=1", "stopped"}, {check, "stop", "", ""},
		{watch, "start", "", ""}, {watch, "status", "", "stopped"}, {notify, "start", "", ""}, {watch, "status", "", "running"},
		{watch, "stop", "", ""}, {watch, "status", "", "stopped"},
		// No ancestor of a command shows the group's name or the commands.
		{notify, "stop", "", ""}, {searching, "start", "", ""}, {check, "start", "", ""},
		{check[:1], "reload", "", "failed"},
	} {
		if got := runScript(x.env, append(x.what[:len(x.what):len(x.what)], x.action)...); got != x.want {
			t.Fatalf("step %d: %s %s %s: got %q, want %q", i+1, x.what[0], x.action, x.env, got, x.want)
		}
	}
}
