//go:build integration && slow

package packages

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/terminal"
)

// step is a command from the documentation.
type step struct {
	nodes   []string
	command string
	// the lines below the command: its expected output or, for vi, the file's contents
	body []string
}

var promptLine = regexp.MustCompile(`^(?:    |#   )(all|both|node[1-3])# (.*)$`)

// readSteps returns the commands in a Markdown page or in the comments of an example. It reads only the section
// under heading, or the whole file if heading is empty.
func readSteps(tb testing.TB, file, heading string) []step {
	tb.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		tb.Fatal(err)
	}
	text := string(b)
	if heading != "" {
		_, text, _ = strings.Cut(text, "\n## "+heading)
		text, _, _ = strings.Cut(text, "\n## ")
	}
	var list []step
	open := false
	for line := range strings.SplitSeq(text, "\n") {
		rest, indented := strings.CutPrefix(line, "    ")
		switch m := promptLine.FindStringSubmatch(line); {
		case m != nil && m[1] == "all":
			list, open = append(list, step{nodes: nodeNames, command: m[2]}), true
		case m != nil && m[1] == "both":
			list, open = append(list, step{nodes: nodeNames[:2], command: m[2]}), true
		case m != nil:
			list, open = append(list, step{nodes: m[1:2], command: m[2]}), true
		case open && indented:
			list[len(list)-1].body = append(list[len(list)-1].body, rest)
		case line != "":
			open = false
		}
	}
	if len(list) == 0 {
		tb.Fatalf("%s has no commands below %q", file, heading)
	}
	return list
}

// adminSession tracks what the simulated administrator has typed and seen.
type adminSession struct {
	commands   int // commands on the page
	lines      int // lines typed; a command counts once for each machine
	characters int // characters in commands, files and answers, including Enter but not pasted tokens
	// the latest join token that a command printed
	token      string
	lastOutput string // output of the last command
}

var (
	tokenPattern = regexp.MustCompile(`picket1\.\S+`)
	// polledCommand matches the commands that are repeated until they print what the page shows.
	polledCommand = regexp.MustCompile(`^(picket status|pcs status|curl )`)
	// These patterns match the interactive prompts at the end of a command's output.
	confirmPrompt, passwordPrompt, tokenPrompt = regexp.MustCompile(`\[Y/n\] $`), regexp.MustCompile(`(?i)(password:|BMC of \w+:.*) $`),
		regexp.MustCompile(`\(input is hidden\): $`)
)

// runSteps runs each step at a terminal. The command must succeed and print the lines that the page shows below
// it, and picket apply must not warn.
func (s *lab) runSteps(list ...step) {
	s.tb.Helper()
	for _, st := range list {
		command, shown := st.command, st.body
		s.commands++
		s.lines += len(st.nodes)
		s.characters += len(st.nodes) * (len(command) + 1)
		if file, edits := strings.CutPrefix(command, "vi "); edits {
			text := strings.Join(st.body, "\n") + "\n"
			s.characters += len(st.nodes) * len(text)
			command, shown = fmt.Sprintf("cat >%s <<'EOF'\n%sEOF", file, text), nil
		}
		for _, name := range st.nodes {
			for end := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
				err := s.runAtTerminal(name, command)
				lacks := slices.IndexFunc(shown, func(l string) bool {
					return l != "..." && !strings.Contains(collapseSpaces(s.lastOutput), collapseSpaces(l))
				})
				if err == nil && lacks < 0 {
					break
				}
				if !polledCommand.MatchString(command) || time.Now().After(end) {
					s.tb.Fatalf("%s# %s: %v\n%s\nThe page shows:\n%s", name, command, err, s.lastOutput, strings.Join(shown, "\n"))
				}
			}
			if strings.HasPrefix(command, "picket") {
				s.tb.Logf("%s# %s\n%s", name, command, s.lastOutput)
			}
			if strings.HasPrefix(command, "picket apply") && strings.Contains(s.lastOutput, "warning:") {
				s.tb.Errorf("%s# %s: a configuration from the manual causes a warning", name, command)
			}
		}
	}
}

func collapseSpaces(text string) string { return strings.Join(strings.Fields(text), " ") }

// runAtTerminal runs a command in a pseudo-terminal on the named machine, answers its prompts, and stores its
// output in s.lastOutput.
func (s *lab) runAtTerminal(name, command string) error {
	ctx, cancel := context.WithTimeout(s.tb.Context(), 10*time.Minute)
	defer cancel()
	keys, screen := terminal.Open(s.tb)
	if err := unix.IoctlSetWinsize(int(screen.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 100}); err != nil {
		return err
	}
	cmd := s.nodes[name].command(ctx, "bash", "-c", "cd; "+command)
	cmd.Env = append(cmd.Env, "TERM=dumb")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = screen, screen, screen
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	_ = screen.Close() // Close this copy, so that reading ends when the command closes its own.
	var output []byte
	for buf, answered := make([]byte, 4096), 0; ; {
		n, err := keys.Read(buf)
		if err != nil {
			break
		}
		output = append(output, buf[:n]...)
		answer := ""
		switch fresh := output[max(answered, len(output)-200):]; {
		case confirmPrompt.Match(fresh):
			answer = "\n"
		case passwordPrompt.Match(fresh):
			answer = bmcPassword + "\n"
		case tokenPrompt.Match(fresh):
			answer = s.token + "\n"
			s.characters -= len(s.token)
		default:
			continue
		}
		s.characters, answered = s.characters+len(answer), len(output)
		if _, err := keys.WriteString(answer); err != nil {
			break
		}
	}
	s.lastOutput = strings.ReplaceAll(string(output), "\r", "")
	if t := tokenPattern.FindString(s.lastOutput); t != "" {
		s.token = t
	}
	return cmd.Wait()
}
