package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

const (
	// unknownAction is an action that no script implements. Running it shows whether a script ignores its
	// action.
	unknownAction = "no-such-action"
	// maxTraceSize is the number of bytes that are kept of a script's trace.
	maxTraceSize = 1 << 20
)

// Trace lists the commands that a shell script ran, as reported by set -x. Action names are replaced by
// "ACTION", so that the traces of different actions can be compared.
type Trace []string

// runWithXtrace runs a job. If the program is a shell script, it is run with -x, so that out.Stderr contains
// the trace, and ok is true.
func (sv *Supervisor) runWithXtrace(ctx context.Context, j Job) (out Outcome, ok bool, err error) {
	if j, err = sv.withFileArgs(j); err != nil {
		return out, false, err
	}
	if shell := scriptShell(j.Path); len(shell) > 0 {
		j.Args = slices.Concat(shell[1:], []string{"-x", j.Path}, j.Args)
		j.Path, j.Keep, ok = shell[0], maxTraceSize, true
	}
	out, err = sv.Run(ctx, j)
	return out, ok, err
}

// RunTraced is like Run, but also returns the commands that the script ran. The trace is nil if the program is
// not a shell script.
func (sv *Supervisor) RunTraced(ctx context.Context, j Job) (Outcome, Trace, error) {
	result := sv.runTracedProbe(ctx, j)
	return result.out, result.commands, result.err
}

// probeResult is the result of one traced run of a program.
type probeResult struct {
	out      Outcome
	commands Trace // nil if the program is not a shell script
	trace    string
	err      error
}

// runTracedProbe runs j with tracing and separates the trace from the program's error output.
func (sv *Supervisor) runTracedProbe(ctx context.Context, j Job) probeResult {
	out, ok, err := sv.runWithXtrace(ctx, j)
	result := probeResult{out: out, err: err}
	if ok {
		result.trace = out.Stderr
		result.commands, result.out.Stderr = splitTrace(out.Stderr)
	}
	return result
}

// IgnoresAction reports whether a script gives the same answer for every action, or answers without inspecting
// anything. Its answer then does not reflect the state of its service; for example, many scripts exit with 0 at
// once if their daemon is not installed. The last argument of j must be an action that changes nothing. If the
// evidence is inconclusive, IgnoresAction returns false. If it returns true for a shell script, it also returns
// the trace of j.
func (sv *Supervisor) IgnoresAction(ctx context.Context, j Job) (Trace, bool) {
	if len(j.Args) == 0 || j.Service {
		return nil, false
	}
	return sv.probeIgnoresAction(ctx, j, sv.runTracedProbe(ctx, j))
}

// probeIgnoresAction is IgnoresAction for a job that has already been run.
func (sv *Supervisor) probeIgnoresAction(ctx context.Context, j Job, result probeResult) (Trace, bool) {
	if result.err != nil {
		return nil, false
	}
	if result.commands == nil { // The program is not a shell script, so only its outcomes can be compared.
		if j.Closed {
			return nil, false
		}
		other, err := sv.Run(ctx, j.WithUnknownAction())
		return nil, err == nil && other == result.out
	}
	if scriptHidesTrace(j.Path) {
		return nil, false
	}
	if result.commands.checksNothing() {
		return result.commands, true
	}
	if !result.commands.isComparable(result.out.Code) {
		return nil, false
	}
	if j.Closed {
		return result.commands, false
	}
	other, same, err := sv.RunTraced(ctx, j.WithUnknownAction())
	return result.commands, err == nil && result.out.Code == other.Code && slices.Equal(result.commands, same)
}

// checksOnlyFiles reports whether the shell script at path based its answer on files alone. A file that marks a
// service as running can outlive the service.
func (result probeResult) checksOnlyFiles(path string) bool {
	if result.err != nil || len(result.commands) == 0 || scriptHidesTrace(path) {
		return false
	}
	return !slices.ContainsFunc(result.commands, func(l string) bool {
		c := commandName(l)
		return strings.Contains(l, "/proc/") ||
			!slices.Contains(inertCommands, c) && !slices.Contains(testCommands, c) && !slices.Contains(fileReadCommands, c)
	})
}

