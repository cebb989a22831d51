package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// readingCommands lists the commands that change neither the cluster nor this machine's setup. Some of them write
// a report to a file.
var readingCommands = []string{
	"picket alerts",
	"picket bootstrap secret",
	"picket config diff",
	"picket config history",
	"picket config new",
	"picket config schema",
	"picket config show",
	"picket config validate",
	"picket debug profile",
	"picket doctor",
	"picket events",
	"picket explain",
	"picket fence devices",
	"picket fence history",
	"picket import heartbeat",
	"picket import keepalived",
	"picket import pacemaker",
	"picket metrics",
	"picket postgresql status",
	"picket shadow",
	"picket simulate",
	"picket status",
	"picket support",
	"picket token list",
	"picket version",
	"picket wait group",
	"picket wait healthy",
	"picket wait node",
	"picket wait safe-to-stop",
	"picket web list",
	"picket why",
	"picket witness",
	"picket witness list",
}

// programCommands lists the commands, including their subcommands, that other programs run: the servers, and the
// callbacks of resource agents, whose output and exit codes the caller defines.
var programCommands = []string{"picket daemon", "picket witness serve", "picket drbd", "picket replica"}

// commandGroups lists the commands that only hold subcommands.
var commandGroups = []string{
	"picket postgresql",
	"picket", "picket ca", "picket config", "picket debug", "picket fence", "picket group", "picket import", "picket key", "picket node",
	"picket token", "picket upgrade", "picket wait",
}

// TestEveryCommandIsClassified checks that each command is in exactly one class, and that each changing command
// has --json and a row in the manual's table.
func TestEveryCommandIsClassified(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/exit-codes.md")
	if err != nil {
		t.Fatal(err)
	}
	classified := slices.Concat(changingCommands, readingCommands, programCommands, commandGroups)
	var visit func(*cobra.Command)
	visit = func(c *cobra.Command) {
		path := c.CommandPath()
		if i := slices.Index(classified, path); i < 0 {
			t.Errorf("add %q to changingCommands in changing.go, or to one of the lists in this file", path)
		} else {
			classified = slices.Delete(classified, i, i+1)
		}
		if slices.Contains(changingCommands, path) {
			if c.Flags().Lookup("json") == nil {
				t.Errorf("%s changes something, but has no --json flag", path)
			}
			if name := "`" + strings.TrimPrefix(path, "picket "); !bytes.Contains(manual, []byte(name+"`")) && !bytes.Contains(manual, []byte(name+" --")) {
				t.Errorf("%s is missing from the table in docs/reference/exit-codes.md", path)
			}
		}
		if !slices.Contains(programCommands, path) {
			for _, sub := range c.Commands() {
				visit(sub)
			}
		}
	}
	visit(Commands())
	for _, path := range classified {
		t.Errorf("%s does not exist, or is in two classes", path)
	}
}

// forbiddenInput is a standard input that fails the test if it is read.
type forbiddenInput struct{ t *testing.T }

func (in forbiddenInput) Read([]byte) (int, error) {
	in.t.Error("the command read its standard input")
	return 0, io.EOF
}

// jsonOutcome holds the fields that the JSON output of all changing commands shares.
type jsonOutcome struct {
	Changed *bool
	Error   *control.Error
}

// runWithoutInput runs a command line that must not read stdin.
func runWithoutInput(t *testing.T, terminal bool, args ...string) (exit int, stdout, stderr string) {
	var out, errs bytes.Buffer
	r := newRunner(forbiddenInput{t}, &out, &errs, testHooks())
	r.stdinIsTerminal = func() bool { return terminal }
	return r.run(t.Context(), args), out.String(), errs.String()
}

// runForJSON runs a command line with --json at a terminal, and checks that it prints exactly one object that has
// the field "changed".
func runForJSON(t *testing.T, args ...string) (exit int, o jsonOutcome) {
	t.Helper()
	exit, stdout, stderr := runWithoutInput(t, true, append(args, "--json")...)
	if err := json.Unmarshal([]byte(stdout), &o); err != nil || o.Changed == nil {
		t.Fatalf("picket %q printed %q (%v); stderr: %s", args, stdout, err, stderr)
	}
	return exit, o
}

