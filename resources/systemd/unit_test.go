package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

const webUnit = "web.service"

func TestCheckUnit(t *testing.T) {
	for _, n := range []string{"nginx.service", "postgresql@15-main.service", `dev-disk-by\x2dlabel.service`, "a:b_c.service"} {
		if err := CheckUnit(n); err != nil {
			t.Errorf("%s: %v", n, err)
		}
	}
	for n, want := range map[string]string{"nginx": "such as nginx.service", "a.socket": "not a service unit", "a.timer": "not a service unit", "a.target": "not a service unit", ".service": "not a service unit",
		"a@.service": "template", "@a.service": "template", "a b.service": "not a valid unit name", "../a.service": "not a valid unit name", "a/b.service": "not a valid unit name", "picket.service": "cannot be managed",
		"systemd-journald.service": "cannot be managed", "dbus.service": "cannot be managed", strings.Repeat("a", 250) + ".service": "255"} {
		if err := CheckUnit(n); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", n, err, want)
		}
	}
}

// TestLifecycle starts, monitors and stops a unit, and checks the requests that systemd receives and the files
// that picket writes.
func TestLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit, Type: "notify", UnitFileState: "disabled"})
		u, ctx := m.newUnit(t, webUnit), wait.Context(t, time.Minute)
		if err := u.Monitor(ctx); err == nil || err.Error() != "web.service is inactive" {
			t.Errorf("Monitor before Start = %v, want \"web.service is inactive\"", err)
		}
		for range 2 {
			if err := u.Start(ctx, 1, false); err != nil {
				t.Fatal(err)
			}
			if err := u.Monitor(ctx); err != nil {
				t.Error(err)
			}
			if err := u.Stop(ctx); err != nil {
				t.Fatal(err)
			}
			if err := u.Stop(ctx); err != nil {
				t.Errorf("the second Stop failed: %v", err)
			}
		}
		if n := m.countCalls("reload"); n != 1 {
			t.Errorf("systemd was reloaded %d times, want 1 because the drop-in is kept", n)
		}
		if n := m.countCalls("stop web.service replace"); n != 2 {
			t.Errorf("got %d stop calls, want 2: an inactive unit must not be stopped again", n)
		}
		b, err := os.ReadFile(m.root + "/run/systemd/system/web.service.d/~picket.conf")
		if err != nil || !strings.Contains(string(b), "\nRestart=no\n") ||
			!strings.Contains(string(b), "\nBefore=picket-resources.target\n") {
			t.Errorf("the drop-in is unreadable or lacks Restart=no or Before=picket-resources.target: %v\n%s", err, b)
		}
		if b, err = os.ReadFile(m.root + "/run/systemd/system/picket-resources.target"); err != nil ||
			!strings.Contains(string(b), "\nBefore=picket.service\n") {
			t.Errorf("picket-resources.target is unreadable or lacks Before=picket.service: %v\n%s", err, b)
		}
		if !m.hasCall("start picket-resources.target") {
			t.Error("picket-resources.target was not started, so it cannot order the units at shutdown")
		}
	})
}

