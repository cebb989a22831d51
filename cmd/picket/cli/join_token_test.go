package cli

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/integration/terminal"
	"github.com/picket-ha/picket/internal/config"
)

// TestJoinInstructions checks that a terminal shows the join command without the token, and the token once on a
// separate line. The JSON output keeps the token in the command.
func TestJoinInstructions(t *testing.T) {
	_, sock := serveFakeDaemon(t, control.StateOK)
	for args, want := range map[string]string{
		"init --name node1 --link eth0=192.168.60.11": `(?m)^  picket join 192.168.60.11\n\n.*:\n\nT\n\z`,
		"token create":        `^Run this command on the next node.*\n\n  picket join 192.168.60.11\n\n.*:\n\ntok\n$`,
		"token create --json": `"join_command": "picket join 192.168.60.11 --token tok"`,
	} {
		var out bytes.Buffer
		r := newRunner(strings.NewReader(""), &out, io.Discard, testHooks())
		r.stdoutIsTerminal, r.getenv = func() bool { return true }, func(string) string { return "" }
		if code := r.run(t.Context(), strings.Fields("--socket "+sock+" "+args)); code != 0 || !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("%s: exit %d:\n%s", args, code, &out)
		}
	}
}

const joinArgs = "join 10.0.0.1 --name node2 --link eth0=10.0.0.2 "

// tokenRecordingHooks returns hooks whose Join stores the token that it receives in *token.
func tokenRecordingHooks(token *string) Hooks {
	return Hooks{Join: func(_ context.Context, o config.JoinOptions) (config.JoinResult, error) {
		*token = o.Token
		return config.JoinResult{}, nil
	}}
}

// TestTokenFromScripts checks that every way for a script to pass a token yields the same token, and that only
// --token prints the note about ps.
func TestTokenFromScripts(t *testing.T) {
	for _, c := range []struct{ flags, stdin string }{
		{"--token picket1.a.b", ""},
		{"--token-file -", "\ufeff\r\n picket1.a.b \r\n"},
		{"--token-file -", "picket join 10.0.0.1 --token picket1.a.b --name NAME --link eth0=ADDRESS\n"},
	} {
		var token string
		var stderr bytes.Buffer
		code := Run(t.Context(), strings.Fields(joinArgs+c.flags), strings.NewReader(c.stdin), io.Discard, &stderr, tokenRecordingHooks(&token))
		if code != 0 || token != "picket1.a.b" || strings.Contains(stderr.String(), "output of ps") != (c.stdin == "") || strings.Contains(stderr.String(), token) {
			t.Errorf("%q: exit %d, token %q: %s", c, code, token, &stderr)
		}
	}
}

// TestTokenAtTerminal checks that join prompts for the token without echoing it, and restores the echo however
// the prompt ends.
func TestTokenAtTerminal(t *testing.T) {
	for _, c := range []struct {
		flags, typed, token string
		code                int
	}{
		{"", "picket1.a.b\r", "picket1.a.b", 0},
		{"--token-file -", "\n picket1.a.b\n", "picket1.a.b", 0},
		{"", "\x04", "", control.ExitUsage},
		{"", "", "", 128 + int(syscall.SIGINT)},
	} {
		keys, screen := terminal.Open(t)
		echoes := func() bool {
			mode, err := unix.IoctlGetTermios(int(screen.Fd()), unix.TCGETS)
			return err == nil && mode.Lflag&unix.ECHO != 0
		}
		ctx, signal, _ := newInterruptContext(t)
		var token string
		code := make(chan int, 1)
		go func() {
			code <- Run(ctx, strings.Fields(joinArgs+c.flags), screen, io.Discard, screen, tokenRecordingHooks(&token))
		}()
		shown := ""
		readUntil := func(text string) {
			for buf := make([]byte, 256); !strings.Contains(shown, text); {
				n, err := keys.Read(buf)
				if err != nil {
					t.Fatal(err)
				}
				shown += string(buf[:n])
			}
		}
		readUntil("(input is hidden): ")
		if _, err := keys.WriteString(c.typed); err != nil {
			t.Fatal(err)
		}
		if c.typed == "" {
			signal(syscall.SIGINT)
		}
		if got := <-code; got != c.code || token != c.token || !echoes() {
			t.Errorf("%q: exit %d, token %q, echo %t", c.typed, got, token, echoes())
		}
		if _, err := screen.WriteString("the end"); err != nil {
			t.Fatal(err)
		}
		if readUntil("the end"); strings.Contains(shown, "picket1") {
			t.Errorf("the terminal echoed the token: %q", shown)
		}
	}
}
