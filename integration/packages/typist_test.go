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

// step is a command of a page, and the lines below it: what it prints, or after vi the file.
type step struct {
	on      []string
	command string
	below   []string
}

var prompt = regexp.MustCompile(`^(?:    |#   )(all|both|node[1-3])# (.*)$`)

// steps reads the commands of a page, or of the comments of an example. heading picks one chapter, "" all.
func steps(tb testing.TB, file, heading string) []step {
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
		switch m := prompt.FindStringSubmatch(line); {
		case m != nil && m[1] == "all":
			list, open = append(list, step{on: nodeNames, command: m[2]}), true
		case m != nil && m[1] == "both":
			list, open = append(list, step{on: nodeNames[:2], command: m[2]}), true
		case m != nil:
			list, open = append(list, step{on: m[1:2], command: m[2]}), true
		case open && indented:
			list[len(list)-1].below = append(list[len(list)-1].below, rest)
		case line != "":
			open = false
		}
	}
	if len(list) == 0 {
		tb.Fatalf("%s has no commands below %q", file, heading)
	}
	return list
}

// typist is what the administrator of a site has done so far.
type typist struct {
	commands   int // on the page
	lines      int // typed: a command for all machines counts three times
	characters int // of those, of files and of answers, with each Enter; a token is pasted
	token      string
	last       string // what the last command printed
}

var (
	token = regexp.MustCompile(`picket1\.\S+`)
	// looks are commands that are repeated until they print what the page shows.
	looks = regexp.MustCompile(`^(picket status|pcs status|curl )`)
	// questions are those that commands ask, at the end of what they have printed.
	goOn, asksPassword, asksToken = regexp.MustCompile(`\[Y/n\] $`), regexp.MustCompile(`(?i)(password:|BMC of \w+:.*) $`),
		regexp.MustCompile(`\(input is hidden\): $`)
)

// follow types steps. Each must succeed, and print what the page shows below it.
func (s *site) follow(list ...step) {
	s.tb.Helper()
	for _, st := range list {
		command, shown := st.command, st.below
		s.commands++
		s.lines += len(st.on)
		s.characters += len(st.on) * (len(command) + 1)
		if file, edits := strings.CutPrefix(command, "vi "); edits {
			text := strings.Join(st.below, "\n") + "\n"
			s.characters += len(st.on) * len(text)
			command, shown = fmt.Sprintf("cat >%s <<'EOF'\n%sEOF", file, text), nil
		}
		for _, name := range st.on {
			for end := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
				err := s.atTerminal(name, command)
				lacks := slices.IndexFunc(shown, func(l string) bool { return l != "..." && !strings.Contains(words(s.last), words(l)) })
				if err == nil && lacks < 0 {
					break
				}
				if !looks.MatchString(command) || time.Now().After(end) {
					s.tb.Fatalf("%s# %s: %v\n%s\nThe page shows:\n%s", name, command, err, s.last, strings.Join(shown, "\n"))
				}
			}
			if strings.HasPrefix(command, "picket") {
				s.tb.Logf("%s# %s\n%s", name, command, s.last)
			}
		}
	}
}

func words(text string) string { return strings.Join(strings.Fields(text), " ") }

// atTerminal runs a command at a terminal of a machine, and answers its questions.
func (s *site) atTerminal(name, command string) error {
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
	_ = screen.Close() // reading ends when the command has closed it, too
	var said []byte
	for buf, answered := make([]byte, 4096), 0; ; {
		n, err := keys.Read(buf)
		if err != nil {
			break
		}
		said = append(said, buf[:n]...)
		answer := ""
		switch fresh := said[max(answered, len(said)-200):]; {
		case goOn.Match(fresh):
			answer = "\n"
		case asksPassword.Match(fresh):
			answer = password + "\n"
		case asksToken.Match(fresh):
			answer = s.token + "\n"
			s.characters -= len(s.token)
		default:
			continue
		}
		s.characters, answered = s.characters+len(answer), len(said)
		if _, err := keys.WriteString(answer); err != nil {
			break
		}
	}
	s.last = strings.ReplaceAll(string(said), "\r", "")
	if t := token.FindString(s.last); t != "" {
		s.token = t
	}
	return cmd.Wait()
}
