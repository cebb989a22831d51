//go:build integration

package script

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// isProcessAlive reports whether the process whose PID is in the named file exists and is not a zombie.
func (s *fixture) isProcessAlive(name string) bool {
	pid, err := strconv.Atoi(s.readFile(name))
	return err == nil && proctest.IsAlive(pid)
}

// killProcess kills the process whose PID is in the named file.
func (s *fixture) killProcess(name string) {
	s.t.Helper()
	pid, err := strconv.Atoi(s.readFile(name))
	if err != nil || pid <= 1 {
		s.t.Fatalf("the pid file does not contain a valid PID: %q", s.readFile(name))
	}
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		s.t.Fatal(err)
	}
}

// TestLSB checks the start, monitoring, adoption and stop of a conforming init script.
func TestLSB(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	sc := s.installScript(state.StyleLSB, lsbScript)
	checkError(t, "monitor before", sc.Monitor(wait.Context(s.t, time.Minute)), "status 3 (not running): foo is stopped")
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 42, false), "")
	if s.readFile("env") != "42 1" || !s.isProcessAlive("pid") || s.readFile("calls") != "status status start status" {
		t.Errorf("the service is not running, or Start used an unexpected environment %q or calls %q", s.readFile("env"), s.readFile("calls"))
	}
	checkError(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
	// A restarted daemon adopts the service without starting it again.
	before := s.readFile("pid")
	checkError(t, "adoption", sc.Start(wait.Context(s.t, time.Minute), 43, true), "")
	if s.readFile("pid") != before || s.log.Len() > 0 {
		t.Errorf("adoption changed the PID or logged a message: pid %q before, %q after; log: %s", before, s.readFile("pid"), s.log)
	}
	checkError(t, "a start of what runs", sc.Start(wait.Context(s.t, time.Minute), 44, false), "")
	if !strings.Contains(s.log.String(), "code=RESOURCE_ALREADY_ACTIVE") {
		t.Errorf("log = %q, want code=RESOURCE_ALREADY_ACTIVE", s.log)
	}
	checkError(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
	checkError(t, "monitor after", sc.Monitor(wait.Context(s.t, time.Minute)), "status 3")
	checkError(t, "second stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
}

// TestStopKillsLeftoverProcesses checks that Stop kills a process that a successful stop action leaves behind.
func TestStopKillsLeftoverProcesses(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	sc := s.installScript(state.StyleLSB, strings.ReplaceAll(lsbScript, "stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid", "stop) cp $D/pid $D/left; rm -f $D/pid"))
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
	checkError(t, "stop", s.grace.RunWithShortGrace(t, 24*time.Second, sc.Stop), "")
	if s.readFile("left") == "" || s.isProcessAlive("left") {
		t.Errorf("process %s still runs after the stop", s.readFile("left"))
	}
}

// TestStopEscalation checks that Stop kills the service's processes and repeats the stop action if that action
// fails, hangs or has no effect.
func TestStopEscalation(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct{ stop, want string }{
		"fails":          {"[ -e $D/pid ] || exit 0; alive && { echo no >&2; exit 1; }; rm -f $D/pid", ""},
		"hangs":          {"while alive; do sleep 0.1; done; rm -f $D/pid", ""},
		"does nothing":   {"alive || rm -f $D/pid", ""},
		"never succeeds": {"rm -f $D/foo.unused; touch $D/forever; exit 1", "stop exited with code 1"},
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			text := strings.Replace(lsbScript, "stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid", "stop) "+c.stop, 1)
			text = strings.Replace(text, "status) alive", "status) [ -e $D/forever ] && exit 0; alive", 1)
			sc := s.installScript(state.StyleLSB, text)
			checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
			checkError(t, "stop", s.grace.RunWithShortGrace(t, 16*time.Second, sc.Stop), c.want)
			if s.isProcessAlive("pid") {
				t.Error("the service still runs")
			}
		})
	}
}

// TestStartFails checks that the error of a failed start includes the script's output, and that Start fails if
// the service never comes up.
func TestStartFails(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	sc := s.installScript(state.StyleLSB, `case $1 in start) echo "foo: no licence" >&2; exit 6;; status) exit 3;; esac`)
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false),
		"start exited with code 6 (the service is not configured on this node): foo: no licence")
	sc = s.installScript(state.StyleLSB, `case $1 in start) exit 0;; status) exit 3;; esac`)
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "start succeeded, but the status action reports that the service is not running: status 3")
	sc = s.installScript(state.StyleLSB, `sleep 1000`)
	checkError(t, "start", sc.Start(wait.Context(s.t, 2*time.Second), 1, false), "status timed out")
}

// TestAdoptionWithBrokenScript checks that a restarted daemon adopts a live service even if its script is
// broken at that moment, but does not adopt a service that is gone.
func TestAdoptionWithBrokenScript(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	checkError(t, "start", s.installScript(state.StyleLSB, lsbScript).Start(wait.Context(s.t, time.Minute), 1, false), "")
	checkError(t, "adoption", s.installScript(state.StyleLSB, "case $1 ni").Start(wait.Context(s.t, time.Minute), 1, true), "")
	checkError(t, "stop", s.installScript(state.StyleLSB, lsbScript).Stop(wait.Context(s.t, time.Minute)), "")
	checkError(t, "adoption of nothing", s.installScript(state.StyleLSB, "case $1 ni").Start(wait.Context(s.t, time.Minute), 1, true), "Syntax error")
}

// TestNoAdoptionDuringStop checks that a service is not adopted while an earlier stop, such as one that
// outlived the daemon, is still in progress.
func TestNoAdoptionDuringStop(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	slow := strings.Replace(lsbScript, "stop) ", "stop) : >$D/stopping; while [ ! -e $D/go ]; do sleep 0.05; done; ", 1)
	sc := s.installScript(state.StyleLSB, slow)
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	stopped := make(chan error)
	go func() { stopped <- sc.Stop(wait.Context(t, time.Minute)) }()
	wait.Until(t, time.Minute, "the stop has begun", func() bool { _, err := os.Stat(s.dir + "/stopping"); return err == nil })
	checkError(t, "adoption", sc.Start(wait.Context(t, time.Minute), 1, true), "was being stopped")
	checkError(t, "its end", os.WriteFile(s.dir+"/go", nil, 0o600), "")
	checkError(t, "stop", <-stopped, "")
}

// TestStopWithoutStateDirectory checks that the stop action runs even if the supervisor cannot record it. A
// full /run is no reason to kill a service.
func TestStopWithoutStateDirectory(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	sc := s.installScript(state.StyleLSB, lsbScript)
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	checkError(t, "no room", os.RemoveAll(s.opt.Dir), "")
	checkError(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
	if told := s.supervisorLog.String(); !strings.Contains(s.readFile("calls"), "stop") || strings.Contains(told, "failed; terminating its processes") {
		t.Errorf("the stop action did not run or failed; calls: %s\n%s", s.readFile("calls"), told)
	}
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 2, false), "no such file")
}
