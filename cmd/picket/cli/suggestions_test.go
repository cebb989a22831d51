package cli

import (
	"bytes"
	"path/filepath"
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
			want := control.ExitUsage
			if args[2] == "fence" {
				want = control.ExitUnavailable // The word is a node name, so the command needs the daemon.
			}
			if code != want || stdout.Len() > 0 || !strings.Contains(stderr.String(), s.advice) {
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

// TestAliases checks that every alias resolves to its command and cannot be mistaken for an argument of the parent.
func TestAliases(t *testing.T) {
	root := Commands()
	for path, names := range aliases {
		words := strings.Fields(path)[1:]
		for _, name := range names {
			words[len(words)-1] = name
			c, _, err := root.Find(words)
			if err != nil || c.CommandPath() != path {
				t.Errorf("%v resolves to %s (%v), want %s", words, c.CommandPath(), err, path)
			} else if c.Parent().ValidateArgs([]string{name}) == nil {
				t.Errorf("the alias %s hides an argument of %s", name, c.Parent().CommandPath())
			}
		}
	}
}
