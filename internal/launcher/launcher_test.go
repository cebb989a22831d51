package launcher

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/integration/wait"
)

func TestMain(m *testing.M) {
	tempdir.UseShort()
	if len(os.Args) == 3 && os.Args[1] == "launcher" {
		if err := Serve(context.Background(), os.Args[2]); err != nil {
			panic(err)
		}
		return
	}
	os.Exit(m.Run())
}

// startLauncher starts a launcher process and waits until it is listening.
func startLauncher(t *testing.T, socket string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(Self, "launcher", socket)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	wait.Until(t, time.Minute, "the launcher listens", func() bool {
		conn, err := net.Dial("unix", socket)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	return cmd
}

// useTestClient makes this process use a launcher at the returned socket. Requests for a spare launcher have no
// effect.
func useTestClient(t *testing.T) (c *Client, socket string) {
	socket = filepath.Join(t.TempDir(), "s")
	c = &Client{Sockets: []string{socket}, Spare: func() error { return nil }, Log: slog.New(slog.DiscardHandler)}
	SetClient(c)
	t.Cleanup(func() { SetClient(nil) })
	return c, socket
}

func shellProgram(script string) Program {
	return Program{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: []string{"PATH=/usr/bin:/bin"}}
}

// startBlockedProgram starts a program that exits with code 7 when the returned file is closed.
func startBlockedProgram(t *testing.T, tied bool) (*Process, *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	t.Cleanup(func() { _ = w.Close() })
	p := shellProgram("read x; exit 7")
	p.Tied = tied
	proc, err := Start(context.Background(), p, r)
	if err != nil {
		t.Fatal(err)
	}
	return proc, w
}

func isRunning(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(b), ") Z ")
}

func freeze(t *testing.T, l *exec.Cmd) {
	t.Helper()
	_ = l.Process.Signal(unix.SIGSTOP)
	if _, err := unix.Wait4(l.Process.Pid, nil, unix.WUNTRACED, nil); err != nil {
		t.Fatal(err)
	}
}

// TestRun checks that a program behaves in the same way whether it is forked, started by a launcher, or forked
// because no launcher is available.
func TestRun(t *testing.T) {
	for _, mode := range []string{"forked", "launched", "no launcher"} {
		t.Run(mode, func(t *testing.T) {
			t.Setenv("SECRET", "x")
			parent := os.Getpid()
			if mode != "forked" {
				if c, socket := useTestClient(t); mode == "launched" {
					parent = startLauncher(t, socket).Process.Pid
				} else {
					c.testHangTimeout = pollInterval // no launcher will ever respond
				}
			}
			p := shellProgram(`echo $PPID $SECRET$X; pwd; cat; ls /proc/$$/fd >&2; exit 3`)
			p.Env = append(p.Env, "X=\xe4") // a password need not be valid UTF-8
			var out, stderr strings.Builder
			code, err := Run(t.Context(), p, "input", &out, &stderr)
			if want := strconv.Itoa(parent) + " \xe4\n/\ninput"; err != nil || code != 3 || out.String() != want {
				t.Errorf("%d, %v, %q, want 3 and %q", code, err, out.String(), want)
			}
			if !strings.HasPrefix(stderr.String(), "0\n1\n") || strings.Contains(stderr.String(), "3") {
				t.Errorf("the program has file descriptors %q, want only the standard ones", stderr.String())
			}
			if mode == "no launcher" {
				return
			}
			if code, err := Run(t.Context(), shellProgram("kill -TERM $$"), "", io.Discard, io.Discard); code != 143 || err != nil {
				t.Errorf("Run of a program killed by SIGTERM = %d, %v; want 143, nil", code, err)
			}
			if _, err := Run(t.Context(), Program{Path: "/no/such"}, "", io.Discard, io.Discard); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("Run of a missing program returned %v, want ErrNotExist", err)
			}
		})
	}
}

// TestSpareLauncher checks that, without a launcher, Start does not fork the program but requests a spare
// launcher and waits for it.
func TestSpareLauncher(t *testing.T) {
	useTestClient(t)
	if _, err := Start(wait.Context(t, pollInterval), shellProgram("true")); !errors.Is(err, ErrUnavailable) {
		t.Fatalf("Start without a launcher returned %v, want ErrUnavailable", err)
	}
	spare := filepath.Join(t.TempDir(), "spare")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c, _ := useTestClient(t)
	c.Sockets, c.Spare = append(c.Sockets, spare), func() error { return Serve(ctx, spare) }
	proc, in := startBlockedProgram(t, false)
	_ = in.Close()
	if code, err := proc.Wait(); code != 7 || err != nil {
		t.Errorf("%d, %v", code, err)
	}
	if st, err := os.Stat(spare); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("Stat of the socket = %v, %v; want mode 0600", st, err)
	}
}

