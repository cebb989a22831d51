//go:build integration

package process

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestOutputIsAlwaysRead checks that a service that keeps the output of its start script can write more than a
// pipe holds without blocking or failing, whatever happens to the daemon or the keeper.
func TestOutputIsAlwaysRead(t *testing.T) {
	t.Parallel()
	// The service writes about 4 MB to each stream in large and small pieces, and then records the result in
	// the file $F.
	const chatter = `talk() {
	head -c 4000000 /dev/zero || return
	i=0; while [ $i -lt 2000 ]; do echo "order $i was handled" || return; i=$((i+1)); done
}
(while [ ! -e $F.go ]; do sleep 0.01; done
talk && talk >&2 && echo good >$F.new || echo bad >$F.new
mv $F.new $F; exec sleep 1000) &
[ -z "$WAIT" ] || { : >$F.began; sleep 1000; }
echo started`
	for name, c := range map[string]struct{ killed, wait string }{
		"the daemon lives":                         {},
		"the daemon is gone after the start":       {killed: "after"},
		"the daemon is killed in the middle of it": {killed: "amid", wait: "WAIT=1"},
		"its keeper is killed":                     {killed: "keeper"},
	} {
		t.Run(name, func(t *testing.T) {
			forEachContainment(t, func(t *testing.T, opt Options) {
				f := filepath.Join(t.TempDir(), "f")
				j := Job{
					Resource: "script:/etc/init.d/shop",
					Action:   "start",
					Service:  true,
					Path:     writeScript(t, chatter),
					Args:     []string{"start"},
					Env:      append(plainEnv, "F="+f, c.wait),
				}
				sv := newTestSupervisor(t, opt)
				if c.killed == "" || c.killed == "keeper" {
					if out, err := sv.Run(wait.Context(t, time.Minute), j); err != nil || out.Stdout != "started" {
						t.Fatal(out, err)
					}
					sv.RecordStarted(j.Resource)
					if c.killed == "keeper" {
						killKeeper(t, opt.Space)
					}
				} else {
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
					if c.killed == "amid" {
						for !fileExists(f + ".began") {
							time.Sleep(pollInterval)
						}
						_ = daemon.Process.Kill()
					}
					_ = daemon.Wait()
				}
				if err := os.WriteFile(f+".go", nil, 0o644); err != nil {
					t.Fatal(err)
				}
				for end := time.Now().Add(time.Minute); !fileExists(f); time.Sleep(pollInterval) {
					_ = sv.VerifyRunning(t.Context(), j.Resource, Job{Resource: j.Resource}) // Health checks make this call.
					if time.Now().After(end) {
						t.Fatal("the service is still blocked writing its output")
					}
				}
				if got := readWords(f); got != "good" {
					t.Errorf("result of the service's writes = %s, want good", got)
				}
				if err := sv.TerminateAll(wait.Context(t, time.Minute), j.Resource); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// killKeeper kills the keepers in space and waits for them to exit.
func killKeeper(t *testing.T, space string) {
	t.Helper()
	all, err := allProcs()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if !isKeeperProcess(p.PID, space) {
			continue
		}
		signalAll([]Proc{p.Proc}, unix.SIGKILL)
		for isAlive(p.PID, p.start) {
			time.Sleep(pollInterval)
		}
	}
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// TestProcessThatLeavesCgroupIsFound checks that a process is found after it has left the cgroup, as under
// su(1), and lost its environment and its parent, even if its keeper was killed.
func TestProcessThatLeavesCgroupIsFound(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	forEachContainment(t, func(t *testing.T, opt Options) {
		sv := newTestSupervisor(t, opt)
		if sv.baseCgroup == "" {
			return // There is no cgroup to leave.
		}
		away := filepath.Join(sv.baseCgroup, "user.slice")
		if err := os.Mkdir(away, 0o755); err != nil {
			t.Fatal(err)
		}
		for _, killed := range []bool{false, true} {
			file := filepath.Join(t.TempDir(), "pids")
			j := Job{Resource: "ocf:heartbeat:mysql", Action: "start", Service: true, Env: plainEnv, Path: writeScript(t,
				`env -i /bin/sh -c 'echo $$ >`+away+`/cgroup.procs
					setsid sleep 1000 >/dev/null 2>&1 & echo $! >>`+file+`'`)}
			if out, err := sv.Run(wait.Context(t, time.Minute), j); err != nil || out.Code != 0 {
				t.Fatal(out, err)
			}
			sv.RecordStarted(j.Resource)
			pid := readPIDs(t, file)[0]
			if killed {
				killKeeper(t, opt.Space)
			}
			next := newTestSupervisor(t, opt)
			if list, err := next.Processes(j.Resource); err != nil || len(list) != 1 || list[0].PID != pid {
				t.Errorf("Processes() = %v, %v; want process %d", list, err, pid)
			}
			if err := next.TerminateAll(wait.Context(t, time.Minute), j.Resource); err != nil {
				t.Error(err)
			}
			if p, ok := readProc(pid); ok && p.isRunning() {
				t.Errorf("%v still runs", p)
			}
			sv.RecordStartFailed(j.Resource)
		}
		b, err := os.ReadFile(filepath.Join(away, "cgroup.procs"))
		if err != nil || strings.TrimSpace(string(b)) != "" {
			t.Errorf("the other cgroup still contains %s (error: %v), want no processes", b, err)
		}
	})
}

// TestKeeperOfExitedDaemon checks that a delayed keeper starts nothing that the next daemon could have overlooked.
func TestKeeperOfExitedDaemon(t *testing.T) {
	t.Parallel()
	for action, wantRun := range map[string]bool{"start": false, actionStop: true} {
		requests, daemon, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		_ = daemon.Close()
		wait.Until(t, time.Minute, "the pipe has no writer", func() bool { return hasHungUp(requests) }) // Another test may be forking.
		ran := filepath.Join(t.TempDir(), "ran")
		req := launchRequest{Path: "/bin/sh", Args: []string{"-c", `: >"$0"`, ran}, Action: action, Record: ran + ".json"}
		if p, err := launch(t.Context(), req, [3]*os.File{os.Stdin, os.Stdout, os.Stderr}, requests); err == nil {
			_, _ = p.Wait()
		}
		_ = requests.Close()
		if _, err := os.Stat(ran); (err == nil) != wantRun {
			t.Errorf("the %s action has run: %t, want %t", action, err == nil, wantRun)
		}
	}
}
