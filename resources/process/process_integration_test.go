//go:build integration

package process

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// forEachContainmentConcurrently is like forEachContainment, but runs the subtests concurrently.
func forEachContainmentConcurrently(t *testing.T, f func(t *testing.T, opt Options)) {
	group := proctest.NewGroup(t)
	defer group.Wait()
	for _, mode := range containmentModes {
		group.Run(mode, func(t *testing.T) { f(t, containmentOptions(t, mode)) })
	}
}

func init() { containmentModes = append(containmentModes, "group") }

// TestServiceOutlivesTheDaemon checks that a background service keeps running without the daemon, and that the
// next daemon finds and terminates it although it has a new session, no parent and no environment, and ignores
// SIGTERM.
func TestServiceOutlivesTheDaemon(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	forEachContainmentConcurrently(t, func(t *testing.T, opt Options) {
		pids := filepath.Join(t.TempDir(), "pids")
		body := `trap '' TERM; setsid env -i /bin/sh -c 'trap "" TERM; echo $$ >>` + pids + `; (while :; do sleep 0.05; done) & echo $! >>` + pids + `; while :; do echo chatter; sleep 0.01; done' & exit 0`
		sv := newTestSupervisor(t, opt)
		j := Job{Resource: "script:/etc/init.d/hiding", Action: "start", Service: true, Path: writeScript(t, body), Args: []string{"start"}, Env: plainEnv}
		out, err := sv.Run(wait.Context(t, time.Minute), j)
		if err != nil || out.Code != 0 {
			t.Fatal(out, err)
		}
		for len(readPIDs(t, pids)) < 2 {
			time.Sleep(pollInterval)
		}
		next := newTestSupervisor(t, opt) // the restarted daemon
		if next.baseCgroup != sv.baseCgroup {
			t.Errorf("base cgroup after a daemon restart = %s, want %s", next.baseCgroup, sv.baseCgroup)
		}
		list, err := next.Processes(j.Resource)
		if err != nil || len(list) < 2 {
			t.Errorf("left: %v %v", list, err)
		}
		if other, err := next.Processes("script:/etc/init.d/other"); err != nil || len(other) != 0 {
			t.Errorf("Processes of another resource = %v, %v; want none", other, err)
		}
		// Without any time, TerminateAll only reports the remaining processes. Given time, it terminates them.
		probeCtx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := next.TerminateAll(probeCtx, j.Resource); err == nil || !strings.Contains(err.Error(), "are still running: ") {
			t.Errorf("TerminateAll with a canceled context = %v, want an error that lists the running processes", err)
		}
		for _, p := range readPIDs(t, pids) {
			if _, ok := readProc(p); !ok {
				t.Errorf("process %d exited, want it to outlive the daemon's pipes", p)
			}
		}
		if err := next.TerminateAll(wait.Context(t, time.Minute), j.Resource); err != nil {
			t.Error(err)
		}
		for _, p := range readPIDs(t, pids) {
			if x, ok := readProc(p); ok && x.state != 'Z' && x.state != 'X' {
				t.Errorf("%v still runs", x)
			}
		}
		if list, err := next.Processes(j.Resource); err != nil || len(list) != 0 {
			t.Errorf("left: %v %v", list, err)
		}
	})
}

func readPIDs(t *testing.T, file string) []int {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	var out []int
	for _, f := range strings.Fields(string(b)) {
		n, err := strconv.Atoi(f)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, n)
	}
	return out
}

