package doctor

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestSystemctlRetries checks that runSystemctl retries if systemd does not respond at first, as during a
// daemon-reexec.
func TestSystemctlRetries(t *testing.T) {
	dir := t.TempDir()
	const script = "#!/bin/sh\n[ -e DIR/again ] || { : > DIR/again; echo 'Connection reset by peer' >&2; exit 1; }\necho masked; exit 1\n"
	if err := os.WriteFile(dir+"/systemctl", []byte(strings.ReplaceAll(script, "DIR", dir)), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if out, err := runSystemctl(t.Context(), "is-enabled", "sleep.target"); string(out) != "masked\n" || err == nil {
		t.Errorf("runSystemctl = %q, %v; want the output \"masked\" and an exit error", out, err)
	}
}

// TestNeedrestart checks that running the suggested command stops needrestart from restarting picket.
func TestNeedrestart(t *testing.T) {
	root := t.TempDir()
	if isNeedrestartActive(root) {
		t.Error("isNeedrestartActive = true although needrestart is not installed")
	}
	if err := errors.Join(os.MkdirAll(root+"/etc/needrestart/conf.d", 0o755),
		os.WriteFile(root+"/etc/needrestart/needrestart.conf", []byte("$nrconf{override_rc} = {};\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	f := healthyFacts()
	f.Unit.Needrestart = isNeedrestartActive(root)
	i := slices.IndexFunc(EvaluateFacts(f), func(f Finding) bool { return f.Subject == "needrestart" })
	if i < 0 {
		t.Fatal("no finding reports that needrestart would restart picket")
	}
	remedy := strings.ReplaceAll(EvaluateFacts(f)[i].Mend, "/etc/", root+"/etc/")
	if out, err := exec.Command("sh", "-c", remedy).CombinedOutput(); err != nil || isNeedrestartActive(root) {
		t.Errorf("%s: %v: %s", remedy, err, out)
	}
}

// TestUnitOrderedAfterAgentDeps checks for a warning if the unit, like those of older versions, is not ordered
// after the dependencies of resource agents.
func TestUnitOrderedAfterAgentDeps(t *testing.T) {
	for after, warns := range map[string]bool{"": false, "network.target": true, "network.target resource-agents-deps.target": false} {
		f := healthyFacts()
		f.Unit.Props["After"] = after
		found := false
		for _, c := range EvaluateFacts(f) {
			found = found || strings.Contains(c.Text, "is not ordered after resource-agents-deps.target")
		}
		if found != warns {
			t.Errorf("After=%s: warned %t, want %t", after, found, warns)
		}
	}
}
