package script

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/process"
)

func TestMain(m *testing.M) {
	if process.IsKeeper(os.Args) {
		os.Exit(process.Keep())
	}
	os.Exit(m.Run())
}

// stage is a directory of scripts and what they leave.
type stage struct {
	t    *testing.T
	dir  string
	host *process.Supervisor
	opt  process.Options  // of the host
	log  *strings.Builder // of scripts
	tell *strings.Builder // of the host
}

func newStage(t *testing.T) *stage {
	t.Helper()
	log, tell := &strings.Builder{}, &strings.Builder{}
	opt := process.Options{
		Dir:      t.TempDir(),
		Space:    fmt.Sprintf("t%d-%x", os.Getpid(), time.Now().UnixNano()),
		NoCgroup: true,
		Logger:   slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), tell), nil)),
	}
	h, err := process.NewSupervisor(opt)
	if err != nil {
		t.Fatal(err)
	}
	return &stage{t, t.TempDir(), h, opt, log, tell}
}

// script installs a script; $D is the stage's directory in it.
func (s *stage) script(style, text string, args ...string) *Script {
	s.t.Helper()
	path := filepath.Join(s.dir, "foo")
	// No other test runs the same program with the same arguments: such a one could be the service, started anew.
	own := crc32.ChecksumIEEE([]byte(s.dir))
	text = strings.ReplaceAll(text, "sleep 1000", fmt.Sprintf("sleep 1000.%d", own))
	text = strings.ReplaceAll(text, "do sleep 0.05; done'", fmt.Sprintf("do sleep 0.05; done; : %d'", own))
	if err := os.WriteFile(path, []byte("#!/bin/sh\nD="+s.dir+"\n"+text), 0o755); err != nil {
		s.t.Fatal(err)
	}
	sc, err := build(Options{ID: ID(path, args), Path: path, Style: style, Args: args, Node: "node1", Supervisor: s.host, Logger: slog.New(slog.NewTextHandler(s.log, nil))}, []string{s.dir})
	if err != nil {
		s.t.Fatal(err)
	}
	return sc
}

func (s *stage) read(name string) string {
	b, _ := os.ReadFile(filepath.Join(s.dir, name))
	return strings.Join(strings.Fields(string(b)), " ")
}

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

// wants demands an error that holds a text, or none where that is empty.
func wants(t *testing.T, what string, err error, text string) {
	t.Helper()
	if text == "" && err != nil || text != "" && (err == nil || !strings.Contains(err.Error(), text)) {
		t.Errorf("%s: %v, want %q", what, err, text)
	}
}

// lsb is an init script that does what LSB asks for, around a daemon that is deaf to SIGTERM.
const lsb = `alive() { [ -e $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null; }
echo "$*" >>$D/calls
case "$1" in
start) alive && exit 0; echo "$PICKET_EPOCH $_SYSTEMCTL_SKIP_REDIRECT" >$D/env; setsid sh -c 'trap "" TERM; while :; do sleep 0.05; done' >/dev/null 2>&1 & echo $! >$D/pid ;;
stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid ;;
status) alive && exit 0; [ -e $D/pid ] && exit 1; echo "foo is stopped"; exit 3 ;;
esac`

func TestLSB(t *testing.T) {
	s := newStage(t)
	sc := s.script(state.StyleLSB, lsb)
	wants(t, "monitor before", sc.Monitor(wait.Context(s.t, time.Minute)), "status 3, it does not run: foo is stopped")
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
	if !strings.Contains(s.log.String(), "runs already and is taken for ours") {
		t.Errorf("the log says %q", s.log)
	}
	wants(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
	wants(t, "monitor after", sc.Monitor(wait.Context(s.t, time.Minute)), "status 3")
	wants(t, "second stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
}

// A stop that succeeds and leaves a process: the process is ended, or the stop has failed.
func TestNothingRemains(t *testing.T) {
	s := newStage(t)
	sc := s.script(state.StyleLSB, strings.ReplaceAll(lsb, "stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid", "stop) cp $D/pid $D/left; rm -f $D/pid"))
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
	wants(t, "stop", sc.Stop(wait.Context(s.t, 24*time.Second)), "")
	if s.read("left") == "" || s.runs("left") {
		t.Errorf("process %s still runs after the stop", s.read("left"))
	}
}

// A stop that fails, that hangs, that says nothing true: its processes are ended, and it is asked once more.
func TestLadder(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ stop, want string }{
		"fails":          {"[ -e $D/pid ] || exit 0; alive && { echo no >&2; exit 1; }; rm -f $D/pid", ""},
		"hangs":          {"while alive; do sleep 0.01; done; rm -f $D/pid", ""},
		"does nothing":   {"alive || rm -f $D/pid", ""},
		"never succeeds": {"rm -f $D/foo.unused; touch $D/forever; exit 1", "stop ended with 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // the one that hangs takes its time
			s := newStage(t)
			text := strings.Replace(lsb, "stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid", "stop) "+c.stop, 1)
			text = strings.Replace(text, "status) alive", "status) [ -e $D/forever ] && exit 0; alive", 1)
			sc := s.script(state.StyleLSB, text)
			wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
			wants(t, "stop", sc.Stop(wait.Context(s.t, 16*time.Second)), c.want)
			if s.runs("pid") {
				t.Error("the service still runs")
			}
		})
	}
}