// WithUnknownAction returns a copy of j whose last argument is replaced by an action that no script implements.
// j must have at least one argument.
func (j Job) WithUnknownAction() Job {
	j.Args = append(slices.Clone(j.Args[:len(j.Args)-1]), unknownAction)
	return j
}

// splitTrace separates the trace from the other output that a script wrote to standard error.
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

// actionReplacer replaces every action name by "ACTION".
var actionReplacer = strings.NewReplacer(unknownAction, "ACTION", "status", "ACTION", "monitor", "ACTION", "start", "ACTION",
	"stop", "ACTION")

// commandName returns the first word of a traced command without quotes, or "=" for an assignment.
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
	// inertCommands are the commands that inspect nothing. They include "." and "source", because the commands
	// of a sourced file are traced too.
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

// isComparable reports whether t can be compared with the trace of another action. That requires that the
// script does not hide its commands (exec 2>FILE), passes the action to no other program, and, if its exit code
// is 0, exits explicitly.
func (t Trace) isComparable(code int) bool {
	for _, l := range t {
		c := commandName(l)
		if c == "exec" || strings.Contains(l, "ACTION") && !slices.Contains(testCommands, c) && !slices.Contains(inertCommands, c) {
			return false
		}
	}
	return code != 0 || commandName(t[len(t)-1]) == "exit"
}

// checksNothing reports whether the script answered without inspecting anything.
func (t Trace) checksNothing() bool {
	return !slices.ContainsFunc(t, func(l string) bool { return !slices.Contains(inertCommands, commandName(l)) && !isValueComparison(l) })
}

// isValueComparison reports whether a traced command is a test that accesses no file and only compares values
// obtained earlier.
func isValueComparison(traced string) bool {
	words := strings.Fields(strings.ReplaceAll(traced, "'", ""))
	if !slices.Contains(testCommands, words[0]) || len(words) > 1 && words[1] == "-a" { // In bash, a unary -a means -e.
		return false
	}
	return !slices.ContainsFunc(words, func(w string) bool {
		return len(w) == 2 && w[0] == '-' && !slices.Contains([]string{"-n", "-z", "-a", "-o"}, w) || w == "-nt" || w == "-ot"
	})
}

// CauseSuffix explains why the last test in the script failed, for example because a file is not installed. The
// text starts with ": ", so that it can be appended to a message. It is empty if the cause is unclear.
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

var (
	procDirPattern = lazyregexp.New(`/proc/(\d+)`)
	// pidQueryPattern matches traced commands that query a process by its PID.
	pidQueryPattern = lazyregexp.New(`^\++ '?(/\S*/)?(kill|ps) `)
	// pidFileQueryPattern matches traced commands that query a process through a pid file.
	pidFileQueryPattern = lazyregexp.New(`^\++ '?(/\S*/)?(start-stop-daemon|pidofproc|status_of_proc|checkproc|pgrep|status) `)
)

// queriedPIDs returns the processes that the status action queried, directly or through pid files, and all pid
// files that it mentioned.
func (result probeResult) queriedPIDs() (pids map[int]bool, files []string) {
	pids, files, queriedFiles := parseTraceQueries(result.trace)
	for _, f := range queriedFiles {
		pids[readPIDFile(f)] = true
	}
	return pids, files
}

