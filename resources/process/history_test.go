package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestAbsenceProvesStopped checks, for each history and answer, whether a service without processes counts as
// stopped.
func TestAbsenceProvesStopped(t *testing.T) {
	never, home, elsewhere := history{}, history{Up: true, SeenAlive: true}, history{Up: true}
	for _, c := range []struct {
		name          string
		was           history
		says          Answer
		stopped, want bool
	}{
		{"never started, gone", never, AnswerStopped, false, true},
		{"never started, the program cannot say", never, AnswerUnavailable, false, true},
		{"never started, no answer, its stop went well", never, AnswerUnknown, true, true},
		{"never started, no answer, its stop failed", never, AnswerUnknown, false, false},
		{"refused before anything was begun, no answer", history{startRefused: true}, AnswerUnknown, false, true},
		{"refused, and started by somebody else", history{startRefused: true}, AnswerRunning, true, false},
		{"started by somebody else", never, AnswerRunning, true, false},
		{"its processes are gone, the program too", home, AnswerUnavailable, false, true},
		{"its processes are gone, and it runs by an honest status", home, AnswerRunning, true, false},
		{"its processes are gone, stop and status say that it runs", home, AnswerRunning, false, false},
		{"its processes are gone, stop and status fail", home, AnswerUnknown, false, false},
		{"it runs elsewhere", elsewhere, AnswerRunning, true, false},
		{"it ran elsewhere, gone", elsewhere, AnswerStopped, false, true},
		{"it runs elsewhere, the program is gone", elsewhere, AnswerUnavailable, false, false},
		{"it ran elsewhere, was stopped, and then its program misses something", elsewhere, AnswerUnavailable, true, true},
		{"it may run elsewhere, no answer", elsewhere, AnswerUnknown, true, false},
	} {
		if got := c.was.absenceProvesStopped(c.says, c.stopped); got != c.want {
			t.Errorf("%s: absenceProvesStopped = %v, want %v", c.name, got, c.want)
		}
	}
}