// TestStartRefused checks that Start refuses a unit that is unusable, is already running, or would start
// independently of picket.
func TestStartRefused(t *testing.T) {
	for _, c := range []struct {
		name  string
		units []Props
		want  string
	}{{"not installed", nil, "web.service is not installed on this node: install its package"},
		{"masked", []Props{{ID: webUnit, LoadState: "masked"}}, "web.service is masked: run 'systemctl unmask web.service"},
		{"broken", []Props{{ID: webUnit, LoadState: "bad-setting", LoadError: "Unit has a bad setting."}}, "systemd cannot load web.service (bad-setting Unit has a bad setting.)"},
		{"enabled", []Props{{ID: webUnit, UnitFileState: "enabled"}}, "web.service is enabled at boot, so every node would start it independently of the cluster; run on each node: systemctl disable web.service"},
		{"enabled until the next boot", []Props{{ID: webUnit, UnitFileState: "enabled-runtime"}}, "systemctl disable --runtime web.service"},
		{"wanted by a target", []Props{{ID: webUnit, UnitFileState: "generated", PulledBy: []string{"multi-user.target"}}}, "web.service is started by multi-user.target"},
		{"by a socket", []Props{{ID: webUnit, Triggers: []string{"web.socket"}}, {ID: "web.socket", ActiveState: "active"}}, "web.socket starts web.service independently of the cluster; run on each node: systemctl disable --now web.socket"},
		{"by a timer that is enabled", []Props{{ID: webUnit, Triggers: []string{"web.timer"}}, {ID: "web.timer", UnitFileState: "enabled"}}, "systemctl disable --now web.timer"},
		{"runs already", []Props{{ID: webUnit, ActiveState: "active"}}, "web.service is already running, but this group did not start it"}} {
		t.Run(c.name, func(t *testing.T) {
			m := newFakeManager(t, c.units...)
			if err := m.newUnit(t, webUnit).Start(wait.Context(t, time.Minute), 1, false); err == nil ||
				!strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
			if m.countCalls("start web.service") != 0 {
				t.Error("the unit was started although Start was refused")
			}
		})
	}
	// Neither a stopped socket nor a dependent service that is not started at boot counts as an autostart.
	m := newFakeManager(t, Props{ID: webUnit, Triggers: []string{"web.socket"}, PulledBy: []string{"other.service"}},
		Props{ID: "web.socket"})
	if err := m.newUnit(t, webUnit).Start(wait.Context(t, time.Minute), 1, false); err != nil {
		t.Error(err)
	}
	alias := newFakeManager(t, Props{ID: "nginx.service"})
	alias.units[webUnit] = alias.units["nginx.service"]
	if err := alias.newUnit(t, webUnit).Start(wait.Context(t, time.Minute), 1, false); err == nil ||
		!strings.Contains(err.Error(), "use nginx.service") {
		t.Errorf("Start of a unit alias = %v, want an error that suggests nginx.service", err)
	}
}

// TestAdopt checks that a unit which an earlier daemon process started is taken over without another start.
func TestAdopt(t *testing.T) {
	m := newFakeManager(t, Props{ID: webUnit, ActiveState: "active"})
	if err := m.newUnit(t, webUnit).Start(wait.Context(t, time.Minute), 1, true); err != nil {
		t.Fatal(err)
	}
	if m.countCalls("start web.service") != 0 {
		t.Error("the unit was started again instead of being adopted")
	}
}

// TestStartFails checks the error for each way in which a start can fail.
func TestStartFails(t *testing.T) {
	for _, c := range []struct {
		name, result, after string
		unit                Props
		want                string
	}{
		{"exit status", "failed", "failed", Props{ID: webUnit, Result: "exit-code", Exit: 3}, "the state of web.service is failed (exit status 3): on that node, see journalctl -u web.service"},
		{"timeout", "failed", "failed", Props{ID: webUnit, Result: "timeout"}, "(timeout)"},
		{"dependency", "dependency", "inactive", Props{ID: webUnit}, "a dependency failed"},
		{"canceled", "canceled", "inactive", Props{ID: webUnit}, "another systemd job replaced"},
		{"oneshot", "done", "inactive", Props{ID: webUnit, Type: "oneshot"}, "RemainAfterExit=yes"},
		{"ends at once", "done", "failed", Props{ID: webUnit, Result: "signal"}, "(signal)"}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFakeManager(t, c.unit)
				m.startResult, m.stateAfterStart = c.result, c.after
				if err := m.newUnit(t, webUnit).Start(wait.Context(t, time.Minute), 1, false); err == nil ||
					!strings.Contains(err.Error(), c.want) {
					t.Errorf("%v, want %q", err, c.want)
				}
			})
		})
	}
	t.Run("after a failure", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := newFakeManager(t, Props{ID: webUnit, ActiveState: "failed", Result: "start-limit-hit"})
			if err := m.newUnit(t, webUnit).Start(wait.Context(t, time.Minute), 1, false); err != nil ||
				!m.hasCall("reset-failed web.service") {
				t.Errorf("Start = %v, reset-failed called: %t; want nil and true", err, m.hasCall("reset-failed web.service"))
			}
		})
	})
	t.Run("hangs", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := newFakeManager(t, Props{ID: webUnit})
			m.startResult = ""
			if err := m.newUnit(t, webUnit).Start(wait.Context(t, 300*time.Millisecond), 1, false); err == nil ||
				!strings.Contains(err.Error(), "systemd job has not finished") {
				t.Error(err)
			}
		})
	})
}

