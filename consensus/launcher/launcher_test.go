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

// serving starts a launcher, and returns it once it listens.
func serving(t *testing.T, socket string) *exec.Cmd {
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

// confined has this process use launchers, of which no spare one can be had.
func confined(t *testing.T) (c *Client, socket string) {
	socket = filepath.Join(t.TempDir(), "s")
	c = &Client{Sockets: []string{socket}, Spare: func() error { return nil }, Log: slog.New(slog.DiscardHandler)}
	Use(c)
	t.Cleanup(func() { Use(nil) })
	return c, socket
}

func shell(script string) Program {
	return Program{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: []string{"PATH=/usr/bin:/bin"}}
}

// waiting starts a program that ends with 7 when the file returned is closed.
func waiting(t *testing.T, tied bool) (*Process, *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	t.Cleanup(func() { _ = w.Close() })
	p := shell("read x; exit 7")
	p.Tied = tied
	proc, err := Start(context.Background(), p, r)
	if err != nil {
		t.Fatal(err)
	}
	return proc, w
}

func runs(pid int) bool {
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

// A program is the same to who runs it, whoever its parent is.
func TestRun(t *testing.T) {
	for _, way := range []string{"forked", "launched", "no launcher"} {
		t.Run(way, func(t *testing.T) {
			t.Setenv("SECRET", "x")
			parent := os.Getpid()
			if way != "forked" {
				if c, socket := confined(t); way == "launched" {
					parent = serving(t, socket).Process.Pid
				} else {
					c.testPatience = pause // no launcher will ever answer
				}
			}
			p := shell(`echo $PPID $SECRET$X; pwd; cat; ls /proc/$$/fd >&2; exit 3`)
			p.Env = append(p.Env, "X=\xe4") // a password need not be UTF-8
			var out, said strings.Builder
			code, err := Run(t.Context(), p, "input", &out, &said)
			if want := strconv.Itoa(parent) + " \xe4\n/\ninput"; err != nil || code != 3 || out.String() != want {
				t.Errorf("%d, %v, %q, want 3 and %q", code, err, out.String(), want)
			}
			if !strings.HasPrefix(said.String(), "0\n1\n") || strings.Contains(said.String(), "3") {
				t.Errorf("its descriptors: %q", said.String())
			}
			if way == "no launcher" {
				return
			}
			if code, err := Run(t.Context(), shell("kill -TERM $$"), "", io.Discard, io.Discard); code != 143 || err != nil {
				t.Errorf("a signal: %d, %v", code, err)
			}
			if _, err := Run(t.Context(), Program{Path: "/no/such"}, "", io.Discard, io.Discard); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("a program that is missing: %v", err)
			}
		})
	}
}

// Without a launcher a service is not forked, but a spare one is asked for and waited for.
func TestSpare(t *testing.T) {
	confined(t)
	if _, err := Start(wait.Context(t, pause), shell("true")); !errors.Is(err, ErrAway) {
		t.Fatalf("without a launcher: %v", err)
	}
	spare := filepath.Join(t.TempDir(), "spare")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c, _ := confined(t)
	c.Sockets, c.Spare = append(c.Sockets, spare), func() error { return Serve(ctx, spare) }
	proc, in := waiting(t, false)
	_ = in.Close()
	if code, err := proc.Wait(); code != 7 || err != nil {
		t.Errorf("%d, %v", code, err)
	}
	if st, err := os.Stat(spare); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("the socket: %v, %v", st, err)
	}
}

// The end of a launcher is that of what is tied, and of nothing else. No exit code is made up.
func TestKilled(t *testing.T) {
	_, socket := confined(t)
	l := serving(t, socket)
	free, in := waiting(t, false)
	tied, _ := waiting(t, true)
	_ = l.Process.Kill()
	wait.Until(t, time.Minute, "the tied program ends", func() bool { return !runs(tied.PID) })
	if !runs(free.PID) {
		t.Error("a program has ended with the launcher")
	}
	_ = in.Close()
	for _, p := range []*Process{free, tied} {
		if code, err := p.Wait(); !errors.Is(err, ErrLost) || runs(p.PID) {
			t.Errorf("%d, %v; it runs: %t", code, err, runs(p.PID))
		}
	}
}

// A launcher that hangs is killed, whether it owes a start or an exit code.
func TestHung(t *testing.T) {
	for _, owes := range []string{"start", "code"} {
		t.Run(owes, func(t *testing.T) {
			c, socket := confined(t)
			l := serving(t, socket)
			proc, in := waiting(t, false)
			freeze(t, l)
			c.testPatience = pause // the launcher will never answer again
			var err error
			if owes == "start" {
				_, err = Start(t.Context(), shell("true"))
			} else {
				_ = in.Close()
				_, err = proc.Wait()
			}
			if !errors.Is(err, ErrLost) {
				t.Fatal(err)
			}
			if _ = l.Wait(); l.ProcessState.Sys().(syscall.WaitStatus).Signal() != unix.SIGKILL {
				t.Errorf("the launcher: %v", l.ProcessState)
			}
		})
	}
}

// What is tied ends with who asked for it.
func TestTied(t *testing.T) {
	_, socket := confined(t)
	serving(t, socket)
	proc, _ := waiting(t, true)
	proc.Detach() // closes the connection, as the end of this process would
	wait.Until(t, time.Minute, "the program ends", func() bool { return !runs(proc.PID) })
}

// An order is not carried out when its sender is gone: a late "off" would hit a machine that works again.
func TestLateOrder(t *testing.T) {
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
	if err := errors.Join(err, gob.NewEncoder(sender).Encode(shell("true")), sender.Close()); err != nil {
		t.Fatal(err)
	}
	conn, err := l.AcceptUnix()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, proc, err := begin(conn); proc != nil || !errors.Is(err, unix.EPIPE) {
		t.Errorf("%+v, %v", proc, err)
	}
}

// A launcher that is to end still tells the exit codes that it owes.
func TestEnd(t *testing.T) {
	_, socket := confined(t)
	l := serving(t, socket)
	proc, in := waiting(t, true)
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
