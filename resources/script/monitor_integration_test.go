//go:build integration

package script

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// noStatusScript is the beginning of a script without a status action. A test appends further cases and "esac".
const noStatusScript = `echo $1 >>$D/calls
case $1 in
start) setsid sleep 1000 >/dev/null 2>&1 & echo $! >$D/pid ;;
stop) [ -e $D/pid ] && kill -9 $(cat $D/pid); rm -f $D/pid ;;
`

// TestInconclusiveStatusUsesProcesses checks that a service with an inconclusive status counts as running
// exactly as long as its processes are alive.
func TestInconclusiveStatusUsesProcesses(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct{ style, status string }{
		"Heartbeat, no status":        {state.StyleHeartbeat, ""},
		"Heartbeat, a word on stderr": {state.StyleHeartbeat, "status) echo running >&2 ;;"},
		"Heartbeat, the usage":        {state.StyleHeartbeat, "*) echo 'usage: mydb start|stop' ;;"},
		"Heartbeat, always stopped":   {state.StyleHeartbeat, "status) echo stopped ;;"},
		"Heartbeat, it looks at a wrong file": {
			state.StyleHeartbeat,
			"status) [ -e $D/nope ] && echo running || echo stopped ;;",
		},
		"Heartbeat, always OK": {state.StyleHeartbeat, "status) echo OK ;;"},
		"LSB, the usage":       {state.StyleLSB, "*) echo 'usage: mydb start|stop'; exit 1 ;;"},
		"LSB, always good":     {state.StyleLSB, "status) exit 0 ;;"},
		"LSB, good by its code alone": {
			state.StyleLSB,
			"status) echo 'it is not running in debug mode'; [ -e $D/pid ] || exit 3 ;;",
		},
		"LSB, always good, of another language": {state.StyleLSB, "perl"},
		"LSB, always stopped":                   {state.StyleLSB, "status) exit 3 ;;"},
	} {
		g.Run(name, func(t *testing.T) {
			if c.status == "perl" {
				proctest.SkipUnlessInstalled(t, "perl")
			}
			s := newFixture(t)
			text := noStatusScript + c.status + "\nesac"
			if c.status == "perl" {
				text = noStatusScript + "esac"
			}
			sc := s.installScript(c.style, text)
			if c.status == "perl" {
				s.wrapInPerl(sc.opt.Path)
			}
			checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
			if !s.isProcessAlive("pid") || !strings.Contains(s.log.String(), "monitoring its processes instead") {
				t.Errorf("the service is not running, or the fallback to process monitoring was not logged: %s", s.log)
			}
			checkError(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
			// A restarted daemon adopts the service without starting it again.
			checkError(t, "adoption", sc.Start(wait.Context(s.t, time.Minute), 2, true), "")
			if n := strings.Count(s.readFile("calls"), "start"); n != 1 {
				t.Errorf("the service was started %d times, want 1", n)
			}
			s.killProcess("pid")
			for s.isProcessAlive("pid") {
				time.Sleep(time.Millisecond)
			}
			if err := sc.Monitor(wait.Context(s.t, time.Minute)); err == nil {
				t.Error("Monitor succeeded although the service has died")
			}
			checkError(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
			checkError(t, "another start", sc.Start(wait.Context(s.t, time.Minute), 3, false), "")
			checkError(t, "its stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
			if s.isProcessAlive("pid") {
				t.Error("the service is still running after Stop")
			}
		})
	}
}

// wrapInPerl replaces the shell script at path with a Perl script, which delegates start and stop to the
// original and exits with 0 for any other action.
func (s *fixture) wrapInPerl(path string) {
	s.t.Helper()
	text := "#!/usr/bin/perl\nexec '/bin/sh', '" + path + ".sh', @ARGV if $ARGV[0] =~ /^st(art|op)$/;\n" +
		"die \"usage: $0 start|stop\\n\" unless @ARGV;\nexit 0;\n"
	if err := errors.Join(os.Rename(path, path+".sh"), proctest.WriteExecutable(path, []byte(text), 0o755)); err != nil {
		s.t.Fatal(err)
	}
}

// TestWithoutProcesses checks that Start fails if the status is inconclusive and no process is left. The
// exception is a script that only changes a setting, which counts as started or stopped when that action
// succeeds.
func TestWithoutProcesses(t *testing.T) {
	t.Parallel()
	const set = "case $1 in start) touch $D/on;; stop) [ -e $D/stuck ] && exit 1; rm -f $D/on;; esac"
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct{ style, text, start string }{
		"it sets something": {state.StyleHeartbeat, set, ""},
		"LSB, always good":  {state.StyleLSB, set, ""},
		"its program does not start": {
			state.StyleHeartbeat,
			"case $1 in start) $D/nope 2>/dev/null; exit 0;; esac",
			"no process of the service is running",
		},
		"its program dies at once": {
			state.StyleHeartbeat,
			"case $1 in start) sleep 0.3 & exit 0;; esac",
			"no process of the service is running",
		},
		"the same, always good": {
			state.StyleLSB,
			"case $1 in start) sleep 0.3 & exit 0;; esac",
			"no process of the service is running",
		},
		"it does not start, and good": {
			state.StyleLSB,
			"case $1 in start) $D/nope 2>/dev/null; exit 0;; esac",
			"no process of the service is running",
		},
		"it does nothing": {
			state.StyleHeartbeat,
			"case $1 in start) echo started;; esac",
			"no process of the service is running",
		},
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			sc := s.installScript(c.style, c.text)
			checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), c.start)
			if c.start == "" {
				checkError(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
				if err := os.WriteFile(filepath.Join(s.dir, "stuck"), nil, 0o644); err != nil {
					t.Fatal(err)
				}
				checkError(t, "a stop that fails", sc.Stop(wait.Context(s.t, time.Minute)), "stop exited with code 1")
				if err := os.Remove(filepath.Join(s.dir, "stuck")); err != nil {
					t.Fatal(err)
				}
			}
			checkError(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
			if s.readFile("on") != "" {
				t.Error("the file that the start action created is still present after Stop")
			}
		})
	}
}

// TestStartWaitsUntilReady checks that Start waits for a service that becomes ready after the start action has
// returned, and fails early if the service dies.
func TestStartWaitsUntilReady(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	const slow = `case $1 in
start) setsid sh -c 'sleep 6; %; exec sleep 1000' >/dev/null 2>&1 & echo $! >$D/pid ;;
stop) [ -e $D/pid ] && kill $(cat $D/pid); rm -f $D/pid $D/ready ;;
status) [ -e $D/ready ] && kill -0 $(cat $D/pid) && exit 0; exit 3 ;;
esac`
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct{ end, want string }{
		"slow": {": >$D/ready", ""},
		"dead": {"exit", "no process of the service is running"},
		"none": {"", "no process of the service is running"},
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			text := strings.Replace("export D\n"+slow, "%", c.end, 1)
			if c.end == "" {
				text = strings.Replace(slow, "setsid", "$D/nope", 1)
			}
			sc := s.installScript(state.StyleLSB, text)
			ctx := wait.Context(s.t, 10*time.Minute)
			checkError(t, "start", sc.Start(ctx, 1, false), c.want)
			checkError(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
		})
	}
}