// TestJobResultLost checks that Start and Stop fall back to the unit's state if a job's result is lost, as
// happens when systemd re-executes itself.
func TestJobResultLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit})
		m.dropResults = true
		u, ctx := m.newUnit(t, webUnit), wait.Context(t, time.Minute)
		if err := u.Start(ctx, 1, false); err != nil {
			t.Error(err)
		}
		if err := u.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
}

// TestStopKills checks that a unit that does not stop is killed before the deadline, that Stop fails while the
// job has not ended, and that Stop ignores dependencies during a shutdown.
func TestStopKills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit, ActiveState: "active"})
		m.stopResult = ""
		if err := m.newUnit(t, webUnit).Stop(wait.Context(t, 4*time.Second)); err != nil || !m.killed {
			t.Errorf("%v; killed: %t", err, m.killed)
		}
		m = newFakeManager(t, Props{ID: webUnit, ActiveState: "active"})
		m.stopResult = ""
		if err := m.newUnit(t, webUnit).Stop(wait.Context(t, 50*time.Millisecond)); err == nil {
			t.Error("Stop succeeded although the stop job has not finished")
		}
		m = newFakeManager(t, Props{ID: webUnit, ActiveState: "active"})
		m.stopping = true
		if err := m.newUnit(t, webUnit).Stop(wait.Context(t, time.Minute)); err != nil ||
			!m.hasCall("stop web.service ignore-dependencies") {
			t.Errorf("Stop during shutdown = %v with calls %v, want success and a stop with ignore-dependencies", err, m.calls)
		}
	})
}

// TestStopKillsLeftovers checks that Stop kills the processes that KillMode=process leaves behind, and succeeds
// only once they are gone.
func TestStopKillsLeftovers(t *testing.T) {
	hung := wait.Context(t, time.Minute) // This timeout uses real time.
	sleeper := exec.CommandContext(hung, "sleep", "600")
	if err := sleeper.Start(); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit, ActiveState: "active"})
		m.groups = map[string]string{webUnit: "/system.slice/web.service"}
		procs := "/sys/fs/cgroup/system.slice/web.service/below/cgroup.procs"
		m.writeFile(t, procs, fmt.Sprintln(sleeper.Process.Pid))
		u := m.newUnit(t, webUnit)
		err := u.Stop(wait.Context(t, 500*time.Millisecond))
		if err == nil ||
			!strings.Contains(err.Error(), fmt.Sprintf("processes [%d] behind", sleeper.Process.Pid)) {
			t.Errorf("Stop = %v, want an error that names the leftover process", err)
		}
		if _ = sleeper.Wait(); hung.Err() != nil {
			t.Error("the leftover process was not killed")
		}
		m.writeFile(t, procs, "")
		if err := u.Stop(wait.Context(t, time.Minute)); err != nil {
			t.Error(err)
		}
		// Neither PID 1 nor this process is ever killed, even if the cgroup lists it.
		for _, pid := range []int{1, os.Getpid()} {
			m.writeFile(t, procs, fmt.Sprintln(pid))
			if err := u.Stop(wait.Context(t, 200*time.Millisecond)); err == nil {
				t.Errorf("Stop succeeded although process %d is still in the unit's cgroup", pid)
			}
		}
	})
}

