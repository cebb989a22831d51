package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestSuggestions checks that every guess fails and is answered with its advice, and that the advice names real commands.
func TestSuggestions(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "none.sock")
	for _, s := range suggestions {
		for guess := range strings.SplitSeq(s.guesses, ", ") {
			var stdout, stderr bytes.Buffer
			args := append([]string{"--socket", socket}, strings.Fields(guess)...)
			code := Run(t.Context(), args, strings.NewReader(""), &stdout, &stderr, testHooks())
			if want := control.ExitUsage; code != want || stdout.Len() > 0 || !strings.Contains(stderr.String(), s.advice) {
				t.Errorf("picket %s: exit code %d, want %d and the advice\n%s%s", guess, code, want, &stdout, &stderr)
			}
		}
		for line := range strings.SplitSeq(s.advice, "\n") {
			usage, ok := strings.CutPrefix(line, "  picket ")
			if !ok || strings.HasPrefix(usage, "-") {
				continue
			}
			words := strings.Fields(strings.Split(usage, "|")[0])
			c, rest, err := Commands().Find(words)
			if err != nil || !c.HasParent() || c.HasSubCommands() && len(rest) > 0 && rest[0] != "NODE" && rest[0] != "--help" {
				t.Errorf("%q is not a command", line)
			}
		}
	}
}

// TestRemovedSpellings checks that each command line in the changelog's table of replacements is refused, and that the
// message has the word that replaces it.
func TestRemovedSpellings(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `picket (.*)` \\| `picket (.*)` \\|$").FindAllStringSubmatch(string(changelog), -1)
	if len(rows) == 0 {
		t.Fatal("the changelog has no table of replacements")
	}
	for _, row := range rows {
		removed := strings.Fields(strings.ReplaceAll(row[1], "NODE", "node2"))
		exit, _, stderr := runWithoutInput(t, false, removed...)
		if exit != control.ExitUsage {
			t.Errorf("picket %s: exit code %d, want %d", row[1], exit, control.ExitUsage)
		}
		for word := range strings.FieldsSeq(row[2]) {
			if !strings.Contains(row[1], word) && !strings.Contains(stderr, word) {
				t.Errorf("picket %s: the message lacks %q:\n%s", row[1], word, stderr)
			}
		}
	}
}
