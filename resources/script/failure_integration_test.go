//go:build integration

package script

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// daemonScript is an init script that manages a real process, whose program is $D/appd.
const daemonScript = `case $1 in
start) setsid $D/appd 1000 >/dev/null 2>&1 & echo $! >$D/pid; exit 0;;
stop) [ -f $D/pid ] && kill $(cat $D/pid) 2>/dev/null; rm -f $D/pid; exit 0;;
status) [ -f $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null && exit 0; exit 3;;
esac
`

// TestStopSucceedsAfterImpossibleStart checks that a start that cannot succeed on this node reports the cause,
// and that the following stop succeeds. Nothing is running, so there is no reason to fence the node.
func TestStopSucceedsAfterImpossibleStart(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	for name, c := range map[string]struct {
		style, text string
		mode        os.FileMode
		want        string
	}{
		"no run bit":                {state.StyleLSB, daemonScript, 0o644, "is not executable: run 'chmod +x"},
		"anybody's to write":        {state.StyleLSB, daemonScript, 0o777, "writable by users other than its owner"},
		"program missing, LSB 5":    {state.StyleLSB, "[ -x $D/nope ] || exit 5\n" + daemonScript, 0o755, "start exited with code 5 (required software is not installed on this node)"},
		"not configured, LSB 6":     {state.StyleLSB, "[ -e $D/nope.conf ] || { echo 'no nope.conf' >&2; exit 6; }\n" + daemonScript, 0o755, "start exited with code 6 (the service is not configured on this node): no nope.conf"},
		"a code for each action":    {state.StyleLSB, "echo 'no vm.xml'; case $1 in start) exit 6;; stop) exit 5;; esac; exit 4", 0o755, "start exited with code 6"},
		"the same, without a word":  {state.StyleLSB, "case $1 in start) exit 6;; stop) exit 5;; esac; exit 4", 0o755, "start exited with code 6"},
		"one word for all":          {state.StyleLSB, "echo 'no vm.xml'; [ $1 = status ] && exit 4; exit 1", 0o755, "start exited with code 1"},
		"Debian's skeleton":         {state.StyleLSB, "[ -x $D/nope ] || exit 0\n" + daemonScript, 0o755, "exits with code 0 for every action and starts nothing: "},
		"switched off":              {state.StyleLSB, "ENABLED=no\n[ $ENABLED = yes ] || exit 0\n" + daemonScript, 0o755, "exits with code 0 for every action and starts nothing"},
		"a library is missing":      {state.StyleLSB, ". $D/nope\n" + daemonScript, 0o755, "start exited with code 2"},
		"it fails at everything":    {state.StyleLSB, "exit 1", 0o755, "start exited with code 1"},
		"it never knows":            {state.StyleLSB, "case $1 in start) exit 1;; stop) exit 0;; esac; exit 4", 0o755, "start exited with code 1"},
		"it never knows, nor stops": {state.StyleLSB, "echo 'no licence server' >&2; [ $1 = status ] && exit 4; exit 4", 0o755, "start exited with code 4 (insufficient permissions): no licence server"},
		"interpreter missing":       {state.StyleLSB, "", 0o755, "start exited with code 12"},
		"Heartbeat, no run bit":     {state.StyleHeartbeat, daemonScript, 0o644, "is not executable: run 'chmod +x"},
		"Heartbeat, not installed":  {state.StyleHeartbeat, "[ -x $D/nope ] || { echo 'NOT running'; exit 1; }\n" + daemonScript, 0o755, "start exited with code 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t)
			sc := s.installScript(c.style, c.text)
			if c.text == "" {
				if err := proctest.WriteExecutable(sc.opt.Path, []byte("#!/nope/interpreter\n"), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.Chmod(sc.opt.Path, c.mode); err != nil {
				t.Fatal(err)
			}
			checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), c.want)
			checkError(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
		})
	}
}