// TestStopWaitsForLeftovers checks that leftover processes get the stop timeout to exit gracefully.
func TestStopWaitsForLeftovers(t *testing.T) {
	for mode, text := range map[string]string{
		"process": `trap "sleep 1; echo good >$0; exit" TERM; echo up >$0; while :; do sleep 0.05; done`,
		"none":    `trap "echo asked >$0; exit" TERM; echo up >$0; sleep 1; echo good >$0`,
	} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			m := newFakeManager(t, Props{ID: webUnit, ActiveState: "active", KillMode: mode})
			m.groups = map[string]string{webUnit: "/system.slice/web.service"}
			file := filepath.Join(t.TempDir(), "file")
			worker := exec.Command("sh", "-c", text, file)
			if err := worker.Start(); err != nil {
				t.Fatal(err)
			}
			const procs = "/sys/fs/cgroup/system.slice/web.service/cgroup.procs"
			m.writeFile(t, procs, fmt.Sprintln(worker.Process.Pid))
			ended := make(chan error, 1)
			go func() {
				err := worker.Wait()
				ended <- errors.Join(err, os.WriteFile(m.root+procs, nil, 0o644))
			}()
			for b := []byte(nil); len(b) == 0; b, _ = os.ReadFile(file) {
				time.Sleep(time.Millisecond)
			}
			err := errors.Join(m.newUnit(t, webUnit).Stop(wait.Context(t, time.Minute)), <-ended)
			if b, _ := os.ReadFile(file); err != nil || string(b) != "good\n" {
				t.Errorf("the leftover process recorded %q (error: %v), want \"good\\n\"", b, err)
			}
		})
	}
}

// TestStopResumesSuspendedLeftovers checks that a leftover process can handle SIGTERM even if SIGSTOP has suspended it.
func TestStopResumesSuspendedLeftovers(t *testing.T) {
	t.Parallel()
	m := newFakeManager(t, Props{ID: webUnit, ActiveState: "active", KillMode: "process"})
	m.groups = map[string]string{webUnit: "/system.slice/web.service"}
	worker := exec.CommandContext(t.Context(), "sh", "-c", `trap "exit 0" TERM; kill -STOP $$; while :; do sleep 0.05; done`)
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(worker.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		t.Fatalf("the process has not suspended itself: %v, %v", status, err)
	}
	const procs = "/sys/fs/cgroup/system.slice/web.service/cgroup.procs"
	m.writeFile(t, procs, fmt.Sprintln(worker.Process.Pid))
	ended := make(chan error, 1)
	go func() {
		err := worker.Wait()
		ended <- errors.Join(err, os.WriteFile(m.root+procs, nil, 0o644))
	}()
	if err := errors.Join(m.newUnit(t, webUnit).Stop(wait.Context(t, time.Minute)), <-ended); err != nil {
		t.Errorf("the leftover process did not exit in an orderly way: %v", err)
	}
}

// TestMonitorWaits checks that Monitor waits for an activating unit, but not beyond its own deadline.
func TestMonitorWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit, ActiveState: "activating"})
		u := m.newUnit(t, webUnit)
		if err := u.Monitor(wait.Context(t, 50*time.Millisecond)); err == nil || !strings.Contains(err.Error(), "activating") {
			t.Error(err)
		}
		time.AfterFunc(100*time.Millisecond, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.units[webUnit].ActiveState = "active"
		})
		if err := u.Monitor(wait.Context(t, time.Minute)); err != nil {
			t.Error(err)
		}
	})
}

// TestUnreachable checks that Stop fails if systemd does not respond but succeeds on a machine without systemd,
// and that Start and Monitor fail in both cases.
func TestUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			err  error
			stop bool
		}{{errDial, false}, {errNoSystemd, true}} {
			u, err := New(
				Options{
					ID:   "systemd:x",
					Unit: webUnit,
					Root: t.TempDir(),
					Dial: func(context.Context) (Manager, error) { return nil, c.err },
				},
			)
			if err != nil {
				t.Fatal(err)
			}
			soon := func() context.Context { return wait.Context(t, time.Second) }
			if err := u.Stop(soon()); (err == nil) != c.stop {
				t.Errorf("%v: stop: %v", c.err, err)
			}
			if u.Start(soon(), 1, false) == nil || u.Monitor(soon()) == nil {
				t.Errorf("%v: Start or Monitor succeeded although systemd is unreachable", c.err)
			}
		}
	})
}