// TestLauncherKilled checks that only tied programs die with the launcher, and that Wait returns ErrLost rather
// than an invented exit code.
func TestLauncherKilled(t *testing.T) {
	_, socket := useTestClient(t)
	l := startLauncher(t, socket)
	untied, in := startBlockedProgram(t, false)
	tied, _ := startBlockedProgram(t, true)
	_ = l.Process.Kill()
	wait.Until(t, time.Minute, "the tied program ends", func() bool { return !isRunning(tied.PID) })
	if !isRunning(untied.PID) {
		t.Error("the untied program exited with the launcher")
	}
	_ = in.Close()
	for _, p := range []*Process{untied, tied} {
		if code, err := p.Wait(); !errors.Is(err, ErrLost) || isRunning(p.PID) {
			t.Errorf("Wait = %d, %v and running = %t; want ErrLost and false", code, err, isRunning(p.PID))
		}
	}
}

// TestHungLauncherIsKilled checks that a hung launcher is killed, whether the client is waiting for a start or
// for an exit code.
func TestHungLauncherIsKilled(t *testing.T) {
	for _, awaited := range []string{"start", "code"} {
		t.Run(awaited, func(t *testing.T) {
			c, socket := useTestClient(t)
			l := startLauncher(t, socket)
			proc, in := startBlockedProgram(t, false)
			freeze(t, l)
			c.testHangTimeout = pollInterval // the launcher will never respond again
			var err error
			if awaited == "start" {
				_, err = Start(t.Context(), shellProgram("true"))
			} else {
				_ = in.Close()
				_, err = proc.Wait()
			}
			if !errors.Is(err, ErrLost) {
				t.Fatal(err)
			}
			if _ = l.Wait(); l.ProcessState.Sys().(syscall.WaitStatus).Signal() != unix.SIGKILL {
				t.Errorf("the launcher exited with %v, want SIGKILL", l.ProcessState)
			}
		})
	}
}

// TestTiedProgramDiesWithClient checks that a tied program is killed when its client goes away.
func TestTiedProgramDiesWithClient(t *testing.T) {
	_, socket := useTestClient(t)
	startLauncher(t, socket)
	proc, _ := startBlockedProgram(t, true)
	proc.Detach() // closes the connection, as the exit of this process would
	wait.Until(t, time.Minute, "the program ends", func() bool { return !isRunning(proc.PID) })
}

// TestAbandonedRequestIsIgnored checks that a request is not executed after its sender has gone away. A late
// power-off command could otherwise hit a machine that has recovered.
func TestAbandonedRequestIsIgnored(t *testing.T) {
	l, _, err := listen(filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sender, err := net.Dial("unix", strings.TrimSuffix(l.Addr().String(), fmt.Sprint(".", os.Getpid())))
	if err != nil {
		t.Fatal(err)
	}
	_, err = sender.Write([]byte{0})
	if err := errors.Join(err, gob.NewEncoder(sender).Encode(shellProgram("true")), sender.Close()); err != nil {
		t.Fatal(err)
	}
	conn, err := l.AcceptUnix()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, proc, err := startRequested(conn); proc != nil || !errors.Is(err, unix.EPIPE) {
		t.Errorf("%+v, %v", proc, err)
	}
}

// TestShutdownDeliversExitCodes checks that a launcher that is shutting down still reports the exit codes of
// running programs.
func TestShutdownDeliversExitCodes(t *testing.T) {
	_, socket := useTestClient(t)
	l := startLauncher(t, socket)
	proc, in := startBlockedProgram(t, true)
	if err := os.Rename(socket, socket+".gone"); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, time.Minute, "it takes no more orders", func() bool {
		conn, err := net.Dial("unix", socket+".gone")
		if err == nil {
			_ = conn.Close()
		}
		return err != nil
	})
	_ = in.Close()
	if code, err := proc.Wait(); code != 7 || err != nil {
		t.Errorf("%d, %v", code, err)
	}
	if err := l.Wait(); err != nil {
		t.Error(err)
	}
}
