package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// tokenFlagPattern matches a token on a command line of picket join.
var tokenFlagPattern = regexp.MustCompile(` --token[ =](\S+)`)

// withoutToken makes a command line read its token from stdin, where ps does not show it.
func withoutToken(command string) string {
	return tokenFlagPattern.ReplaceAllString(command, " --token-file -")
}

// optionalJoinFlags matches what a join at a terminal asks for, or finds by itself.
var optionalJoinFlags = regexp.MustCompile(` --(token|name|link) \S+`)

// renderJoinInstructions tells a person how the next node joins: a command that can be pasted, and the token on a line of its
// own. It is for terminals alone, since scripts cut the token out of the command, or run that as it stands.
func renderJoinInstructions(command string) string {
	text := fmt.Sprintf("Run this command on the next node (add --name NAME to use a name other than its host name):\n\n  %s\n",
		sanitize(optionalJoinFlags.ReplaceAllString(command, "")))
	if m := tokenFlagPattern.FindStringSubmatch(command); m != nil {
		text += fmt.Sprintf("\nPaste this token when prompted:\n\n%s\n", sanitize(m[1]))
	}
	return text
}

// readToken takes the token from --token or --token-file, or asks a person for it.
func (r *runner) readToken(token, file string) (string, error) {
	switch {
	case token != "" && file != "":
		return "", control.Usage("--token and --token-file cannot be used together")
	case token != "":
		r.notef("note: other users of this machine can see --token in the output of ps; use --token-file - to read the token from stdin")
		return strings.TrimSpace(token), nil
	case (file == "" || file == "-") && r.stdinIsTerminal():
		return r.promptForToken()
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
	if m := tokenFlagPattern.FindStringSubmatch(token); m != nil { // all that picket init or token create has printed
		return m[1], nil
	}
	return token, nil
}

// promptForToken reads a token that the terminal does not show. Empty lines, as they are pasted with it, are passed over.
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

// disableEcho turns off the echo of a terminal until show is called (termios(3)). term.ReadPassword turns it on again
// only when its read returns, which one that ctrl-C abandons never does.
func disableEcho(fd int) (restore func(), err error) {
	original, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return nil, err
	}
	hidden := *original
	hidden.Lflag &^= unix.ECHO
	return func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, original) }, unix.IoctlSetTermios(fd, unix.TCSETS, &hidden)
}
