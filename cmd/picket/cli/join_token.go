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

// tokenFlag matches a token on a command line of picket join.
var tokenFlag = regexp.MustCompile(` --token[ =](\S+)`)

// withoutToken makes a command line read its token from stdin, where ps does not show it.
func withoutToken(command string) string {
	return tokenFlag.ReplaceAllString(command, " --token-file -")
}

// needless matches what a join at a terminal asks for, or finds by itself.
var needless = regexp.MustCompile(` --(token|name|link) \S+`)

// renderInvitation tells a person how the next node joins: a command that can be pasted, and the token on a line of its
// own. It is for terminals alone, since scripts cut the token out of the command, or run that as it stands.
func renderInvitation(command string) string {
	text := fmt.Sprintf("Run this command on the next node (add --name NAME to use a name other than its host name):\n\n  %s\n",
		printable(needless.ReplaceAllString(command, "")))
	if m := tokenFlag.FindStringSubmatch(command); m != nil {
		text += fmt.Sprintf("\nPaste this token when prompted:\n\n%s\n", printable(m[1]))
	}
	return text
}

// readToken takes the token from --token or --token-file, or asks a person for it.
func (r *runner) readToken(token, file string) (string, error) {
	switch {
	case token != "" && file != "":
		return "", control.Usage("--token and --token-file cannot be used together")
	case token != "":
		r.say("note: other users of this machine can see --token in the output of ps; use --token-file - to read the token from stdin")
		return strings.TrimSpace(token), nil
	case (file == "" || file == "-") && r.terminal():
		return r.askToken()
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
	if m := tokenFlag.FindStringSubmatch(token); m != nil { // all that picket init or token create has printed
		return m[1], nil
	}
	return token, nil
}

// askToken reads a token that the terminal does not show. Empty lines, as they are pasted with it, are passed over.
func (r *runner) askToken() (string, error) {
	if f, ok := r.in.(*os.File); ok {
		show, err := hideTyping(int(f.Fd()))
		if err != nil {
			return "", control.Usage("cannot hide the token on this terminal (%v): use --token-file FILE", err)
		}
		defer show()
	}
	for {
		token, err := r.prompt("Token from picket token create (input is hidden): ")
		fmt.Fprintln(r.err)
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

// hideTyping turns off the echo of a terminal until show is called (termios(3)). term.ReadPassword turns it on again
// only when its read returns, which one that ctrl-C abandons never does.
func hideTyping(fd int) (show func(), err error) {
	was, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return nil, err
	}
	hidden := *was
	hidden.Lflag &^= unix.ECHO
	return func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, was) }, unix.IoctlSetTermios(fd, unix.TCSETS, &hidden)
}
