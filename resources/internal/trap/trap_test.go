//go:build integration

package trap

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
)

// bashCall is what bash does for a "return" outside a function.
var bashCall = Call{Function: "builtin_error", Argument: "can only `return' from a function or sourced script"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell is a private copy of bash that reads commands.
type shell struct {
	*testing.T
	pid int
	in  io.Writer
	out *bufio.Reader
}

func startShell(t *testing.T, path string) shell {
	cmd := exec.Command(path)
	cmd.Env = []string{"LC_ALL=C"}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	must(t, errors.Join(inErr, outErr, cmd.Start()))
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	s := shell{t, cmd.Process.Pid, in, bufio.NewReader(out)}
	s.run("true")
	return s
}

func (s shell) send(command string) {
	_, err := io.WriteString(s.in, command+"; echo\n")
	must(s.T, err)
}

func (s shell) awaitEnd() {
	_, err := s.out.ReadString('\n')
	must(s.T, err)
}

// run returns only if the command is not trapped.
func (s shell) run(command string) { s.send(command); s.awaitEnd() }

func (s shell) awaitSuspension() {
	wait.Until(s, time.Minute, "the shell is suspended", func() bool {
		var info unix.Siginfo
		return unix.Waitid(unix.P_PID, s.pid, &info, unix.WSTOPPED|unix.WNOHANG, nil) == nil && info.Signo != 0
	})
	must(s.T, unix.Kill(s.pid, unix.SIGCONT))
	s.awaitEnd()
}

// TestTrap checks, for each of the kernel's interfaces, what a trap catches and how long it lasts.
func TestTrap(t *testing.T) {
	bash, err := os.ReadFile("/bin/bash")
	if err != nil || os.Getuid() != 0 {
		t.Skip("needs root and bash")
	}
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	path := filepath.Join(t.TempDir(), "bash")
	must(t, os.WriteFile(path, bash, 0o700))
	must(t, unix.Mount("bpf", filepath.Dir(pinDir), "bpf", 0, ""))
	for ; len(attachMethods) > 0; attachMethods = attachMethods[1:] {
		own, other := startShell(t, path), startShell(t, path)
		server, err := FindServer(own.pid)
		must(t, err)
		caught := make(chan int, 8)
		trap, err := Set("test", server, bashCall, func(pid int) { caught <- pid })
		must(t, err)
		other.run("return")
		own.run("cd /missing")
		own.send("return")
		if pid := <-caught; pid != own.pid {
			t.Errorf("caught %d instead of %d", pid, own.pid)
		}
		own.awaitSuspension()

		trap.Close(time.Hour)
		own.send("return")
		own.awaitSuspension()

		server, err = FindServer(other.pid)
		must(t, err)
		trap, err = Set("expires", server, bashCall, func(int) {})
		must(t, err)
		trap.Close(time.Nanosecond)
		other.run("return")
	}
}
