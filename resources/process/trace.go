package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

const (
	// noAction is an action that no script knows. It shows whether a script pays attention to what it is asked.
	noAction = "no-such-action"
	// maxTrace is how much of a script's trace is read, in bytes.
	maxTrace = 1 << 20
)

// Trace is what a shell script did, by the trace of its shell (set -x): one command a line, with one word for all
// actions.
type Trace []string

// maxText is how much of a script is read, in bytes.
const maxText = 1 << 20

// ReadText reads a script to see what it does. A file that is longer than any script is an error and is not read: it
// may be a program with its data behind it, larger than the memory.
func ReadText(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxText+1))
	if err == nil && len(b) > maxText {
		err = fmt.Errorf("%s is longer than %d bytes", path, maxText)
	}
	return b, err
}

// hidesTrace reports whether a shell script does something that its trace does not show: { ...; } 2>/dev/null drops the
// trace with the errors. In doubt it is true.
func hidesTrace(path string) bool {
	b, err := ReadText(path)
	if err != nil {
		return true
	}
	f, err := syntax.NewParser(syntax.Variant(syntax.LangBash)).Parse(bytes.NewReader(b), "")
	if err != nil {
		return false // the shell ends there, too
	}
	found := false
	syntax.Walk(f, func(n syntax.Node) bool {
		s, ok := n.(*syntax.Stmt)
		if !ok {
			return true
		}
		found = found || s.Cmd == nil && len(s.Redirs) > 0 // $(<FILE)
		if _, simple := s.Cmd.(*syntax.CallExpr); !simple {
			for _, r := range s.Redirs {
				found = found || r.N != nil && r.N.Value == "2" || r.Op == syntax.RdrAll || r.Op == syntax.AppAll
			}
		}
		return !found
	})
	return found
}

// trace runs a job. If it is a shell's script, its stderr has the trace of its shell; ok is false for any other
// program.
func (h *Supervisor) trace(ctx context.Context, j Job) (out Outcome, ok bool, err error) {
	if shell := shellOf(j.Path); len(shell) > 0 {
		j.Args = slices.Concat(shell[1:], []string{"-x", j.Path}, j.Args)
		j.Path, j.Keep, ok = shell[0], maxTrace, true
	}
	out, err = h.Run(ctx, j)
	return out, ok, err
}

// Traced runs a job as Run does, and returns what its script did; nil if it is no shell's.
func (h *Supervisor) Traced(ctx context.Context, j Job) (Outcome, Trace, error) {
	g := h.probe(ctx, j)
	return g.out, g.commands, g.err
}

// probeResult is what one run of a program that looks at a service has shown.
type probeResult struct {
	out      Outcome
	commands Trace // nil if it is no shell's script
	trace    string
	err      error
}

func (h *Supervisor) probe(ctx context.Context, j Job) probeResult {
	out, ok, err := h.trace(ctx, j)
	g := probeResult{out: out, err: err}
	if ok {
		g.trace = out.Stderr
		g.commands, g.out.Stderr = follow(out.Stderr)
	}
	return g
}

// IgnoresAction reports whether a script answers the same whatever it is asked, or without a look at anything. Its
// answer then says nothing of its service: many scripts end with 0 at once if their program is not installed. The job's
// last argument is an action that changes nothing. In doubt it is false.
func (h *Supervisor) IgnoresAction(ctx context.Context, j Job) (Trace, bool) {
	if len(j.Args) == 0 || j.Service {
		return nil, false
	}
	return h.ignoresAction(ctx, j, h.probe(ctx, j))
}

func (h *Supervisor) ignoresAction(ctx context.Context, j Job, g probeResult) (Trace, bool) {
	if g.err != nil {
		return nil, false
	}
	if g.commands == nil { // of another language: by what it says alone
		if j.Closed {
			return nil, false
		}
		other, err := h.Run(ctx, j.NoAction())
		return nil, err == nil && other == g.out
	}
	if hidesTrace(j.Path) {
		return nil, false
	}
	if g.commands.looksAtNothing() {
		return g.commands, true
	}
	if !g.commands.conclusive(g.out.Code) {
		return nil, false
	}
	if j.Closed {
		return g.commands, false
	}
	other, same, err := h.Traced(ctx, j.NoAction())
	return g.commands, err == nil && g.out.Code == other.Code && slices.Equal(g.commands, same)
}

// looksAtFilesOnly reports whether a shell script has looked at files alone for its answer: a file that says that a
// service runs outlives the service.
func (g probeResult) looksAtFilesOnly(path string) bool {
	if g.err != nil || len(g.commands) == 0 || hidesTrace(path) {
		return false
	}
	return !slices.ContainsFunc(g.commands, func(l string) bool {
		c := command(l)
		return strings.Contains(l, "/proc/") ||
			!slices.Contains(idleCommands, c) && !slices.Contains(tests, c) && !slices.Contains(readers, c)
	})
}

