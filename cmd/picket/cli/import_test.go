package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
)

// TestImportWithoutFence checks that a migration step and the last line both warn if groups will not fail over
// automatically, whatever the exit code is.
func TestImportWithoutFence(t *testing.T) {
	const (
		nodes    = "node a b\nbcast eth0\n"
		instance = "vrrp_instance web {\ninterface eth0\nvirtual_ipaddress { 10.0.0.1/24 }\n"
	)
	for _, x := range []struct {
		manager, file, text, hacf string
		code                      int
		warns, expiry             bool
	}{
		{"heartbeat", "haresources", "# the addresses\na 10.0.0.1/24/eth0\na 10.0.0.2/24/eth0\n", nodes, 0, true, true},
		{"heartbeat", "haresources", "a 10.0.0.1 nginx\n", nodes, 1, true, false},
		{"heartbeat", "haresources", "a 10.0.0.1/24/eth0\n", nodes + "watchdog /dev/watchdog\n", 0, false, false},
		{"pacemaker", "crm", "node a\nnode b\nprimitive web systemd:nginx\nproperty stonith-enabled=false\n", "", 0, true, false},
		{"keepalived", "keepalived.conf", instance + "}\n", "", 0, false, false},
		{"keepalived", "keepalived.conf", instance + "notify_master \"systemctl start mariadb\"\n}\n", "", 1, true, false},
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{x.file: x.text, "ha.cf": x.hacf} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if x.manager != "heartbeat" {
			dir = filepath.Join(dir, x.file)
		}
		var out, stderr bytes.Buffer
		code := Run(context.Background(), []string{"import", x.manager, dir}, strings.NewReader(""), &out, &stderr, Hooks{})
		_, steps, _ := strings.Cut(strings.Join(strings.Fields(stderr.String()), " "), "Migration steps")
		const words = "do not fail over automatically"
		if code != x.code || strings.HasSuffix(steps, words) != x.warns || strings.Contains(steps, words+": add") != x.warns ||
			strings.Contains(steps, "proof: expiry") != x.expiry {
			t.Errorf("%s %q: exit %d:\n%s", x.manager, x.text, code, &stderr)
		}
		if x.expiry {
			fixed := strings.ReplaceAll(out.String(), "    resources:", "    proof: expiry\n    resources:")
			if _, err := config.ParseCluster("mended", []byte(fixed)); err != nil {
				t.Error(err)
			}
		}
	}
}