// TestTimeout checks that a hung probe and its children are terminated even if they ignore SIGTERM, and that
// the probe does not block other resources.
func TestTimeout(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	forEachContainmentConcurrently(t, func(t *testing.T, opt Options) {
		var warnings strings.Builder
		opt.Logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		sv, began := newTestSupervisor(t, opt), filepath.Join(t.TempDir(), "began")
		hang := Job{Resource: "ocf:heartbeat:Hangs", Action: "monitor", Path: writeScript(t, `trap '' TERM; setsid sleep 1000 & echo began >&2; : >`+began+`; while :; do sleep 0.1; done`), Env: plainEnv}
		endless, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan error, 1)
		go func() {
			_, err := sv.Run(endless, hang)
			done <- err
		}()
		wait.Until(t, time.Minute, "the program hangs", func() bool { return fileExists(began) })
		quick := Job{Resource: "ocf:heartbeat:Quick", Action: "monitor", Path: writeScript(t, "exit 0"), Env: plainEnv}
		if _, err := sv.Run(wait.Context(t, time.Minute), quick); err != nil || len(done) > 0 {
			t.Errorf("the job of another resource failed or waited for the hung job: %v", err)
		}
		cancel()
		<-done
		if strings.Contains(warnings.String(), string(reason.ProcessTrackingFailed)) {
			t.Errorf("a canceled probe was reported as a fault: %s", &warnings)
		}
		if err := sv.TerminateAll(wait.Context(t, time.Minute), hang.Resource); err != nil {
			t.Fatal(err)
		}

		out, err := sv.Run(nearDeadlineContext{Context: wait.Context(t, time.Minute), left: 3 * time.Second}, hang)
		if err == nil || err.Error() != "monitor timed out" || out.Stderr != "began" {
			t.Errorf("%v %+v", err, out)
		}
		if list, err := sv.listProcs(hang.Resource, classProbe); err != nil || len(list) != 0 {
			t.Errorf("left: %v %v", list, err)
		}
	})
}

// TestOneOperationAtATime checks that after a daemon is killed during a start, the next daemon waits for that
// start instead of running a second one alongside it, and terminates it first if it hangs.
func TestOneOperationAtATime(t *testing.T) {
	t.Parallel()
	group := proctest.NewGroup(t)
	defer group.Wait()
	for _, c := range []struct{ name, body string }{
		{"ends", `echo begin >>$LOG; sleep 0.7; echo end >>$LOG`},
		{"hangs", `echo begin >>$LOG; [ -e $LOG.hung ] || { trap '' TERM; : >$LOG.hung; while :; do sleep 0.1; done; }; echo end >>$LOG`},
	} {
		group.Run(c.name, func(t *testing.T) {
			forEachContainmentConcurrently(t, func(t *testing.T, opt Options) {
				log := filepath.Join(t.TempDir(), "log")
				j := Job{Resource: "ocf:heartbeat:Slow", Action: "start", Service: true, Path: writeScript(t, c.body), Env: append(plainEnv, "LOG="+log)}
				kept := opt
				kept.Logger = nil
				spec, err := json.Marshal(map[string]any{"Opt": kept, "Job": j})
				if err != nil {
					t.Fatal(err)
				}
				daemon := exec.Command(os.Args[0])
				daemon.Env = append(os.Environ(), daemonEnv+"="+string(spec))
				if err := daemon.Start(); err != nil {
					t.Fatal(err)
				}
				for readWords(log) == "" || c.name == "hangs" && !fileExists(log+".hung") {
					time.Sleep(pollInterval)
				}
				_ = daemon.Process.Kill()
				_ = daemon.Wait()
				sv, ctx := newTestSupervisor(t, opt), wait.Context(t, time.Minute)
				if c.name == "hangs" {
					b, _ := os.ReadFile(sv.actionRecordPath(j.Resource))
					first, err := parseActionRecord(b)
					if err != nil {
						t.Fatal(err)
					}
					ctx = nearDeadlineContext{ctx, time.Second, func() bool { return isAlive(first.PID, first.Start) }}
				}
				out, err := sv.Run(ctx, j)
				if err != nil || out.Code != 0 {
					t.Fatal(out, err)
				}
				want := "begin end begin end"
				if c.name == "hangs" {
					want = "begin begin end"
				}
				if got := readWords(log); got != want {
					t.Errorf("order of operations = %s, want %s", got, want)
				}
			})
		})
	}
}