// NoAction is a job that asks a script for something that no script knows.
func (j Job) NoAction() Job {
	j.Args = append(slices.Clone(j.Args[:len(j.Args)-1]), noAction)
	return j
}

// IsShell reports whether a script is a shell's.
func IsShell(path string) bool { return len(shellOf(path)) > 0 }

// shellOf is the shell that a script names in its first line, with its options; empty if it is no shell. A text that
// names no interpreter is run by the shell that was to execute it.
func shellOf(path string) []string {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	head := make([]byte, 256)
	n, _ := f.Read(head)
	line, _, _ := strings.Cut(string(head[:n]), "\n")
	rest, ok := strings.CutPrefix(line, "#!")
	if !ok && n > 0 && !strings.Contains(string(head[:n]), "\x00") {
		return []string{shell}
	}
	words := strings.Fields(rest)
	if !ok || len(words) == 0 || !filepath.IsAbs(words[0]) {
		return nil
	}
	name := words[0]
	if filepath.Base(name) == "env" && len(words) > 1 {
		name = words[1]
	}
	if !slices.Contains([]string{"sh", "dash", "bash", "ash", "ksh", "mksh"}, filepath.Base(name)) {
		return nil
	}
	return words
}

// follow separates the trace from the rest of what a script has written to stderr.
func follow(stderr string) (t Trace, said string) {
	t = Trace{}
	var rest strings.Builder
	for l := range strings.Lines(stderr) {
		cmd := strings.TrimLeft(l, "+")
		if len(cmd) == len(l) || cmd == "" || cmd[0] != ' ' {
			rest.WriteString(l)
			continue
		}
		t = append(t, actions.Replace(strings.TrimSpace(cmd)))
	}
	return t, rest.String()
}

// actions replaces the names of all actions by one word.
var actions = strings.NewReplacer(noAction, "ACTION", "status", "ACTION", "monitor", "ACTION", "start", "ACTION",
	"stop", "ACTION")

// command is the first word of a traced command, without quotes; "=" for an assignment.
func command(traced string) string {
	word, _, _ := strings.Cut(traced, " ")
	word = strings.Trim(word, "'")
	if name, _, ok := strings.Cut(word, "="); ok && name != "" &&
		strings.IndexFunc(name, func(r rune) bool { return !plain(r) }) < 0 {
		return "="
	}
	return word
}

var (
	tests   = []string{"[", "[[", "test"}
	readers = []string{"cat", "ls", "head", "read"}
	// idleCommands look at nothing. The commands of a file that is read in are traced, too.
	idleCommands = []string{
		"=",
		"exit",
		"return",
		"echo",
		"printf",
		"true",
		":",
		"case",
		"shift",
		"set",
		"unset",
		"export",
		"readonly",
		"local",
		"umask",
		".",
		"source",
	}
)

// conclusive reports whether anything can be concluded from a trace: what the script does is not hidden (exec 2>FILE),
// nothing that it runs is told the action, and it meant to end well.
func (t Trace) conclusive(code int) bool {
	for _, l := range t {
		c := command(l)
		if c == "exec" || strings.Contains(l, "ACTION") && !slices.Contains(tests, c) && !slices.Contains(idleCommands, c) {
			return false
		}
	}
	return code != 0 || command(t[len(t)-1]) == "exit"
}

// looksAtNothing reports whether a script looked at nothing before it answered.
func (t Trace) looksAtNothing() bool {
	return !slices.ContainsFunc(t, func(l string) bool { return !slices.Contains(idleCommands, command(l)) && !compares(l) })
}

// compares reports whether a traced command is a test that looks at no file: it compares what was learned before.
func compares(traced string) bool {
	words := strings.Fields(strings.ReplaceAll(traced, "'", ""))
	if !slices.Contains(tests, words[0]) || len(words) > 1 && words[1] == "-a" { // bash's name for -e
		return false
	}
	return !slices.ContainsFunc(words, func(w string) bool {
		return len(w) == 2 && w[0] == '-' && !slices.Contains([]string{"-n", "-z", "-a", "-o"}, w) || w == "-nt" || w == "-ot"
	})
}

// Lacks says what the last test of a script has missed, for the end of a sentence; empty if that is not clear.
func (t Trace) Lacks() string {
	i := len(t) - 1
	for i >= 0 && !slices.Contains(tests, command(t[i])) {
		i--
	}
	if i < 0 {
		return ""
	}
	w := strings.Fields(strings.ReplaceAll(t[i], "'", ""))
	if slices.Contains(w, "masked") {
		return ": the systemd unit of the same name is masked (see systemctl unmask)"
	}
	for i := range len(w) - 1 {
		if !slices.Contains([]string{"-x", "-f", "-e", "-r", "-s"}, w[i]) || !filepath.IsAbs(w[i+1]) {
			continue
		}
		st, err := os.Stat(w[i+1])
		if errors.Is(err, os.ErrNotExist) || err == nil && w[i] == "-x" && st.Mode()&0o111 == 0 {
			return ": " + Clean(w[i+1]) + " is not installed on this node"
		}
	}
	return ""
}