// TestEndedBeforeStop checks that Stop succeeds if systemd refuses the request because the unit has already
// exited and its file is gone.
func TestEndedBeforeStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit, LoadState: "not-found", ActiveState: "active"})
		m.stopErr = errors.New("Unit web.service not loaded.")
		if err := m.newUnit(t, webUnit).Stop(wait.Context(t, time.Minute)); err != nil {
			t.Error(err)
		}
	})
}

// TestReexec checks that operations succeed if systemd briefly refuses connections, as it does while it
// re-executes itself.
func TestReexec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: "nginx.service", ActiveState: "active"})
		refuse := 0
		u, err := New(
			Options{
				ID:   "systemd:nginx.service",
				Unit: "nginx.service",
				Root: m.root,
				Dial: func(context.Context) (Manager, error) {
					if refuse--; refuse >= 0 {
						return nil, errDial
					}
					m.openConns++
					return m, nil
				},
			},
		)
		if err != nil {
			t.Fatal(err)
		}
		ctx := wait.Context(t, time.Minute)
		for i, op := range []func(context.Context) error{u.Monitor, u.Stop} {
			refuse = 3
			if err := op(ctx); err != nil {
				t.Errorf("operation %d: %v", i, err)
			}
		}
	})
}

// TestOperationsAreSerialized checks that a second operation waits for the first, but not beyond its own
// deadline.
func TestOperationsAreSerialized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit})
		m.startResult = ""
		u := m.newUnit(t, webUnit)
		first := make(chan error, 1)
		go func() { first <- u.Start(wait.Context(t, 2*time.Second), 1, false) }()
		for m.countCalls("start web.service") == 0 {
			time.Sleep(time.Millisecond)
		}
		if err := u.Start(wait.Context(t, 50*time.Millisecond), 1, false); err == nil ||
			!strings.Contains(err.Error(), "has not finished") {
			t.Errorf("Start during another Start = %v, want an error that the first has not finished", err)
		}
		if <-first == nil {
			t.Error("the first Start succeeded although its job never finished")
		}
		if n := m.countCalls("start web.service"); n != 1 {
			t.Errorf("the unit was started %d times, want 1", n)
		}
	})
}

// TestConnectionLostDuringQuery checks that a query is repeated if the connection ends during it, even if
// systemd then refuses connections for most of the operation's time.
func TestConnectionLostDuringQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit})
		u, ctx := m.newUnit(t, webUnit), wait.Context(t, time.Minute)
		for i, op := range []func() error{func() error { return u.Start(ctx, 1, false) }, func() error { return u.Monitor(ctx) }, func() error { return u.Stop(ctx) }} {
			m.failingQueries = 3
			if err := op(); err != nil {
				t.Errorf("operation %d: %v", i, err)
			}
		}
		m.units[webUnit].ActiveState = "active"
		refuse := 20 // These attempts last far beyond the deadline that the context reports.
		u.opt.Dial = func(context.Context) (Manager, error) {
			if refuse--; refuse >= 0 {
				return nil, errDial
			}
			m.openConns++
			return m, nil
		}
		if err := u.Stop(earlyDeadlineContext{wait.Context(t, time.Minute)}); err != nil {
			t.Errorf("a stop gave up before its context ended: %v", err)
		}
	})
}

// earlyDeadlineContext is a context that reports a deadline long before it actually ends.
type earlyDeadlineContext struct{ context.Context }

func (earlyDeadlineContext) Deadline() (time.Time, bool) {
	return time.Now().Add(10 * time.Millisecond), true
}

