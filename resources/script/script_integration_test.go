//go:build integration

package script

import (
	"fmt"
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

// isProcessAlive reports whether the process whose pid is in a file runs.
func (s *fixture) isProcessAlive(name string) bool {
	pid, err := strconv.Atoi(s.readFile(name))
	if err != nil {
		return false
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(b), ") Z ")
}

// killProcess ends the process whose pid is in a file.
func (s *fixture) killProcess(name string) {
	s.t.Helper()
	pid, err := strconv.Atoi(s.readFile(name))
	if err != nil || pid <= 1 {
		s.t.Fatalf("no process is named: %q", s.readFile(name))
	}
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		s.t.Fatal(err)
	}
}

func TestLSB(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newFixture(t)
	sc := s.installScript(state.StyleLSB, lsbScript)
	checkError(t, "monitor before", sc.Monitor(wait.Context(s.t, time.Minute)), "status 3 (not running): foo is stopped")
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 42, false), "")
	if s.readFile("env") != "42 1" || !s.isProcessAlive("pid") || s.readFile("calls") != "status status start status" {
		t.Errorf("environment %q, calls %q", s.readFile("env"), s.readFile("calls"))
	}
	checkError(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
	// Another life of the daemon takes it as it is.
	before := s.readFile("pid")
	checkError(t, "adoption", sc.Start(wait.Context(s.t, time.Minute), 43, true), "")
	if s.readFile("pid") != before || s.log.Len() > 0 {
		t.Errorf("adopted: %q, then %q; log %s", before, s.readFile("pid"), s.log)
	}
	checkError(t, "a start of what runs", sc.Start(wait.Context(s.t, time.Minute), 44, false), "")
	if !strings.Contains(s.log.String(), "code=RESOURCE_ALREADY_ACTIVE") {
		t.Errorf("the log says %q", s.log)
	}
	checkError(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
	checkError(t, "monitor after", sc.Monitor(wait.Context(s.t, time.Minute)), "status 3")
	checkError(t, "second stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
}

// A stop that succeeds and leaves a process: the process is ended, or the stop has failed.
func TestStopKillsLeftoverProcesses(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newFixture(t)
	sc := s.installScript(state.StyleLSB, strings.ReplaceAll(lsbScript, "stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid", "stop) cp $D/pid $D/left; rm -f $D/pid"))
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
	checkError(t, "stop", s.grace.Expire(t, 24*time.Second, sc.Stop), "")
	if s.readFile("left") == "" || s.isProcessAlive("left") {
		t.Errorf("process %s still runs after the stop", s.readFile("left"))
	}
}

// A stop that fails, that hangs, that says nothing true: its processes are ended, and it is asked once more.
func TestStopEscalation(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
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
			checkError(t, "stop", s.grace.Expire(t, 16*time.Second, sc.Stop), c.want)
			if s.isProcessAlive("pid") {
				t.Error("the service still runs")
			}
		})
	}
}

// A start that fails says what the script said; one whose service never comes up is no success.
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

// A daemon that restarts takes over a service whose script is broken just then. One that has died is not.
func TestAdoptionWithBrokenScript(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newFixture(t)
	checkError(t, "start", s.installScript(state.StyleLSB, lsbScript).Start(wait.Context(s.t, time.Minute), 1, false), "")
	checkError(t, "adoption", s.installScript(state.StyleLSB, "case $1 ni").Start(wait.Context(s.t, time.Minute), 1, true), "")
	checkError(t, "stop", s.installScript(state.StyleLSB, lsbScript).Stop(wait.Context(s.t, time.Minute)), "")
	checkError(t, "adoption of nothing", s.installScript(state.StyleLSB, "case $1 ni").Start(wait.Context(s.t, time.Minute), 1, true), "Syntax error")
}

// A service whose stop outlives a daemon is not taken for one that runs.
func TestNoAdoptionDuringStop(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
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

// A full /run is no reason to kill a service: its own stop is run, although that cannot be written down.
func TestStopWithoutStateDirectory(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newFixture(t)
	sc := s.installScript(state.StyleLSB, lsbScript)
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	checkError(t, "no room", os.RemoveAll(s.opt.Dir), "")
	checkError(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
	if told := s.supervisorLog.String(); !strings.Contains(s.readFile("calls"), "stop") || strings.Contains(told, "failed; terminating its processes") {
		t.Errorf("it was asked: %s\n%s", s.readFile("calls"), told)
	}
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 2, false), "no such file")
}
