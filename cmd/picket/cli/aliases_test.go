package cli

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

const olderSpellingsPage = "docs/reference/older-spellings.md"

var repository = os.DirFS("../../..")

// readOlderSpellings returns the table in the manual, as a map from the older to the current spelling.
func readOlderSpellings(t *testing.T) map[string]string {
	page, err := fs.ReadFile(repository, olderSpellingsPage)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, m := range regexp.MustCompile("`picket (.*)` \\| `picket (.*)`").FindAllStringSubmatch(string(page), -1) {
		out[m[1]] = m[2]
	}
	want := len(movedCommands) + 1 // The extra row is that of acceptWatchdogInFenceTest.
	for _, names := range aliases {
		want += len(names)
	}
	for _, names := range renamedFlags {
		want += len(names)
	}
	if len(out) != want {
		t.Fatalf("%s has %d rows, but aliases.go has %d spellings", olderSpellingsPage, len(out), want)
	}
	return out
}

// TestOlderSpellingsWork checks that both spellings in each row succeed, with the same output and the same operation.
func TestOlderSpellingsWork(t *testing.T) {
	daemon, sock := serveFakeDaemon(t, control.StateOK)
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(file, []byte("cluster: prod\nnodes: [node1]\ngroups: {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const setup = " --name node2 --link eth0=10.0.0.2"
	values := strings.NewReplacer("apply FILE", "apply --force "+file, "init", "init"+setup, "join ADDRESS", "join 10.0.0.1 --token t"+setup,
		"NODE", "node2", "GROUP", "web", "FILE", file, "TIME", "5m", "REV", "5", "ADDRESS", "10.0.0.2")
	run := func(line string) string {
		var out bytes.Buffer
		r := newRunner(strings.NewReader("node2\n"), &out, &out, testHooks())
		r.stdinIsTerminal, r.now = func() bool { return true }, func() time.Time { return testTime(0) }
		daemon.lastOp.Store(&control.Operation{})
		exit := r.run(t.Context(), append(strings.Fields(values.Replace(line)), "--socket", sock))
		if exit != control.ExitOK {
			t.Errorf("picket %s: exit code %d: %s", line, exit, &out)
		}
		op := *daemon.lastOp.Load()
		op.ID = ""
		return fmt.Sprintf("%s%+v", &out, op)
	}
	spellings := readOlderSpellings(t)
	spellings["fence --confirm NODE NODE --reason hung --json"] = "node fence NODE --confirm NODE --reason hung --json"
	spellings["fence test --watchdog NODE --confirm NODE --json"] = "fence drill --watchdog NODE --confirm NODE --json"
	spellings["switchover GROUP --to NODE --for TIME --force"] = "group move GROUP --to NODE --for TIME --force"
	for older, current := range spellings {
		got, want := run(older), run(current)
		if got != want {
			t.Errorf("picket %s:\n%s\npicket %s:\n%s", older, got, current, want)
		}
	}
}

// spellingPattern matches the uses of an older spelling in prose, in a usage line and in a Go string.
func spellingPattern(older string) (command string, pattern *regexp.Regexp) {
	command = strings.TrimSpace(regexp.MustCompile(`^[a-z ]+`).FindString(older))
	flag := regexp.MustCompile(`--\S+`).FindString(older)
	switch {
	case flag != "":
		return command, regexp.MustCompile(command + `(\s+[^\s;|]*[^\s;,.|]){0,3}\s+\[?` + flag + `\b`)
	case command == "fence":
		return command, regexp.MustCompile(`picket\s+fence\s+(NODE|n(ode)?\d|[{%"]|--(confirm|reason))`)
	}
	return command, regexp.MustCompile(`picket\s+` + command + `\b`)
}

// TestOlderSpellingsAreHidden searches the help, the manual and the source of all messages.
func TestOlderSpellingsAreHidden(t *testing.T) {
	texts := map[string]string{}
	err := fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "out", "bin", "integration"}, name):
			return fs.SkipDir
		case slices.Contains([]string{olderSpellingsPage, "CHANGELOG.md", "cmd/picket/cli/aliases.go"}, name), strings.HasSuffix(name, "_test.go"):
			return nil
		case d.Name() != "help.txt" && !slices.Contains([]string{".go", ".md", ".js", ".8", ".sh", ".yaml"}, path.Ext(name)):
			return nil
		}
		text, err := fs.ReadFile(repository, name)
		texts[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for older, current := range readOlderSpellings(t) {
		command, pattern := spellingPattern(older)
		if !pattern.MatchString("picket "+older) || pattern.MatchString("picket "+current) {
			t.Errorf("%s does not tell %q from %q", pattern, older, current)
		}
		_, help, _ := runWithoutInput(t, false, append(strings.Fields(command), "--help")...)
		_, flag, hasFlag := strings.Cut(older, " --")
		if hasFlag && strings.Contains(help, "--"+strings.Fields(flag)[0]) || pattern.MatchString(help) {
			t.Errorf("the help shows picket %s:\n%s", older, help)
		}
		for name, text := range texts {
			if pattern.MatchString(text) {
				t.Errorf("%s has %q: write picket %s", name, pattern.FindString(text), current)
			}
		}
	}
}
