package process

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/resources"
)

// launcherEnv is the environment variable that makes the test binary run as a launcher. Its value is the socket
// path.
const launcherEnv = "PICKET_TEST_LAUNCHER"

// useLaunchers routes this process's programs through a launcher until the test ends, and starts a new launcher
// whenever none is running. The channel receives each launcher that is started.
func useLaunchers(t *testing.T) <-chan *exec.Cmd {
	socket, started := filepath.Join(t.TempDir(), "s"), make(chan *exec.Cmd, 100)
	start := func() error {
		cmd := exec.CommandContext(t.Context(), launcher.Self)
		cmd.Env = []string{launcherEnv + "=" + socket}
		if err := cmd.Start(); err != nil {
			return err
		}
		started <- cmd
		return cmd.Wait()
	}
	launcher.SetClient(&launcher.Client{Sockets: []string{socket}, Spare: start, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { launcher.SetClient(nil) })
	return started
}

// TestLauncherKilled checks what happens when the launcher is killed while a program runs: a keeper still
// reports the exit code, and a probe without a keeper is run again.
func TestLauncherKilled(t *testing.T) {
	forEachContainment(t, func(t *testing.T, opt Options) {
		for _, service := range []bool{true, false} {
			sv, dir := newTestSupervisor(t, opt), t.TempDir()
			launchers := useLaunchers(t)
			j := Job{Resource: "x", Action: "any", Service: service, Env: plainEnv,
				Path: writeScript(t, "cd "+dir+"; echo run >>runs; until [ -e go ]; do sleep 0.01; done; echo said; exit 7")}
			go func() {
				for t.Context().Err() == nil {
					if _, err := os.Stat(dir + "/runs"); err == nil {
						l := <-launchers
						_ = l.Process.Kill()
						_ = os.WriteFile(dir+"/go", nil, 0o600)
						return
					}
					time.Sleep(pollInterval)
				}
			}()
			out, err := sv.Run(wait.Context(t, time.Minute), j)
			if err != nil || out.Code != 7 || out.Stdout != "said" {
				t.Errorf("service %t: %+v, %v", service, out, err)
			}
			want := 1
			if !service && sv.baseCgroup != "" { // Such a probe has no keeper.
				want = 2
			}
			if b, _ := os.ReadFile(dir + "/runs"); strings.Count(string(b), "run") != want {
				t.Errorf("service %t: recorded runs = %q, want %d runs", service, b, want)
			}
			if err := sv.TerminateAll(context.Background(), j.Resource); err != nil {
				t.Error(err)
			}
		}
	})
}

// TestLauncherHung checks that a health check that is blocked by a hung launcher neither counts as a failure of
// the service nor blocks the next check.
func TestLauncherHung(t *testing.T) {
	forEachContainment(t, func(t *testing.T, opt Options) {
		sv, launchers := newTestSupervisor(t, opt), useLaunchers(t)
		j := Job{Resource: "x", Action: "status", Env: plainEnv, Path: writeScript(t, "exit 7")}
		answers := func() {
			t.Helper()
			if out, err := sv.Run(wait.Context(t, time.Minute), j); err != nil || out.Code != 7 {
				t.Fatalf("%+v, %v", out, err)
			}
		}
		answers()
		l := (<-launchers).Process
		_ = l.Signal(unix.SIGSTOP)
		wait.Until(t, time.Minute, "the launcher stands still", func() bool {
			p, _ := readProc(l.Pid)
			return p.state == 'T'
		})
		_, err := sv.Run(wait.Context(t, time.Second), j)
		if !errors.Is(sv.ClassifyMonitorError(j.Resource, err), resources.ErrNotAsked) {
			t.Errorf("%v", err)
		}
		_ = l.Signal(unix.SIGCONT)
		answers()
	})
}

// TestChooseBaseCgroup checks that the base cgroup stays where services are running, whether or not the daemon
// was confined when it started them.
func TestChooseBaseCgroup(t *testing.T) {
	slice := t.TempDir()
	own := filepath.Join(slice, "picket.service")
	places := map[bool]string{false: own + "/b", true: slice + "/picket-services.service/b"}
	for launched, want := range places {
		if got := chooseBaseCgroup(own, "b", launched); got != want {
			t.Errorf("launched %t: %s, want %s", launched, got, want)
		}
		other := places[!launched]
		if err := os.MkdirAll(other, 0o755); err != nil {
			t.Fatal(err)
		}
		for _, c := range [][2]string{{"1\n", other}, {"", want}} {
			if err := os.WriteFile(other+"/cgroup.procs", []byte(c[0]), 0o644); err != nil {
				t.Fatal(err)
			}
			if got := chooseBaseCgroup(own, "b", launched); got != c[1] {
				t.Errorf("chooseBaseCgroup with launcher %t and processes %q in the other location = %s, want %s", launched, c[0], got, c[1])
			}
		}
	}
}