// parseTraceQueries extracts from a shell trace the PIDs that a status action queries, all pid files that it
// mentions, and the pid files through which it queries a process. A file that is only mentioned may belong to a
// dependency of the service.
func parseTraceQueries(trace string) (pids map[int]bool, files, queriedFiles []string) {
	pids = map[int]bool{}
	// Search the whole trace, because long lines arrive in pieces: dash writes 100 bytes at a time.
	for _, m := range procDirPattern.FindAllStringSubmatch(trace, -1) {
		if pid, err := strconv.Atoi(m[1]); err == nil {
			pids[pid] = true
		}
	}
	if len(pids) > maxPIDFiles { // The script scans all processes instead of querying particular ones.
		clear(pids)
	}
	for l := range strings.Lines(trace) {
		if !strings.HasPrefix(l, "+") {
			continue
		}
		for _, w := range strings.FieldsFunc(l, func(r rune) bool { return strings.ContainsRune(" \t\n'\"=;,()", r) }) {
			if pid, err := strconv.Atoi(w); err == nil && pid > 1 && w[0] != '+' && w[0] != '-' && pidQueryPattern.MatchString(l) {
				pids[pid] = true
			}
			if !filepath.IsAbs(w) || !strings.Contains(strings.ToLower(w), "pid") {
				continue
			}
			if !slices.Contains(files, w) {
				files = append(files, w)
			}
			if pidFileQueryPattern.MatchString(l) {
				queriedFiles = append(queriedFiles, w)
			}
		}
	}
	return pids, files[:min(len(files), maxPIDFiles)], queriedFiles
}

// ErrMissing means that a program is not installed.
var ErrMissing = errors.New("the program is not installed on this node")

// CheckPath returns an error unless path is an acceptable name for a program directly in one of dirs. It does
// not access the file system.
func CheckPath(path string, dirs []string) error {
	name := filepath.Base(path)
	switch {
	case !filepath.IsAbs(path) || filepath.Clean(path) != path:
		return fmt.Errorf("'%s' is not a clean absolute path", SanitizeLine(path))
	case len(path) > 200:
		return fmt.Errorf("the path is too long (%d bytes): use at most 200 bytes", len(path))
	case !slices.Contains(dirs, filepath.Dir(path)):
		return fmt.Errorf("%s is not directly in %s: picket runs programs as root only from those directories",
			SanitizeLine(path), strings.Join(dirs, ", "))
	case name[0] == '.' || name[0] == '-' || strings.IndexFunc(name, func(r rune) bool { return !isSafeNameRune(r) }) >= 0:
		return fmt.Errorf("'%s' contains characters other than a-z, A-Z, 0-9, '.', '_', '+', '@' and '-'", SanitizeLine(name))
	}
	return nil
}

func isSafeNameRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-+@", r)
}

// CheckProgram returns an error if the file at path is not safe to run as root. After symbolic links are
// resolved, it must be an executable regular file in one of dirs. The file and its directory must be owned by
// root or the current user and must not be writable by anyone else. If the file does not exist, the error wraps
// ErrMissing.
func CheckProgram(path string, dirs []string) error {
	if err := CheckPath(path, dirs); err != nil {
		return err
	}
	real, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", path, ErrMissing)
	}
	if err != nil {
		return fmt.Errorf("cannot access %s: %w", path, err)
	}
	var within bool
	for _, d := range dirs {
		if rd, err := filepath.EvalSymlinks(d); err == nil && filepath.Dir(real) == rd {
			within = true
		}
	}
	if !within {
		return fmt.Errorf("%s resolves to %s, which is outside %s: picket runs programs only from those directories",
			path, real, strings.Join(dirs, ", "))
	}
	for _, p := range []string{filepath.Dir(real), real} {
		var st unix.Stat_t
		if err := unix.Stat(p, &st); err != nil {
			return fmt.Errorf("cannot access %s: %w", p, err)
		}
		switch {
		case st.Uid != 0 && st.Uid != uint32(os.Geteuid()):
			return fmt.Errorf("%s is owned by user %d, who could make picket run anything as root: run 'chown root %s'", p, st.Uid, p)
		case st.Mode&0o022 != 0:
			return fmt.Errorf("%s is writable by users other than its owner: run 'chmod go-w %s'", p, p)
		case p == real && st.Mode&unix.S_IFMT != unix.S_IFREG:
			return fmt.Errorf("%s is not a regular file", p)
		case p == real && st.Mode&0o111 == 0:
			return fmt.Errorf("%s is not executable: run 'chmod +x %s'", p, p)
		}
	}
	return nil
}