// TestMonitorWithUnresponsiveSystemd checks that an unresponsive systemd is not a failure of the service as
// long as the service's main process is in its cgroup.
func TestMonitorWithUnresponsiveSystemd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit})
		m.groups, m.mainPID = map[string]string{webUnit: "/system.slice/web.service"}, 4242
		procs := "/sys/fs/cgroup/system.slice/web.service/cgroup.procs"
		m.writeFile(t, procs, "4242\n4243\n")
		u := m.newUnit(t, webUnit)
		if err := u.Start(wait.Context(t, time.Minute), 1, false); err != nil {
			t.Fatal(err)
		}
		u.opt.Dial = func(context.Context) (Manager, error) { return nil, errDial }
		if err := u.Monitor(wait.Context(t, 100*time.Millisecond)); !errors.Is(err, resources.ErrNotAsked) {
			t.Error(err)
		}
		m.writeFile(t, procs, "4243\n")
		if err := u.Monitor(wait.Context(t, 100*time.Millisecond)); err == nil || errors.Is(err, resources.ErrUnsure) {
			t.Error("Monitor did not report a definite failure although the main process is gone")
		}
		if err := u.Stop(wait.Context(t, 100*time.Millisecond)); err == nil {
			t.Error("Stop succeeded although systemd did not respond")
		}
	})
}

// TestAreNoOpCommands checks which commands are recognized as having no effect.
func TestAreNoOpCommands(t *testing.T) {
	for line, want := range map[string]bool{"/bin/true": true, "/usr/bin/true": true, "/bin/echo ready": true, "/bin/sh -c :": true, "/usr/sbin/nft -f x": false,
		"/bin/sh -c ./start": false, "": false} {
		if got := areNoOpCommands([][]string{strings.Fields(line)}); got != want {
			t.Errorf("%q: %t", line, got)
		}
	}
	if areNoOpCommands(nil) || areNoOpCommands([][]string{{"/bin/true"}, {"/sbin/blkdeactivate"}}) {
		t.Error("areNoOpCommands = true for a unit with no commands or with a real stop command, want false")
	}
}

// TestStopExtendedWhileWriting checks that a unit that is still writing when its time is over is not killed,
// and that the error asks for the stop to be repeated.
func TestStopExtendedWhileWriting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeManager(t, Props{ID: webUnit, ActiveState: "active"})
		u := m.newUnit(t, webUnit)
		n := uint64(0)
		u.writeMeter = meter.Start(func() uint64 { n += meter.WriteStep; return n }, meter.WriteStep)
		defer u.writeMeter.Close()
		for !u.writeMeter.IsProgressing() {
			time.Sleep(pollInterval / 10)
		}
		m.units[webUnit].Job = 7
		past := time.Now().Add(-time.Second)
		if _, _, err := u.waitForJob(wait.Context(t, time.Minute), m, webUnit, nil, past); !errors.Is(err, resources.ErrAdvancing) || m.killed {
			t.Errorf("%v; killed: %t", err, m.killed)
		}
	})
}

// TestSettles checks that Settles requests a later check for the service types that count as started as soon as
// they have forked, but not after an adoption.
func TestSettles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for kind, want := range map[string]time.Duration{"simple": minProcessLifetime, "exec": minProcessLifetime, "forking": minProcessLifetime, "notify": 0, "dbus": 0} {
			m := newFakeManager(t, Props{ID: webUnit, Type: kind, UnitFileState: "disabled"})
			u, ctx := m.newUnit(t, webUnit), wait.Context(t, time.Minute)
			if err := u.Start(ctx, 1, false); err != nil || u.Settles() != want {
				t.Errorf("%s: Settles() = %v, want %v (Start error: %v)", kind, u.Settles(), want, err)
			}
			if err := u.Start(ctx, 2, true); err != nil || u.Settles() != 0 {
				t.Errorf("%s: Settles() after adoption = %v, want 0 (Start error: %v)", kind, u.Settles(), err)
			}
		}
	})
}
