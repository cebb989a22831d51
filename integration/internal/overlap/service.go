package overlap

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// BuildServer builds the observed service as a static program in dir, and returns its path.
func BuildServer(t testing.TB, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "overlap-server")
	build := exec.Command("go", "build", "-ldflags", "-s -w", "-o", path, "github.com/picket-ha/picket/integration/internal/overlap/server")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the server: %v\n%s", err, out)
	}
	return path
}

// Script returns a script that runs the server on a port. It is both an LSB init script and an OCF agent.
func Script(server string, port int) string {
	return fmt.Sprintf(`#!/bin/sh
file=/run/server-%[2]d.pid
alive() { [ -s $file ] && read -r pid <$file && kill -0 "$pid" 2>/dev/null; }
case $1 in
start) alive || { setsid %[1]s %[2]d </dev/null >/dev/null 2>&1 & echo $! >$file; } ;;
stop) while alive; do kill "$pid"; sleep 0.02; done; rm -f $file ;;
status) alive || exit 3 ;;
monitor) alive || exit 7 ;;
meta-data) echo '<resource-agent name="server"><version>1.0</version><parameters/><actions>
	<action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
	<action name="monitor" timeout="20s" interval="5s"/></actions></resource-agent>' ;;
esac
`, server, port)
}