// installAppd installs a copy of /bin/sleep as $D/appd.
func (s *fixture) installAppd() {
	b, err := os.ReadFile("/bin/sleep")
	if err == nil {
		err = proctest.WriteExecutable(filepath.Join(s.dir, "appd"), b, 0o755)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// TestStopAfterScriptBreaks checks that Stop succeeds if the script, its program or its status action breaks
// while the service runs. The service's processes are known, so it counts as stopped once they are gone.
func TestStopAfterScriptBreaks(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid", "perl")
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, lose := range map[string]func(s *fixture, path string) error{
		"the script":  func(_ *fixture, path string) error { return os.Remove(path) },
		"its run bit": func(_ *fixture, path string) error { return os.Chmod(path, 0o644) },
		"the program, and the script ends with 0 then": func(s *fixture, _ string) error { return os.Remove(filepath.Join(s.dir, "appd")) },
		"an honest status": func(_ *fixture, path string) error {
			return proctest.WriteExecutable(path, []byte("#!/usr/bin/env perl\nexit 0;\n"), 0o755)
		},
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			s.installAppd()
			sc := s.installScript(state.StyleLSB, "[ -x $D/appd ] || exit 0\n"+daemonScript)
			checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
			checkError(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
			if !s.isProcessAlive("pid") {
				t.Fatal("the service is not running")
			}
			if err := lose(s, sc.opt.Path); err != nil {
				t.Fatal(err)
			}
			checkError(t, "stop", s.grace.RunWithShortGrace(t, 40*time.Second, sc.Stop), "")
			if s.isProcessAlive("pid") {
				t.Error("the service still runs")
			}
		})
	}
}

// TestStopFailsIfServiceMayStillRun checks that Stop keeps failing if the script cannot confirm the stop of a
// service that has no processes under the supervisor. Only the script can tell whether such a service runs.
func TestStopFailsIfServiceMayStillRun(t *testing.T) {
	t.Parallel()
	const elsewhere = "[ -e $D/away ] && { echo 'Cannot connect to the daemon'; exit 1; }\ncase $1 in start) : >$D/on;; stop) [ -e $D/stuck ] || rm -f $D/on;; status) [ -e $D/on ] || exit 3;; esac\n"
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct {
		lose func(s *fixture, path string) error
		want string
	}{
		"the stop does nothing": {func(s *fixture, _ string) error { return os.WriteFile(filepath.Join(s.dir, "stuck"), nil, 0o644) }, "still reports that the service is running"},
		"its daemon is gone":    {func(s *fixture, _ string) error { return os.WriteFile(filepath.Join(s.dir, "away"), nil, 0o644) }, "failing and cannot be trusted"},
		"the script is gone":    {func(_ *fixture, path string) error { return os.Remove(path) }, "not installed"},
		"its run bit is gone":   {func(_ *fixture, path string) error { return os.Chmod(path, 0o644) }, "is not executable"},
		"it ends with 0 whatever it is asked": {func(_ *fixture, path string) error {
			return proctest.WriteExecutable(path, []byte("#!/bin/sh\n[ -x /nope ] || exit 0\n"), 0o755)
		}, "still reports that the service is running"},
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			sc := s.installScript(state.StyleLSB, elsewhere)
			checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
			if err := c.lose(s, sc.opt.Path); err != nil {
				t.Fatal(err)
			}
			checkError(t, "stop", s.grace.RunWithShortGrace(t, 12*time.Second, sc.Stop), c.want)
			// A second attempt has no more evidence than the first.
			checkError(t, "second stop", s.grace.RunWithShortGrace(t, 12*time.Second, sc.Stop), c.want)
		})
	}
	// The service was started at boot, not by picket, and ignores the stop action.
	g.Run("somebody else has started it", func(t *testing.T) {
		s := newFixture(t)
		sc := s.installScript(state.StyleLSB, "echo $1 >>$D/calls\n"+strings.Replace(elsewhere, "rm -f $D/on", ":", 1))
		if err := os.WriteFile(filepath.Join(s.dir, "on"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
		// Only the status shows that the service runs, so it must have answered once after the stop.
		answered := func() bool { return strings.Contains(s.readFile("calls"), "stop status status") }
		checkError(t, "stop of what somebody else has started", s.grace.RunWithGraceUntil(t, 12*time.Second, answered, sc.Stop), "still reports that the service is running")
		checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
		checkError(t, "stop of what was taken as found", s.grace.RunWithShortGrace(t, 12*time.Second, sc.Stop), "still reports that the service is running")
	})
}

// TestMonitorDetectsCrashDespiteStatus checks that Monitor detects a dead service even if the status action
// always succeeds.
func TestMonitorDetectsCrashDespiteStatus(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, text := range map[string]string{
		"a constant":            strings.Replace(daemonScript, "status) ", "status) echo 'appd is up'; exit 0; ", 1),
		"an honest one":         daemonScript,
		"an honest one, wrong":  strings.Replace(daemonScript, "status) ", "status) [ -f $D/pid ] && exit 0; ", 1),
		"its program went away": "[ -x $D/appd ] || exit 0\n" + daemonScript,
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			s.installAppd()
			sc := s.installScript(state.StyleLSB, text)
			checkError(t, name+": start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
			checkError(t, name+": monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
			s.killProcess("pid")
			if err := os.Remove(filepath.Join(s.dir, "appd")); err != nil {
				t.Fatal(err)
			}
			for s.isProcessAlive("pid") {
				time.Sleep(time.Millisecond)
			}
			want := map[string]string{
				"an honest one":        "(not running)",
				"an honest one, wrong": "only because a file exists",
			}[name]
			if strings.HasPrefix(name, "a constant") || strings.HasPrefix(name, "its program") {
				want = "no process of the service is left"
			}
			checkError(t, name+": monitor of what has died", sc.Monitor(wait.Context(s.t, time.Minute)), want)
			checkError(t, name+": stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
		})
	}
}

// TestStatusOutputOverridesExitCode checks that a script can be started and stopped if its status action always
// exits with 0 and reports the real state only in its output.
func TestStatusOutputOverridesExitCode(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	s.installAppd()
	sc := s.installScript(
		state.StyleLSB,
		strings.Replace(daemonScript, "status) ",
			"status) exec 2>/dev/null; kill -0 $(cat $D/pid) && echo 'appd [Running]' || echo 'appd [Not Running]'; exit 0; ",
			1),
	)
	checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
	if !s.isProcessAlive("pid") {
		t.Error("the service was not started")
	}
	checkError(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
	if s.isProcessAlive("pid") {
		t.Error("the service still runs")
	}
}
