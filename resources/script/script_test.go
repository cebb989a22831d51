package script

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
	"github.com/picket-ha/picket/resources/process"
)

func TestMain(m *testing.M) {
	tempdir.UseShort()
	if process.IsKeeper(os.Args) {
		os.Exit(process.RunKeeper())
	}
	os.Exit(m.Run())
}

// fixture provides a supervisor and a directory for a test's scripts and the files that they write.
type fixture struct {
	t             *testing.T
	dir           string
	supervisor    *process.Supervisor
	opt           process.Options  // for the supervisor
	log           *strings.Builder // log of the scripts
	supervisorLog *strings.Builder // for the supervisor
	grace         *proctest.Grace
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	log, supervisorLog, grace := &strings.Builder{}, &strings.Builder{}, &proctest.Grace{RealDeadlines: tier.Soak}
	opt := process.Options{
		Dir:             t.TempDir(),
		Space:           fmt.Sprintf("t%d-%x", os.Getpid(), time.Now().UnixNano()),
		NoCgroup:        true,
		ShortenGrace:    grace.Shorten,
		ExtraStatusTime: time.Minute,
		Logger:          slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), supervisorLog), nil)),
	}
	h, err := process.NewSupervisor(opt)
	if err != nil {
		t.Fatal(err)
	}
	return &fixture{t, t.TempDir(), h, opt, log, supervisorLog, grace}
}

// installScript installs a script with the given text and returns its resource. In the script, $D is the
// fixture's directory.
func (s *fixture) installScript(style, text string, args ...string) *Script {
	s.t.Helper()
	path := filepath.Join(s.dir, "foo")
	// Make the command lines unique, because the supervisor could mistake another test's process with the same
	// arguments for a restarted service.
	own := crc32.ChecksumIEEE([]byte(s.dir))
	text = strings.ReplaceAll(text, "sleep 1000", fmt.Sprintf("sleep 1000.%d", own))
	text = strings.ReplaceAll(text, "do sleep 0.05; done'", fmt.Sprintf("do sleep 0.05; done; : %d'", own))
	if err := proctest.WriteExecutable(path, []byte("#!/bin/sh\nD="+s.dir+"\n"+text), 0o755); err != nil {
		s.t.Fatal(err)
	}
	sc, err := newWithDirs(Options{ID: ID(path, args), Path: path, Style: style, Args: args, Node: "node1", Supervisor: s.supervisor, Logger: slog.New(slog.NewTextHandler(s.log, nil))}, []string{s.dir})
	if err != nil {
		s.t.Fatal(err)
	}
	return sc
}

func (s *fixture) readFile(name string) string {
	b, _ := os.ReadFile(filepath.Join(s.dir, name))
	return strings.Join(strings.Fields(string(b)), " ")
}

// checkError checks that err contains text, or that err is nil if text is empty.
func checkError(t *testing.T, what string, err error, text string) {
	t.Helper()
	if text == "" && err != nil || text != "" && (err == nil || !strings.Contains(err.Error(), text)) {
		t.Errorf("%s: %v, want %q", what, err, text)
	}
}

// lsbScript is an init script that conforms to the LSB. Its service ignores SIGTERM.
const lsbScript = `alive() { [ -e $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null; }
echo "$*" >>$D/calls
case "$1" in
start) alive && exit 0; echo "$PICKET_EPOCH $_SYSTEMCTL_SKIP_REDIRECT" >$D/env; setsid sh -c 'trap "" TERM; while :; do sleep 0.05; done' >/dev/null 2>&1 & echo $! >$D/pid ;;
stop) alive && kill -9 $(cat $D/pid); rm -f $D/pid ;;
status) alive && exit 0; [ -e $D/pid ] && exit 1; echo "foo is stopped"; exit 3 ;;
esac`