// TestIsDenialUnproven checks when an answer of "not running" is distrusted.
func TestIsDenialUnproven(t *testing.T) {
	elsewhere, away := history{Up: true}, &Failure{Code: 1, Said: "no daemon"}
	for _, c := range []struct {
		name      string
		was       history
		says      Answer
		why, stop error
		want      bool
	}{
		{"status and stop fail", elsewhere, AnswerDead, away, away, true},
		{"they fail without a word", elsewhere, AnswerDead, &Failure{Code: 1}, &Failure{Code: 1}, true},
		{"its stop went well", elsewhere, AnswerDead, away, nil, false},
		{"it says so plainly", elsewhere, AnswerStopped, nil, away, false},
		{"it says so in other words", elsewhere, AnswerStopped, &Failure{Code: 1, Said: "stopped"}, away, false},
		{"it says so in the words of the stop", elsewhere, AnswerStopped, away, away, true},
		{"its processes were seen, and are gone", history{Up: true, Procs: []knownProc{{PID: 7, Start: 9}}}, AnswerDead, away, away, false},
		{"never started", history{}, AnswerDead, away, away, false},
		{"its start was cut off", history{Up: true, Unanswered: true}, AnswerDead, &Failure{Code: 1}, away, false},
		{"it runs", elsewhere, AnswerRunning, nil, away, false},
	} {
		if got := c.was.isNotRunningAnswerSuspect(c.says, c.why, c.stop); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// TestHistorySurvivesRestart checks that a service's history survives a daemon restart and is cleared by a
// successful stop.
func TestHistorySurvivesRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	newDaemon := func() *Supervisor {
		sv, err := NewSupervisor(Options{Dir: dir, Space: fmt.Sprint("past-", os.Getpid()), NoCgroup: true})
		if err != nil {
			t.Fatal(err)
		}
		return sv
	}
	sv := newDaemon()
	if sv.IsTracked("a") {
		t.Error("IsTracked = true for a service that was never started")
	}
	if err := sv.RecordStarting("a", nil); err != nil || !newDaemon().loadHistory("a").Up {
		t.Errorf("a start in progress was not persisted: %v", err)
	}
	sv.RecordStartFailed("a")
	if newDaemon().IsTracked("a") {
		t.Error("IsTracked = true after a failed start")
	}
	j := Job{
		Resource: "a",
		Action:   "start",
		Service:  true,
		Path:     "/bin/sh",
		Args:     []string{"-c", "sleep 1000 >/dev/null 2>&1 & exit 0"},
	}
	if out, err := sv.Run(wait.Context(t, time.Minute), j); err != nil || out.Code != 0 {
		t.Fatal(out, err)
	}
	sv.RecordStarted("a")
	if p := newDaemon().loadHistory("a"); !p.Up || p.SeenAlive || len(p.Procs) != 1 {
		t.Errorf("history after the start = %+v, want Up, not SeenAlive, and 1 process", p)
	}
	statusJob := Job{Resource: "a", Action: "status", Path: "/bin/true", Args: []string{"status"}}
	if err := newDaemon().VerifyRunning(wait.Context(t, time.Minute), "a", statusJob); err != nil {
		t.Error(err)
	}
	sv = newDaemon()
	if p := sv.loadHistory("a"); !p.SeenAlive {
		t.Errorf("history after a health check = %+v, want SeenAlive", p)
	}
	stop := Stopping{
		Resource: "a",
		Stop:     func(context.Context) error { return NotRunError{errors.New("no such program")} },
		Ask:      func(context.Context) (Answer, error) { return AnswerUnavailable, errors.New("no such program") },
	}
	if err := sv.StopService(wait.Context(t, time.Minute), stop); err != nil || sv.IsTracked("a") || newDaemon().IsTracked("a") {
		t.Errorf("StopService failed, or the service is still tracked: %v", err)
	}
	if err := os.WriteFile(sv.historyPath("b"), []byte("{"), 0o600); err != nil || !newDaemon().IsTracked("b") {
		t.Errorf("a service with an unreadable history file is not tracked (write error: %v)", err)
	}
	// This service has no tracked process and its program is missing, so it may still be running.
	sv.RecordStarted("c")
	stop.Resource = "c"
	if err := sv.StopService(wait.Context(t, time.Minute), stop); err == nil || !newDaemon().IsTracked("c") {
		t.Error("a service that may be running outside the tracked processes is treated as stopped")
	}
}

// FuzzHistory checks that parseHistory returns a bounded list of valid processes for any file contents.
func FuzzHistory(f *testing.F) {
	f.Add([]byte(`{"up":true,"home":[{"pid":7,"start":9},{"pid":1,"start":9}],"lives":true}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := parseHistory(b)
		if err != nil && (p.Up || p.SeenAlive) || len(p.Procs) > maxKnownProcs ||
			slices.ContainsFunc(p.Procs, func(x knownProc) bool { return x.PID <= 1 || x.Start == 0 }) {
			t.Errorf("%+v %v", p, err)
		}
	})
}

// FuzzTrace checks the analysis of a trace that is mixed with other output. Splitting the other output again
// must not change it, a trace with a kill command must not count as inspecting nothing, and CauseSuffix must
// return one printable line.
func FuzzTrace(f *testing.F) {
	f.Add("+ DAEMON=/nope/appd\nhello\n++ hostname\n+ '[' '!' -x /nope/appd ']'\n+ exit 0\n", 0)
	f.Fuzz(func(t *testing.T, stderr string, code int) {
		trace, message := splitTrace(stderr)
		if _, again := splitTrace(message); again != message || len(message) > len(stderr) {
			t.Errorf("%q, then %q", message, again)
		}
		if len(trace) > 0 && trace.isComparable(code) && trace.checksNothing() &&
			slices.ContainsFunc(trace, func(l string) bool { return commandName(l) == "kill" }) {
			t.Errorf("checksNothing() = true for trace %q, which runs kill", trace)
		}
		if s := trace.CauseSuffix(); strings.ContainsAny(s, "\n\x1b") {
			t.Errorf("%q", s)
		}
	})
}
