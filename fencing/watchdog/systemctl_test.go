package watchdog

import (
	"os"
	"strings"
	"testing"
	"time"
)

// setSystemctlTimeout changes systemctlTimeout until the test ends.
func setSystemctlTimeout(t *testing.T, d time.Duration) {
	old := systemctlTimeout
	t.Cleanup(func() { systemctlTimeout = old })
	systemctlTimeout = d
}

// TestSystemctlRetries checks that a query is repeated if systemd fails to answer while it re-executes itself.
func TestSystemctlRetries(t *testing.T) {
	setSystemctlTimeout(t, 10*time.Second) // The pause before the retry is a twentieth of the timeout.
	dir := t.TempDir()
	const script = "#!/bin/sh\n[ -e DIR/again ] || { : > DIR/again; echo 'Connection reset by peer' >&2; exit 1; }\necho RuntimeWatchdogUSec=0\n"
	if err := os.WriteFile(dir+"/systemctl", []byte(strings.ReplaceAll(script, "DIR", dir)), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if out, err := systemctl(t.Context(), "show"); err != nil || out != "RuntimeWatchdogUSec=0\n" {
		t.Errorf("%q, %v", out, err)
	}
}
