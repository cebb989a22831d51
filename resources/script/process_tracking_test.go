//go:build integration

package script

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
	"github.com/picket-ha/picket/resources/process"
)

// databaseScript is a script whose service keeps running for a while after SIGTERM, and whose stop action does
// not wait for it.
const databaseScript = `case $1 in
start) setsid $D/db >/dev/null 2>&1 </dev/null & echo $! >$D/pid; echo $! >>$D/all
	until [ "$(cat $D/ready 2>/dev/null)" = $! ]; do sleep 0.05; done ;;
stop) [ -f $D/pid ] && kill $(cat $D/pid) 2>/dev/null; exit 0 ;;
restart) $0 stop; while kill -0 $(cat $D/pid) 2>/dev/null; do sleep 0.05; done; $0 start ;;
status) [ -f $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null && exit 0; exit 3 ;;
esac
`

// installDatabase installs the service program $D/db and a script with the given text.
func (s *fixture) installDatabase(text string) *Script {
	s.t.Helper()
	db := "#!/bin/bash\ntrap 'end=1' TERM\necho $$ >" + s.dir + "/ready\nwhile [ -z \"$end\" ]; do sleep 0.2; done\n" +
		"[ -e " + s.dir + "/slow ] && sleep 3\necho good >>" + s.dir + "/ended\n"
	if err := proctest.WriteExecutable(filepath.Join(s.dir, "db"), []byte(db), 0o755); err != nil {
		s.t.Fatal(err)
	}
	return s.installScript(state.StyleLSB, text)
}

// runManually runs an action of the script outside the supervisor, as an administrator would.
func (s *fixture) runManually(sc *Script, action string) {
	s.t.Helper()
	cmd := exec.Command(sc.opt.Path, action)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("running %s manually failed: %v, %s", action, err, out)
	}
}

// TestStopWaitsForExit checks that Stop waits until the service has exited gracefully, regardless of how it was
// started and of what the stop action returns.
func TestStopWaitsForExit(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid", "bash")
	restart := func(s *fixture, sc *Script) { s.runManually(sc, "restart") }
	monitor := func(s *fixture, sc *Script) {
		checkError(s.t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
	}
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct {
		text  string
		atime bool // the service is started at boot, before picket
		meet  []func(*fixture, *Script)
		ends  string
	}{
		"a stop that returns early": {databaseScript, false, nil, "good"},
		"a stop that fails": {
			strings.Replace(databaseScript, "2>/dev/null; exit 0", "2>/dev/null; exit 1", 1), false, nil, "good"},
		"a stop that removes the pid file": {
			strings.Replace(databaseScript, "2>/dev/null; exit 0", "2>/dev/null; rm -f $D/pid", 1),
			false, []func(*fixture, *Script){monitor, restart}, "good good"},
		"restarted by hand":             {databaseScript, false, []func(*fixture, *Script){monitor, restart}, "good good"},
		"restarted by hand, and seen":   {databaseScript, false, []func(*fixture, *Script){monitor, restart, monitor}, "good good"},
		"restarted twice":               {databaseScript, false, []func(*fixture, *Script){monitor, restart, monitor, restart}, "good good good"},
		"restarted right after a start": {databaseScript, false, []func(*fixture, *Script){restart}, "good good"},
		"restarted while picket was down": {databaseScript, false, []func(*fixture, *Script){monitor, restart, func(s *fixture, sc *Script) {
			s.restartDaemon()
			sc.opt.Supervisor = s.supervisor
			checkError(s.t, "adoption", sc.Start(wait.Context(s.t, time.Minute), 2, true), "")
		}}, "good good"},
		"started at boot": {
			strings.Replace(databaseScript, "2>/dev/null; exit 0", "2>/dev/null; rm -f $D/pid", 1),
			true, nil, "good"},
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			sc := s.installDatabase(c.text)
			if c.atime {
				s.runManually(sc, "start")
			}
			checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
			for _, f := range c.meet {
				f(s, sc)
			}
			// Only this stop tests the waiting, so until now the service has exited immediately.
			checkError(t, "slowing it down", os.WriteFile(filepath.Join(s.dir, "slow"), nil, 0o644), "")
			checkError(t, "stop", sc.Stop(wait.Context(t, 2*time.Minute)), "")
			if got := s.readFile("ended"); got != c.ends {
				t.Errorf("the services recorded %q on exit, want %q", got, c.ends)
			}
		})
	}
}