// TestChangingCommandsPrintJSONOnInvalidUsage checks the JSON output of a command line that cannot even be parsed.
func TestChangingCommandsPrintJSONOnInvalidUsage(t *testing.T) {
	for _, path := range changingCommands {
		exit, o := runForJSON(t, append(strings.Fields(path)[1:], "--no-such-flag")...)
		if exit != control.ExitUsage || *o.Changed || o.Error == nil || o.Error.Class != control.ClassUsage {
			t.Errorf("%s: exit code %d, changed %t, error %+v", path, exit, *o.Changed, o.Error)
		}
	}
}

func TestJSONOutputOfFailures(t *testing.T) {
	_, sock := serveFakeDaemon(t, control.StateOK)
	invalid := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(invalid, []byte("clutser: prod\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args     string
		exit     int
		code, in string
	}{
		{"node standby owner", control.ExitRefused, "REFUSED_OWNED", ""},
		{"node standby lonely", control.ExitUnavailable, "NO_QUORUM", ""},
		{"apply " + invalid, control.ExitUsage, "", "cluster.yaml:1"},
		{"init --name refused", control.ExitRefused, "", ""},
	} {
		exit, o := runForJSON(t, append(strings.Fields(c.args), "--socket", sock)...)
		if exit != c.exit || *o.Changed || o.Error == nil || o.Error.ExitCode() != exit || o.Error.Code != c.code || !strings.Contains(o.Error.Text, c.in) {
			t.Errorf("%s: exit code %d, changed %t, error %+v", c.args, exit, *o.Changed, o.Error)
		}
	}
}

// TestNoPromptInScripts checks that a command which needs an answer fails and names the flag for it, both without a
// terminal and with --json at a terminal.
func TestNoPromptInScripts(t *testing.T) {
	_, sock := serveFakeDaemon(t, control.StateOK)
	for line, flag := range map[string]string{
		"fence confirm node2":                 "--confirm node2",
		"fence confirm node2 --confirm node2": "--reason",
		"fence drill --watchdog node2":        "--confirm node2",
		"fence drill node2":                   "--confirm node2",
		"witness overrule node2":              "--confirm node2",
		"shadow end --remove":                 "--yes",
		"join 192.168.60.11 --name node2":     "--token-file",
	} {
		args := append(strings.Fields(line), "--socket", sock)
		if exit, _, stderr := runWithoutInput(t, false, args...); exit != control.ExitUsage || !strings.Contains(stderr, flag) {
			t.Errorf("%s: exit code %d: %s", line, exit, stderr)
		}
		if exit, o := runForJSON(t, args...); exit != control.ExitUsage || o.Error == nil || !strings.Contains(o.Error.Text, flag) {
			t.Errorf("%s --json: exit code %d: %+v", line, exit, o.Error)
		}
	}
	if exit, _ := runForJSON(t, "join", "192.168.60.11", "--name", "node2", "--token-file", "-"); exit != control.ExitUsage {
		t.Errorf("reading a token from a terminal with --json: exit code %d", exit)
	}
	// These commands ask only a person at a terminal.
	for _, line := range []string{"node fence node2", "node standby node2"} {
		if exit, o := runForJSON(t, append(strings.Fields(line), "--socket", sock)...); exit != 0 {
			t.Errorf("%s --json: exit code %d: %+v", line, exit, o.Error)
		}
	}
}

// TestRepeatedWitnessAdd checks that adding an unused name again is a change, because it replaces the code.
func TestRepeatedWitnessAdd(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		if exit, o := runForJSON(t, "witness", "add", "shop", "--state-dir", dir); exit != 0 || !*o.Changed {
			t.Errorf("exit code %d, changed %t, error %+v", exit, *o.Changed, o.Error)
		}
	}
}
