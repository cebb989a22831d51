package members

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"
)

// TestSystemctlRetriesBusErrors checks that systemctl retries if systemd restarts during the request, and
// returns any other error at once.
func TestSystemctlRetriesBusErrors(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for _, c := range []struct{ said, want string }{
		{"Failed to enable unit: Connection reset by peer", ""},
		{"Failed to connect to bus: Connection refused", ""},
		{"Failed to enable unit: Unit picket.service does not exist", "does not exist"},
	} {
		script := "#!/bin/sh\n[ -e DIR/again ] || { : > DIR/again; echo '" + c.said + "' >&2; exit 1; }\n"
		if err := os.WriteFile(dir+"/systemctl", []byte(strings.ReplaceAll(script, "DIR", dir)), 0o755); err != nil {
			t.Fatal(err)
		}
		_ = os.Remove(dir + "/again")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := systemctl(ctx, "enable", "picket.service")
		cancel()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v", c.said, err)
		}
	}
}
