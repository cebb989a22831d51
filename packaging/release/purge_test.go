//go:build integration

package release_test

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPurge checks that the package's removal script lists every secret that remains after a purge, and that
// the command it suggests removes them.
func TestPurge(t *testing.T) {
	requireNamespaces(t)
	script, err := filepath.Abs("package/removed")
	if err != nil {
		t.Fatal(err)
	}
	m := t.TempDir()
	purge := func(before string) string {
		t.Helper()
		// Without the host's /run, the script sees no systemd.
		out, err := runInSandbox(m, "mount -t tmpfs tmpfs /run\n"+before+"\nsh ./removed purge")
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return out
	}
	if out, err := exec.Command("cp", script, m).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if output := purge("mkdir /etc/picket"); output != "" {
		t.Errorf("the purge printed a message although no files remain: %s", output)
	}
	if output := purge("touch /etc/picket/node1.bmc"); !strings.Contains(output, " /etc/picket/node1.bmc\n") || strings.Contains(output, "/var/lib") {
		t.Errorf("on a machine that never joined, the purge should list the password file and nothing in /var/lib; got: %s", output)
	}
	output := purge("mkdir -p /var/lib/picket/pki /var/lib/picket/raft; touch /etc/picket/node.yaml /var/lib/picket/pki/ca.key /var/lib/picket/pki/node.key")
	for _, want := range []string{"/var/lib/picket/pki/ca.key", "/var/lib/picket/pki/node.key", "/var/lib/picket/raft", "/etc/picket/node1.bmc", "picket node remove"} {
		if !strings.Contains(output, want) {
			t.Errorf("the purge output does not mention %s: %s", want, output)
		}
	}
	if output := purge(regexp.MustCompile(`rm -rf .*`).FindString(output)); output != "" {
		t.Errorf("the purge still prints a message after the suggested rm command was run: %s", output)
	}
}