// restartDaemon simulates a restart of the daemon by replacing the supervisor.
func (s *fixture) restartDaemon() {
	s.t.Helper()
	h, err := process.NewSupervisor(s.opt)
	if err != nil {
		s.t.Fatal(err)
	}
	s.supervisor = h
}

// TestUnrelatedProcessesAreNotSignaled checks that a process that only resembles the service is never signaled.
func TestUnrelatedProcessesAreNotSignaled(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	s.installAppd()
	sc := s.installScript(state.StyleLSB, daemonScript)
	other := func(args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(s.dir, "appd"), args...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		return cmd
	}
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	checkError(t, "monitor", sc.Monitor(wait.Context(t, time.Minute)), "")
	others := []*exec.Cmd{other("1000"), other("1001")}
	time.Sleep(100 * time.Millisecond) // The start time of a process has a resolution of 10 ms.
	checkError(t, "monitor beside the others", sc.Monitor(wait.Context(t, time.Minute)), "")
	s.killProcess("pid")
	for s.isProcessAlive("pid") {
		time.Sleep(time.Millisecond)
	}
	checkError(t, "monitor of what has died", sc.Monitor(wait.Context(t, time.Minute)), "(not running)")
	checkError(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")

	// The pid file names an unrelated process, as if that had reused the service's PID.
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 2, false), "")
	checkError(t, "monitor", sc.Monitor(wait.Context(t, time.Minute)), "")
	s.killProcess("pid")
	for s.isProcessAlive("pid") {
		time.Sleep(time.Millisecond)
	}
	stranger := exec.Command("/bin/sleep", "1000")
	if err := stranger.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = stranger.Process.Kill(); _ = stranger.Wait() })
	file := filepath.Join(s.dir, "pid")
	if err := os.WriteFile(file, fmt.Appendln(nil, stranger.Process.Pid), 0o644); err != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-time.Hour)
	if err := os.Chtimes(file, old, old); err != nil {
		t.Fatal(err)
	}
	checkError(t, "monitor of what has died", sc.Monitor(wait.Context(t, time.Minute)), "which is a different program")
	for _, cmd := range append(others, stranger) {
		if !proctest.IsAlive(cmd.Process.Pid) {
			t.Errorf("unrelated process %v was terminated", cmd.Args)
		}
	}
}

// TestLookAlikeProcessBlocksStop checks that Stop waits for, but does not kill, a process that may be the
// service restarted by someone else, if nothing proves whose process it is.
func TestLookAlikeProcessBlocksStop(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	s.installAppd()
	// The status action reveals only whether the service is up, not which process it is.
	sc := s.installScript(state.StyleLSB, `case $1 in
start) setsid $D/appd 1000 >/dev/null 2>&1 & echo $! >$D/number; : >$D/up ;;
stop) kill $(cat $D/number) 2>/dev/null; exit 0 ;;
status) /bin/ls $D/up >/dev/null 2>&1 && /bin/true $$ || exit 3 ;;
esac
`)
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	checkError(t, "monitor", sc.Monitor(wait.Context(t, time.Minute)), "")
	s.killProcess("number")
	cmd := exec.Command(filepath.Join(s.dir, "appd"), "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	name := fmt.Sprintf("appd (pid %d)", cmd.Process.Pid)
	checkError(t, "stop", s.grace.RunWithShortGrace(t, 8*time.Second, sc.Stop), name)
	checkError(t, "second stop", s.grace.RunWithShortGrace(t, 8*time.Second, sc.Stop), name)
	select {
	case err := <-ended:
		t.Fatalf("the look-alike process was terminated: %v", err)
	default:
	}
	_ = cmd.Process.Kill()
	<-ended
	if err := os.Remove(filepath.Join(s.dir, "up")); err != nil {
		t.Fatal(err)
	}
	checkError(t, "stop once it has ended", sc.Stop(wait.Context(t, time.Minute)), "")
}
