package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/doctor"
)

// TestDoctorCommand checks that the worst finding comes first with its fix and determines the exit code, and
// that the output fits a console and contains no escape sequences.
func TestDoctorCommand(t *testing.T) {
	warn := doctor.Finding{Check: "clock", Level: doctor.Warn, Text: "the clock is not synchronised", Mend: "run chrony"}
	bad := doctor.Finding{Check: "tcp", Subject: "node2:eth0", Level: doctor.Bad, Text: "TCP port 6940 of node2 cannot be reached\x1b[2J", Mend: "open it " + strings.Repeat("on both nodes ", 9)}
	fine := doctor.Finding{Check: "disk", Level: doctor.OK, Text: "the disk is fine"}
	run := func(args []string, f ...doctor.Finding) (int, string) {
		var out, stderr bytes.Buffer
		r := newRunner(strings.NewReader(""), &out, &stderr, testHooks())
		r.runDoctor = func(_ context.Context, o doctor.Options) doctor.Report {
			return doctor.Report{Version: o.Version, Daemon: true, Findings: f}
		}
		return r.run(context.Background(), append([]string{"doctor"}, args...)), out.String()
	}
	code, text := run(nil, fine, warn, bad)
	if code != control.ExitDegraded {
		t.Errorf("with a bad finding: got exit code %d, want ExitDegraded", code)
	}
	lines := strings.Split(text, "\n")
	if !strings.HasPrefix(lines[0], "bad      TCP port 6940") || !strings.Contains(text, "[tcp]") || !strings.Contains(text, "fix: open it") ||
		!strings.Contains(text, "warn     the clock") || !strings.Contains(text, "ok       the disk is fine [disk]") || !strings.Contains(text, "1 bad, 1 with warnings, 0 skipped, 1 ok") {
		t.Errorf("%s", text)
	}
	for _, l := range lines {
		if len(l) > defaultWidth || strings.ContainsRune(l, '\x1b') {
			t.Errorf("line %q", l)
		}
	}
	if code, _ := run(nil, fine, warn); code != control.ExitOK {
		t.Errorf("with only a warning: got exit code %d, want ExitOK", code)
	}
	code, text = run([]string{"--json"}, bad)
	var rep doctor.Report
	if err := json.Unmarshal([]byte(text), &rep); err != nil || code != control.ExitDegraded || len(rep.Findings) != 1 || rep.Findings[0].Check != "tcp" {
		t.Errorf("json: %v, exit %d: %s", err, code, text)
	}
}

// TestSupportCommand checks that only its owner can read the bundle, that the command prints its path, and that
// an existing file is never overwritten.
func TestSupportCommand(t *testing.T) {
	dir := t.TempDir()
	path := dir + "/bundle.tar.gz"
	args := []string{"--config", dir + "/node.yaml", "--state-dir", dir + "/lib", "--socket", dir + "/s", "support", "--output", path}
	var out, stderr bytes.Buffer
	if code := Run(context.Background(), args, strings.NewReader(""), &out, &stderr, testHooks()); code != control.ExitOK {
		t.Fatalf("exit %d: %s", code, stderr.String())
	}
	fi, err := os.Stat(path)
	if err != nil || fi.Mode().Perm() != 0o600 || fi.Size() == 0 || strings.TrimSpace(out.String()) != path {
		t.Errorf("%v, %v, %q", fi, err, out.String())
	}
	for _, want := range []string{"NOT searched for", dir + "/lib/pki: no such file", "Review it before you share it"} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("stderr does not contain %q: %s", want, stderr.String())
		}
	}
	if code := Run(context.Background(), args, strings.NewReader(""), &out, &stderr, testHooks()); code != control.ExitUsage || !strings.Contains(stderr.String(), "choose another with --output") {
		t.Errorf("the output file already exists: got exit code %d, want ExitUsage and a hint to use --output: %s", code, stderr.String())
	}
	if again, err := os.Stat(path); err != nil || again.Size() != fi.Size() {
		t.Errorf("the existing file was modified: %v", err)
	}
}
