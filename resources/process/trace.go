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
	// unknownAction is an action that no script knows. It shows whether a script pays attention to what it is asked.
	unknownAction = "no-such-action"
	// maxTraceSize is how much of a script's trace is read, in bytes.
	maxTraceSize = 1 << 20
)

// Trace is what a shell script did, by the trace of its shell (set -x): one command a line, with one word for all
// actions.
type Trace []string

// maxScriptSize is how much of a script is read, in bytes.
const maxScriptSize = 1 << 20

// ReadScript reads a script to see what it does. A file that is longer than any script is an error and is not read: it
// may be a program with its data behind it, larger than the memory.
func ReadScript(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxScriptSize+1))
	if err == nil && len(b) > maxScriptSize {
		err = fmt.Errorf("%s is longer than %d bytes", path, maxScriptSize)
	}
	return b, err
}

// hidesTrace reports whether a shell script does something that its trace does not show: { ...; } 2>/dev/null drops the
// trace with the errors. In doubt it is true.
func hidesTrace(path string) bool {
	b, err := ReadScript(path)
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

// runWithXtrace runs a job. If it is a shell's script, its stderr has the trace of its shell; ok is false for any other
// program.
func (sv *Supervisor) runWithXtrace(ctx context.Context, j Job) (out Outcome, ok bool, err error) {
	if shell := scriptShell(j.Path); len(shell) > 0 {
		j.Args = slices.Concat(shell[1:], []string{"-x", j.Path}, j.Args)
		j.Path, j.Keep, ok = shell[0], maxTraceSize, true
	}
	out, err = sv.Run(ctx, j)
	return out, ok, err
}

// RunTraced runs a job as Run does, and returns what its script did; nil if it is no shell's.
func (sv *Supervisor) RunTraced(ctx context.Context, j Job) (Outcome, Trace, error) {
	result := sv.runProbe(ctx, j)
	return result.out, result.commands, result.err
}

// probeResult is what one run of a program that looks at a service has shown.
type probeResult struct {
	out      Outcome
	commands Trace // nil if it is no shell's script
	trace    string
	err      error
}

func (sv *Supervisor) runProbe(ctx context.Context, j Job) probeResult {
	out, ok, err := sv.runWithXtrace(ctx, j)
	result := probeResult{out: out, err: err}
	if ok {
		result.trace = out.Stderr
		result.commands, result.out.Stderr = splitTrace(out.Stderr)
	}
	return result
}

// IgnoresAction reports whether a script answers the same whatever it is asked, or without a look at anything. Its
// answer then says nothing of its service: many scripts end with 0 at once if their program is not installed. The job's
// last argument is an action that changes nothing. In doubt it is false.
func (sv *Supervisor) IgnoresAction(ctx context.Context, j Job) (Trace, bool) {
	if len(j.Args) == 0 || j.Service {
		return nil, false
	}
	return sv.probeIgnoresAction(ctx, j, sv.runProbe(ctx, j))
}

func (sv *Supervisor) probeIgnoresAction(ctx context.Context, j Job, result probeResult) (Trace, bool) {
	if result.err != nil {
		return nil, false
	}
	if result.commands == nil { // of another language: by what it says alone
		if j.Closed {
			return nil, false
		}
		other, err := sv.Run(ctx, j.WithUnknownAction())
		return nil, err == nil && other == result.out
	}
	if hidesTrace(j.Path) {
		return nil, false
	}
	if result.commands.checksNothing() {
		return result.commands, true
	}
	if !result.commands.isConclusive(result.out.Code) {
		return nil, false
	}
	if j.Closed {
		return result.commands, false
	}
	other, same, err := sv.RunTraced(ctx, j.WithUnknownAction())
	return result.commands, err == nil && result.out.Code == other.Code && slices.Equal(result.commands, same)
}

// checksOnlyFiles reports whether a shell script has looked at files alone for its answer: a file that says that a
// service runs outlives the service.
func (result probeResult) checksOnlyFiles(path string) bool {
	if result.err != nil || len(result.commands) == 0 || hidesTrace(path) {
		return false
	}
	return !slices.ContainsFunc(result.commands, func(l string) bool {
		c := commandName(l)
		return strings.Contains(l, "/proc/") ||
			!slices.Contains(inertCommands, c) && !slices.Contains(testCommands, c) && !slices.Contains(fileReadCommands, c)
	})
}

// WithUnknownAction is a job that asks a script for something that no script knows.
func (j Job) WithUnknownAction() Job {
	j.Args = append(slices.Clone(j.Args[:len(j.Args)-1]), unknownAction)
	return j
}

// IsShellScript reports whether a script is a shell's.
func IsShellScript(path string) bool { return len(scriptShell(path)) > 0 }

// scriptShell is the shell that a script names in its first line, with its options; empty if it is no shell. A text that
// names no interpreter is run by the shell that was to execute it.
func scriptShell(path string) []string {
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
		return []string{defaultShell}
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

// splitTrace separates the trace from the rest of what a script has written to stderr.
func splitTrace(stderr string) (t Trace, message string) {
	t = Trace{}
	var rest strings.Builder
	for l := range strings.Lines(stderr) {
		cmd := strings.TrimLeft(l, "+")
		if len(cmd) == len(l) || cmd == "" || cmd[0] != ' ' {
			rest.WriteString(l)
			continue
		}
		t = append(t, actionReplacer.Replace(strings.TrimSpace(cmd)))
	}
	return t, rest.String()
}

// actionReplacer replaces the names of all actions by one word.
var actionReplacer = strings.NewReplacer(unknownAction, "ACTION", "status", "ACTION", "monitor", "ACTION", "start", "ACTION",
	"stop", "ACTION")

// commandName is the first word of a traced command, without quotes; "=" for an assignment.
func commandName(traced string) string {
	word, _, _ := strings.Cut(traced, " ")
	word = strings.Trim(word, "'")
	if name, _, ok := strings.Cut(word, "="); ok && name != "" &&
		strings.IndexFunc(name, func(r rune) bool { return !isSafeNameRune(r) }) < 0 {
		return "="
	}
	return word
}

var (
	testCommands     = []string{"[", "[[", "test"}
	fileReadCommands = []string{"cat", "ls", "head", "read"}
	// inertCommands look at nothing. The commands of a file that is read in are traced, too.
	inertCommands = []string{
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

// isConclusive reports whether anything can be concluded from a trace: what the script does is not hidden (exec 2>FILE),
// nothing that it runs is told the action, and it meant to end well.
func (t Trace) isConclusive(code int) bool {
	for _, l := range t {
		c := commandName(l)
		if c == "exec" || strings.Contains(l, "ACTION") && !slices.Contains(testCommands, c) && !slices.Contains(inertCommands, c) {
			return false
		}
	}
	return code != 0 || commandName(t[len(t)-1]) == "exit"
}

// checksNothing reports whether a script looked at nothing before it answered.
func (t Trace) checksNothing() bool {
	return !slices.ContainsFunc(t, func(l string) bool { return !slices.Contains(inertCommands, commandName(l)) && !isValueComparison(l) })
}

// isValueComparison reports whether a traced command is a test that looks at no file: it compares what was learned before.
func isValueComparison(traced string) bool {
	words := strings.Fields(strings.ReplaceAll(traced, "'", ""))
	if !slices.Contains(testCommands, words[0]) || len(words) > 1 && words[1] == "-a" { // bash's name for -e
		return false
	}
	return !slices.ContainsFunc(words, func(w string) bool {
		return len(w) == 2 && w[0] == '-' && !slices.Contains([]string{"-n", "-z", "-a", "-o"}, w) || w == "-nt" || w == "-ot"
	})
}

// CauseSuffix says what the last test of a script has missed, for the end of a sentence; empty if that is not clear.
func (t Trace) CauseSuffix() string {
	i := len(t) - 1
	for i >= 0 && !slices.Contains(testCommands, commandName(t[i])) {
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
			return ": " + SanitizeLine(w[i+1]) + " is not installed on this node"
		}
	}
	return ""
}
