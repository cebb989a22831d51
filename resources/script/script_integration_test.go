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

// runs reports whether the process whose pid is in a file runs.
func (s *stage) runs(name string) bool {
	pid, err := strconv.Atoi(s.read(name))
	if err != nil {
		return false
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(b), ") Z ")
}

// kill ends the process whose pid is in a file.
func (s *stage) kill(name string) {
	s.t.Helper()
	pid, err := strconv.Atoi(s.read(name))
	if err != nil || pid <= 1 {
		s.t.Fatalf("no process is named: %q", s.read(name))
	}
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		s.t.Fatal(err)
	}
}

func TestLSB(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	sc := s.script(state.StyleLSB, lsb)
	wants(t, "monitor before", sc.Monitor(wait.Context(s.t, time.Minute)), "status 3 (not running): foo is stopped")
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 42, false), "")
	if s.read("env") != "42 1" || !s.runs("pid") || s.read("calls") != "status status start status" {
		t.Errorf("environment %q, calls %q", s.read("env"), s.read("calls"))
	}
	wants(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
	// Another life of the daemon takes it as it is.
	before := s.read("pid")
	wants(t, "adoption", sc.Start(wait.Context(s.t, time.Minute), 43, true), "")
	if s.read("pid") != before || s.log.Len() > 0 {
		t.Errorf("adopted: %q, then %q; log %s", before, s.read("pid"), s.log)
	}
	wants(t, "a start of what runs", sc.Start(wait.Context(s.t, time.Minute), 44, false), "")
	if !strings.Contains(s.log.String(), "code=RESOURCE_ALREADY_ACTIVE") {
		t.Errorf("the log says %q", s.log)
	}
	wants(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
	wants(t, "monitor after", sc.Monitor(wait.Context(s.t, time.Minute)), "status 3")
	wants(t, "second stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
}

// A stop that succeeds and leaves a process: the process is ended, or the stop has failed.
func TestNothingRemains(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	sc := s.script(state.StyleLSB, strings.ReplaceAll(lsb, "stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid", "stop) cp $D/pid $D/left; rm -f $D/pid"))
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
	wants(t, "stop", s.grace.Expire(t, 24*time.Second, sc.Stop), "")
	if s.read("left") == "" || s.runs("left") {
		t.Errorf("process %s still runs after the stop", s.read("left"))
	}
}

// A stop that fails, that hangs, that says nothing true: its processes are ended, and it is asked once more.
func TestLadder(t *testing.T) {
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
			s := newStage(t)
			text := strings.Replace(lsb, "stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid", "stop) "+c.stop, 1)
			text = strings.Replace(text, "status) alive", "status) [ -e $D/forever ] && exit 0; alive", 1)
			sc := s.script(state.StyleLSB, text)
			wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
			wants(t, "stop", s.grace.Expire(t, 16*time.Second, sc.Stop), c.want)
			if s.runs("pid") {
				t.Error("the service still runs")
			}
		})
	}
}

// A start that fails says what the script said; one whose service never comes up is no success.
func TestStartFails(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	sc := s.script(state.StyleLSB, `case $1 in start) echo "foo: no licence" >&2; exit 6;; status) exit 3;; esac`)
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false),
		"start exited with code 6 (the service is not configured on this node): foo: no licence")
	sc = s.script(state.StyleLSB, `case $1 in start) exit 0;; status) exit 3;; esac`)
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "start succeeded, but the status action reports that the service is not running: status 3")
	sc = s.script(state.StyleLSB, `sleep 1000`)
	wants(t, "start", sc.Start(wait.Context(s.t, 2*time.Second), 1, false), "status timed out")
}

// A daemon that restarts takes over a service whose script is broken just then. One that has died is not.
func TestAdoptedWithoutItsScript(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	wants(t, "start", s.script(state.StyleLSB, lsb).Start(wait.Context(s.t, time.Minute), 1, false), "")
	wants(t, "adoption", s.script(state.StyleLSB, "case $1 ni").Start(wait.Context(s.t, time.Minute), 1, true), "")
	wants(t, "stop", s.script(state.StyleLSB, lsb).Stop(wait.Context(s.t, time.Minute)), "")
	wants(t, "adoption of nothing", s.script(state.StyleLSB, "case $1 ni").Start(wait.Context(s.t, time.Minute), 1, true), "Syntax error")
}

// A service whose stop outlives a daemon is not taken for one that runs.
func TestNotAdoptedWhileItIsStopped(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	slow := strings.Replace(lsb, "stop) ", "stop) : >$D/stopping; while [ ! -e $D/go ]; do sleep 0.05; done; ", 1)
	sc := s.script(state.StyleLSB, slow)
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	stopped := make(chan error)
	go func() { stopped <- sc.Stop(wait.Context(t, time.Minute)) }()
	wait.Until(t, time.Minute, "the stop has begun", func() bool { _, err := os.Stat(s.dir + "/stopping"); return err == nil })
	wants(t, "adoption", sc.Start(wait.Context(t, time.Minute), 1, true), "was being stopped")
	wants(t, "its end", os.WriteFile(s.dir+"/go", nil, 0o600), "")
	wants(t, "stop", <-stopped, "")
}

// A full /run is no reason to kill a service: its own stop is run, although that cannot be written down.
func TestStoppedWithoutARecord(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	sc := s.script(state.StyleLSB, lsb)
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	wants(t, "no room", os.RemoveAll(s.opt.Dir), "")
	wants(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
	if told := s.tell.String(); !strings.Contains(s.read("calls"), "stop") || strings.Contains(told, "failed; terminating its processes") {
		t.Errorf("it was asked: %s\n%s", s.read("calls"), told)
	}
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 2, false), "no such file")
}
