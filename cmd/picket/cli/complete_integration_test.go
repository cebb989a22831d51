//go:build integration

package cli

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/terminal"
	"github.com/picket-ha/picket/integration/wait"
)

// TestCompletionInShells types commands into real shells, pressing Tab in place of names, and checks which
// operations reach the daemon.
func TestCompletionInShells(t *testing.T) {
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	const bashCompletion = "/usr/share/bash-completion/bash_completion"
	for shell, c := range map[string]struct {
		args  []string
		setup string
	}{
		"bash": {[]string{"--norc", "--noprofile", "-i"}, "source " + bashCompletion + "; source <(picket completion bash)"},
		"zsh":  {[]string{"-f", "-i"}, "autoload -U compinit; compinit -u -D; source <(picket completion zsh)"},
		"fish": {[]string{"--no-config", "-i"}, "picket completion fish | source"},
	} {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(shell); err != nil {
				t.Skipf("needs %s: apt-get install %s", shell, shell)
			}
			if _, err := os.Stat(bashCompletion); shell == "bash" && err != nil {
				t.Skip("needs bash-completion: apt-get install bash-completion")
			}
			dir := t.TempDir()
			// TestMain runs the picket command when it is invoked under this name.
			if err := os.Symlink(exe, filepath.Join(dir, "picket")); err != nil {
				t.Fatal(err)
			}
			b, stop, err := startFakeDaemon(filepath.Join(dir, "s"), "odd names")
			if err != nil {
				t.Fatal(err)
			}
			defer stop()
			output := runInteractiveShell(t, dir, shell, c.args,
				c.setup+"\n",
				"picket --socket s group move w\t --to node3\t\n",
				"picket --socket s group restart web --resource ip\t\n",
				"picket --socket s group restart web --resource scr\t\n",
				"exit\n")
			want := []string{
				"group-move web  node3",
				"group-restart web ip:192.168.60.200 ",
				"group-restart web " + shellUnsafeName + " ",
			}
			b.mu.Lock()
			defer b.mu.Unlock()
			if !slices.Equal(b.ops, want) {
				t.Errorf("completion resulted in operations %q, want %q:\n%s", b.ops, want, output)
			}
			if _, err := os.Stat(filepath.Join(dir, "obeyed")); err == nil {
				t.Error("the shell executed a command embedded in a completed name")
			}
		})
	}
}

// runInteractiveShell types lines into a shell on a new pseudo-terminal, and returns everything that the
// terminal displayed.
func runInteractiveShell(t *testing.T, dir, shell string, args []string, lines ...string) string {
	t.Helper()
	ptm, pts := terminal.Open(t)
	cmd := exec.CommandContext(wait.Context(t, 5*time.Minute), shell, args...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=" + dir, "TERM=xterm", "LC_ALL=C.UTF-8"}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = pts, pts, pts
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true, Setctty: true}
	err := cmd.Start()
	pts.Close()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range lines {
		io.WriteString(ptm, l)
	}
	output, _ := io.ReadAll(ptm) // The read ends with EIO when the shell exits.
	_ = cmd.Wait()
	return string(output)
}