// TestHeartbeat checks that a Heartbeat script gets its arguments before the action, and that its output
// decides the status regardless of the exit code.
func TestHeartbeat(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	sc := s.installScript(state.StyleHeartbeat, `echo "$*" >>$D/calls
case "$3" in
start) echo "$HA_CURHOST $HA_RESOURCEDIR" >$D/env; : >$D/on ;;
stop) rm $D/on; exit 1 ;;
status) [ -e $D/on ] && { echo running; exit 5; }; echo "Not running"; exit 0 ;;
esac`, "r0", "a b")
	if sc.Describe() != "script "+s.dir+"/foo" || string(sc.opt.ID) != "script:"+s.dir+"/foo::r0::a b" {
		t.Error(sc.Describe(), sc.opt.ID)
	}
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
	if s.readFile("env") != "node1 /etc/ha.d/resource.d" || s.readFile("calls") != "r0 a b status r0 a b start r0 a b status" {
		t.Errorf("%q %q", s.readFile("env"), s.readFile("calls"))
	}
	checkError(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
	checkError(t, "stop that fails but stops", sc.Stop(wait.Context(s.t, time.Minute)), "")
	if !strings.Contains(s.supervisorLog.String(), "its status action reports that it is not running") {
		t.Errorf("log = %q, want a note that the status action reports the service as not running", s.supervisorLog)
	}
}

// TestParseHeartbeatStatus checks that status output is interpreted as by the patterns of we_own_resource in
// Heartbeat's ResourceManager.
func TestParseHeartbeatStatus(t *testing.T) {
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
		st := parseHeartbeatStatus(process.Outcome{Stdout: c.out, Stderr: c.err})
		if st.running != c.running || st.silent != (c.out == "") {
			t.Errorf("parseHeartbeatStatus with stdout %q and stderr %q returned unexpected status %+v", c.out, c.err, st)
		}
	}
}

// TestAllowedDirectories checks that no script outside the allowed directories is run, even through a symbolic
// link, and that a group-writable script is refused.
func TestAllowedDirectories(t *testing.T) {
	t.Parallel()
	for _, p := range []string{"/tmp/foo", "/etc/init.d/../passwd", "/etc/init.d/a/b", "etc/init.d/foo", "/usr/bin/env", "/etc/init.d/foo bar"} {
		if _, err := New(Options{ID: "script:x", Path: p, Style: state.StyleLSB}); err == nil || CheckPath(p) == nil {
			t.Errorf("%s was accepted", p)
		}
	}
	s := newFixture(t)
	sc := s.installScript(state.StyleLSB, lsbScript)
	outside := filepath.Join(t.TempDir(), "evil")
	if err := errors.Join(proctest.WriteExecutable(outside, []byte("#!/bin/sh\ntouch "+s.dir+"/evil\n"), 0o755), os.Remove(sc.opt.Path), os.Symlink(outside, sc.opt.Path)); err != nil {
		t.Fatal(err)
	}
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "which is outside")
	checkError(t, "stop of what was never run", sc.Stop(wait.Context(s.t, time.Minute)), "")
	checkError(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "which is outside")
	if err := errors.Join(os.Remove(sc.opt.Path), proctest.WriteExecutable(sc.opt.Path, []byte("#!/bin/sh\ntouch "+s.dir+"/evil\n"), 0o755), unix.Chmod(sc.opt.Path, 0o775)); err != nil {
		t.Fatal(err)
	}
	checkError(t, "a script that a group may write", sc.Start(wait.Context(s.t, time.Minute), 1, false), "writable by users other than its owner")
	if _, err := os.Stat(filepath.Join(s.dir, "evil")); err == nil {
		t.Error("the script was run although it was rejected")
	}
	// If the script is not installed, nothing is running, so the stop succeeds.
	if err := os.Remove(sc.opt.Path); err != nil {
		t.Fatal(err)
	}
	checkError(t, "start of nothing", sc.Start(wait.Context(s.t, time.Minute), 1, false), "not installed on this node")
	checkError(t, "stop of nothing", sc.Stop(wait.Context(s.t, time.Minute)), "")
}

func TestCheckArgs(t *testing.T) {
	for _, c := range []struct {
		style string
		args  []string
		want  string
	}{
		{state.StyleLSB, nil, ""}, {state.StyleHeartbeat, []string{"a", "/dev/x"}, ""},
		{state.StyleLSB, []string{"a"}, "accepts no arguments"}, {"sysv", nil, "use lsb or heartbeat"},
		{state.StyleHeartbeat, []string{"a::b"}, "must not contain '::'"}, {state.StyleHeartbeat, []string{""}, "1 to 256"}, {state.StyleHeartbeat, []string{"a\nb"}, "printable"},
		{state.StyleHeartbeat, make([]string, 33), "at most 32"},
	} {
		checkError(t, c.style, CheckArgs(c.style, c.args), c.want)
	}
	if StyleOf("/etc/ha.d/resource.d/x") != state.StyleHeartbeat || StyleOf("/etc/init.d/x") != state.StyleLSB {
		t.Error("StyleOf returned the wrong style for /etc/ha.d/resource.d or /etc/init.d")
	}
}
