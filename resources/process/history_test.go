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

// What the kernel's silence proves: for each history of a service, and each answer of its own program.
func TestSilence(t *testing.T) {
	never, home, elsewhere := history{}, history{Up: true, SeenAlive: true}, history{Up: true}
	for _, c := range []struct {
		name          string
		was           history
		says          Answer
		stopped, want bool
	}{
		{"never started, gone", never, Gone, false, true},
		{"never started, the program cannot say", never, NoAnswer, false, true},
		{"never started, no answer, its stop went well", never, Unsure, true, true},
		{"never started, no answer, its stop failed", never, Unsure, false, false},
		{"refused before anything was begun, no answer", history{refused: true}, Unsure, false, true},
		{"refused, and started by somebody else", history{refused: true}, Runs, true, false},
		{"started by somebody else", never, Runs, true, false},
		{"its processes are gone, the program too", home, NoAnswer, false, true},
		{"its processes are gone, and it runs by an honest status", home, Runs, true, false},
		{"its processes are gone, stop and status say that it runs", home, Runs, false, false},
		{"its processes are gone, stop and status fail", home, Unsure, false, false},
		{"it runs elsewhere", elsewhere, Runs, true, false},
		{"it ran elsewhere, gone", elsewhere, Gone, false, true},
		{"it runs elsewhere, the program is gone", elsewhere, NoAnswer, false, false},
		{"it ran elsewhere, was stopped, and then its program misses something", elsewhere, NoAnswer, true, true},
		{"it may run elsewhere, no answer", elsewhere, Unsure, true, false},
	} {
		if got := c.was.kernelProves(c.says, c.stopped); got != c.want {
			t.Errorf("%s: silence proves it %v, want %v", c.name, got, c.want)
		}
	}
}

// When it proves nothing that a service's own program denies that it runs.
func TestDoubts(t *testing.T) {
	elsewhere, away := history{Up: true}, &Failure{Code: 1, Said: "no daemon"}
	for _, c := range []struct {
		name      string
		was       history
		says      Answer
		why, stop error
		want      bool
	}{
		{"status and stop fail", elsewhere, Dead, away, away, true},
		{"they fail without a word", elsewhere, Dead, &Failure{Code: 1}, &Failure{Code: 1}, true},
		{"its stop went well", elsewhere, Dead, away, nil, false},
		{"it says so plainly", elsewhere, Gone, nil, away, false},
		{"it says so in other words", elsewhere, Gone, &Failure{Code: 1, Said: "stopped"}, away, false},
		{"it says so in the words of the stop", elsewhere, Gone, away, away, true},
		{"its processes were seen, and are gone", history{Up: true, Procs: []knownProc{{PID: 7, Start: 9}}}, Dead, away, away, false},
		{"never started", history{}, Dead, away, away, false},
		{"its start was cut off", history{Up: true, Unanswered: true}, Dead, &Failure{Code: 1}, away, false},
		{"it runs", elsewhere, Runs, nil, away, false},
	} {
		if got := c.was.denialUnproven(c.says, c.why, c.stop); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// What is known of a service outlives the daemon, and ends with its stop.
func TestPast(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	life := func() *Supervisor {
		h, err := NewSupervisor(Options{Dir: dir, Space: fmt.Sprint("past-", os.Getpid()), NoCgroup: true})
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	h := life()
	if h.Known("a") {
		t.Error("a service is known that nobody has started")
	}
	if err := h.Starting("a", nil); err != nil || !life().history("a").Up {
		t.Errorf("a start that has not answered is not remembered: %v", err)
	}
	h.NotStarted("a")
	if life().Known("a") {
		t.Error("a start that has failed is remembered as a service")
	}
	j := Job{
		Resource: "a",
		Action:   "start",
		Service:  true,
		Path:     "/bin/sh",
		Args:     []string{"-c", "sleep 1000 >/dev/null 2>&1 & exit 0"},
	}
	if out, err := h.Run(wait.Context(t, time.Minute), j); err != nil || out.Code != 0 {
		t.Fatal(out, err)
	}
	h.Started("a")
	if p := life().history("a"); !p.Up || p.SeenAlive || len(p.Procs) != 1 {
		t.Errorf("after the start: %+v", p)
	}
	look := Job{Resource: "a", Action: "status", Path: "/bin/true", Args: []string{"status"}}
	if err := life().Follow(wait.Context(t, time.Minute), "a", look); err != nil {
		t.Error(err)
	}
	h = life()
	if p := h.history("a"); !p.SeenAlive {
		t.Errorf("after a look: %+v", p)
	}
	stop := Stopping{
		Resource: "a",
		Stop:     func(context.Context) error { return NotAsked{errors.New("no such program")} },
		Ask:      func(context.Context) (Answer, error) { return NoAnswer, errors.New("no such program") },
	}
	if err := h.TakeDown(wait.Context(t, time.Minute), stop); err != nil || h.Known("a") || life().Known("a") {
		t.Errorf("after the stop: %v", err)
	}
	if err := os.WriteFile(h.historyPath("b"), []byte("{"), 0o600); err != nil || !life().Known("b") {
		t.Errorf("a past that cannot be read counts as none: %v", err)
	}
	// Nothing of it in its containment, and its program is gone: it may run.
	h.Started("c")
	stop.Resource = "c"
	if err := h.TakeDown(wait.Context(t, time.Minute), stop); err == nil || !life().Known("c") {
		t.Error("a service that runs elsewhere counts as stopped")
	}
}

// FuzzPast: what an earlier life of the daemon knew of a service.
func FuzzPast(f *testing.F) {
	f.Add([]byte(`{"up":true,"home":[{"pid":7,"start":9},{"pid":1,"start":9}],"lives":true}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := parseHistory(b)
		if err != nil && (p.Up || p.SeenAlive) || len(p.Procs) > maxKnown ||
			slices.ContainsFunc(p.Procs, func(x knownProc) bool { return x.PID <= 1 || x.Start == 0 }) {
			t.Errorf("%+v %v", p, err)
		}
	})
}

// FuzzTrail: the trace of a script, with what it printed in between. Nothing of that is lost, and a sentence made of it
// is one clean line.
func FuzzTrail(f *testing.F) {
	f.Add("+ DAEMON=/nope/appd\nhello\n++ hostname\n+ '[' '!' -x /nope/appd ']'\n+ exit 0\n", 0)
	f.Fuzz(func(t *testing.T, stderr string, code int) {
		trail, said := follow(stderr)
		if _, again := follow(said); again != said || len(said) > len(stderr) {
			t.Errorf("%q, then %q", said, again)
		}
		if len(trail) > 0 && trail.conclusive(code) && trail.looksAtNothing() &&
			slices.ContainsFunc(trail, func(l string) bool { return command(l) == "kill" }) {
			t.Errorf("%q looks at nothing", trail)
		}
		if s := trail.Lacks(); strings.ContainsAny(s, "\n\x1b") {
			t.Errorf("%q", s)
		}
	})
}