// A start that fails says what the script said; one whose service never comes up is no success.
func TestStartFails(t *testing.T) {
	s := newStage(t)
	sc := s.script(state.StyleLSB, `case $1 in start) echo "foo: no licence" >&2; exit 6;; status) exit 3;; esac`)
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false),
		"start ended with 6, it is not configured on this node: foo: no licence")
	sc = s.script(state.StyleLSB, `case $1 in start) exit 0;; status) exit 3;; esac`)
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "start succeeded, but its status says that it does not run: status 3")
	sc = s.script(state.StyleLSB, `sleep 1000`)
	wants(t, "start", sc.Start(wait.Context(s.t, 2*time.Second), 1, false), "status did not end in time")
}

// Heartbeat's scripts get their arguments first, and what they print decides, whatever their exit code.
func TestHeartbeat(t *testing.T) {
	s := newStage(t)
	sc := s.script(state.StyleHeartbeat, `echo "$*" >>$D/calls
case "$3" in
start) echo "$HA_CURHOST $HA_RESOURCEDIR" >$D/env; : >$D/on ;;
stop) rm $D/on; exit 1 ;;
status) [ -e $D/on ] && { echo running; exit 5; }; echo "Not running"; exit 0 ;;
esac`, "r0", "a b")
	if sc.Describe() != "script "+s.dir+"/foo r0 a b" || string(sc.opt.ID) != "script:"+s.dir+"/foo::r0::a b" {
		t.Error(sc.Describe(), sc.opt.ID)
	}
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
	if s.read("env") != "node1 /etc/ha.d/resource.d" || s.read("calls") != "r0 a b status r0 a b start r0 a b status" {
		t.Errorf("%q %q", s.read("env"), s.read("calls"))
	}
	wants(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
	wants(t, "stop that fails but stops", sc.Stop(wait.Context(s.t, time.Minute)), "")
	if !strings.Contains(s.tell.String(), "its own program says that nothing runs") {
		t.Errorf("the log says %q", s.tell)
	}
}

// The words of a status, as the patterns of we_own_resource in Heartbeat's ResourceManager take them.
func TestWords(t *testing.T) {
	for _, c := range []struct {
		out, err string
		running  bool
	}{
		{"running", "", true},
		{"is OK", "", true},
		{"foo is running\n", "", true},
		{"foo: Running (pid 17)", "", true},
		{"INFO:  Running OK", "", true},
		{"cannot determine status, may be running (Unknown)", "", false},
		{"NOT RUNNING", "", false},
		{"foo is NOT running", "", false},
		{"foo is not  running", "", false},
		{"foo is not\trunning", "", false},
		{"foo is not currently running", "", false},
		{"Not Running, OK", "", false},
		{"not found: foo.pid\nno foo is running", "", false},
		{"stopped (Secondary)", "", false},
		{"stopped", "is the lock daemon running?", false},
		{"", "foo is running", false},
		{"running", "foo is not running yet", true},
		{"ok", "", false},
	} {
		st := byText(process.Outcome{Stdout: c.out, Stderr: c.err})
		if st.running != c.running || st.silent != (c.out == "") {
			t.Errorf("%q, on stderr %q: %+v", c.out, c.err, st)
		}
	}
}

// Nothing outside the allowed directories is run, whoever put the path there and wherever a link leads.
func TestAllowedDirectories(t *testing.T) {
	for _, p := range []string{"/tmp/foo", "/etc/init.d/../passwd", "/etc/init.d/a/b", "etc/init.d/foo", "/usr/bin/env", "/etc/init.d/foo bar"} {
		if _, err := New(Options{ID: "script:x", Path: p, Style: state.StyleLSB}); err == nil || CheckPath(p) == nil {
			t.Errorf("%s was accepted", p)
		}
	}
	s := newStage(t)
	sc := s.script(state.StyleLSB, lsb)
	outside := filepath.Join(t.TempDir(), "evil")
	if err := errors.Join(os.WriteFile(outside, []byte("#!/bin/sh\ntouch "+s.dir+"/evil\n"), 0o755), os.Remove(sc.opt.Path), os.Symlink(outside, sc.opt.Path)); err != nil {
		t.Fatal(err)
	}
	wants(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "outside of")
	wants(t, "stop of what was never run", sc.Stop(wait.Context(s.t, time.Minute)), "")
	wants(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "outside of")
	if err := errors.Join(os.Remove(sc.opt.Path), os.WriteFile(sc.opt.Path, []byte("#!/bin/sh\ntouch "+s.dir+"/evil\n"), 0o755), unix.Chmod(sc.opt.Path, 0o775)); err != nil {
		t.Fatal(err)
	}
	wants(t, "a script that a group may write", sc.Start(wait.Context(s.t, time.Minute), 1, false), "can be written by others")
	if _, err := os.Stat(filepath.Join(s.dir, "evil")); err == nil {
		t.Error("it was run all the same")
	}
	// Not installed: nothing runs, and a stop may say so.
	if err := os.Remove(sc.opt.Path); err != nil {
		t.Fatal(err)
	}
	wants(t, "start of nothing", sc.Start(wait.Context(s.t, time.Minute), 1, false), "not installed on this node")
	wants(t, "stop of nothing", sc.Stop(wait.Context(s.t, time.Minute)), "")
}

func TestCheckArgs(t *testing.T) {
	for _, c := range []struct {
		style string
		args  []string
		want  string
	}{
		{state.StyleLSB, nil, ""}, {state.StyleHeartbeat, []string{"a", "/dev/x"}, ""},
		{state.StyleLSB, []string{"a"}, "takes no arguments"}, {"sysv", nil, "write lsb or heartbeat"},
		{state.StyleHeartbeat, []string{"a::b"}, "without '::'"}, {state.StyleHeartbeat, []string{""}, "1 to 256"}, {state.StyleHeartbeat, []string{"a\nb"}, "printable"},
		{state.StyleHeartbeat, make([]string, 33), "at most 32"},
	} {
		wants(t, c.style, CheckArgs(c.style, c.args), c.want)
	}
	if StyleOf("/etc/ha.d/resource.d/x") != state.StyleHeartbeat || StyleOf("/etc/init.d/x") != state.StyleLSB {
		t.Error("styles by directory")
	}
}

// A daemon that restarts takes over a service whose script is broken just then. One that has died is not.
func TestAdoptedWithoutItsScript(t *testing.T) {
	s := newStage(t)
	wants(t, "start", s.script(state.StyleLSB, lsb).Start(wait.Context(s.t, time.Minute), 1, false), "")
	wants(t, "adoption", s.script(state.StyleLSB, "case $1 ni").Start(wait.Context(s.t, time.Minute), 1, true), "")
	wants(t, "stop", s.script(state.StyleLSB, lsb).Stop(wait.Context(s.t, time.Minute)), "")
	wants(t, "adoption of nothing", s.script(state.StyleLSB, "case $1 ni").Start(wait.Context(s.t, time.Minute), 1, true), "Syntax error")
}

// A service whose stop outlives a daemon is not taken for one that runs.
func TestNotAdoptedWhileItIsStopped(t *testing.T) {
	s := newStage(t)
	slow := strings.Replace(lsb, "stop) ", "stop) : >$D/stopping; while [ ! -e $D/go ]; do sleep 0.05; done; ", 1)
	sc := s.script(state.StyleLSB, slow)
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	stopped := make(chan error)
	go func() { stopped <- sc.Stop(wait.Context(t, time.Minute)) }()
	wait.Until(t, time.Minute, "the stop has begun", func() bool { _, err := os.Stat(s.dir + "/stopping"); return err == nil })
	wants(t, "adoption", sc.Start(wait.Context(t, time.Minute), 1, true), "it was being stopped")
	wants(t, "its end", os.WriteFile(s.dir+"/go", nil, 0o600), "")
	wants(t, "stop", <-stopped, "")
}

// A full /run is no reason to kill a service: its own stop is run, although that cannot be written down.
func TestStoppedWithoutARecord(t *testing.T) {
	s := newStage(t)
	sc := s.script(state.StyleLSB, lsb)
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	wants(t, "no room", os.RemoveAll(s.opt.Dir), "")
	wants(t, "stop", sc.Stop(wait.Context(t, 20*time.Second)), "")
	if told := s.tell.String(); !strings.Contains(s.read("calls"), "stop") || strings.Contains(told, "what runs of it is ended") {
		t.Errorf("it was asked: %s\n%s", s.read("calls"), told)
	}
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 2, false), "no such file")
}
