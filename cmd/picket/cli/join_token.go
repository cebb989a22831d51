package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// tokenFlagPattern matches the --token flag of a "picket join" command line and captures the token.
var tokenFlagPattern = lazyregexp.New(` --token[ =](\S+)`)

// tokenInCommand returns the token in a "picket join" command line, or "".
func tokenInCommand(command string) string {
	if m := tokenFlagPattern.FindStringSubmatch(command); m != nil {
		return m[1]
	}
	return ""
}

// withTokenFromStdin rewrites a command line to read its token from stdin, where ps cannot show it.
func withTokenFromStdin(command string) string {
	return tokenFlagPattern.ReplaceAllString(command, " --token-file -")
}

// optionalJoinFlags matches the flags that "picket join" does not need at a terminal, because it prompts for
// their values or detects them.
var optionalJoinFlags = lazyregexp.New(` --(token|name|link) \S+`)

// renderJoinInstructions explains how to join the next node. It shows a command to paste, and the token on a
// separate line. Use it only for terminals, because scripts extract the token from the original command or run
// that command unchanged.
func renderJoinInstructions(command string) string {
	text := fmt.Sprintf("Run this command on the next node (add --name NAME to use a name other than its host name):\n\n  %s\n",
		display.Printable(optionalJoinFlags.ReplaceAllString(command, "")))
	if token := tokenInCommand(command); token != "" {
		text += fmt.Sprintf("\nPaste this token when prompted:\n\n%s\n", display.Printable(token))
	}
	return text
}

// readToken returns the join token from --token or --token-file, or prompts for it at a terminal.
func (r *runner) readToken(token, file string) (string, error) {
	switch {
	case token != "" && file != "":
		return "", control.Usage("--token and --token-file cannot be used together")
	case token != "":
		r.notef("note: other users of this machine can see --token in the output of ps; use --token-file - to read the token from stdin")
		return strings.TrimSpace(token), nil
	case (file == "" || file == "-") && r.mayPrompt():
		return r.promptForToken()
	case file == "-" && r.stdinIsTerminal():
		return "", control.Usage("%s, so pipe the token to --token-file - or use --token-file FILE", r.whyNoPrompt())
	case file == "":
		return "", control.Usage("a join token is required: run 'picket token create' on a cluster node, and pass the token on stdin with --token-file -")
	}
	b, err := r.readFile(file, 4096)
	if err != nil {
		return "", control.Usage("cannot read the token file: %v", err)
	}
	token = strings.TrimSpace(strings.TrimPrefix(string(b), "\ufeff"))
	if token == "" {
		return "", control.Usage("the token file %s is empty", file)
	}
	// The input may be the entire output of "picket init" or "picket token create".
	return cmp.Or(tokenInCommand(token), token), nil
}

// promptForToken reads a token from the terminal without echoing it. It skips empty lines, which are often
// pasted along with the token.
func (r *runner) promptForToken() (string, error) {
	if f, ok := r.stdin.(*os.File); ok {
		restore, err := disableEcho(int(f.Fd()))
		if err != nil {
			return "", control.Usage("cannot hide the token on this terminal (%v): use --token-file FILE", err)
		}
		defer restore()
	}
	for {
		token, err := r.prompt("Token from picket token create (input is hidden): ")
		fmt.Fprintln(r.stderr)
		switch {
		case errors.Is(err, context.Canceled):
			return "", err
		case err != nil:
			return "", control.Usage("no token was entered: to create one, run 'picket token create' on a cluster node")
		case token != "":
			return token, nil
		}
	}
}

// disableEcho turns off a terminal's echo until restore is called (see termios(3)). term.ReadPassword is
// unsuitable, because it restores the echo only when its read returns, and a read that is abandoned after
// Ctrl-C never returns.
func disableEcho(fd int) (restore func(), err error) {
	original, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return nil, err
	}
	hidden := *original
	hidden.Lflag &^= unix.ECHO
	return func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, original) }, unix.IoctlSetTermios(fd, unix.TCSETS, &hidden)
}
