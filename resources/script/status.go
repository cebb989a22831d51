package script

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/process"
)

// status is what a script says of its service.
type status struct {
	running, known bool
	// mute says that the script lacks what it would need to tell anything. denied says that its exit code means that
	// the service runs, and its words that it does not.
	mute, denied bool
	silent       bool   // it printed nothing, where its words are what counts
	failed       bool   // it denies that the service runs by an exit code that any failure has, too
	text         string // for people
	code         int    // the exit code, and the last words
	said         string
	out          process.Outcome
}

// lacks reports whether an exit code of LSB says that a script cannot do anything on this node: 5 not installed, 6 not
// configured.
func lacks(code int) bool { return code == 5 || code == 6 }

func (s *Script) status(ctx context.Context) (status, error) {
	out, err := s.call(ctx, "status", false, s.opt.Supervisor.Run)
	if err != nil {
		return status{}, err
	}
	if s.opt.Style == state.StyleHeartbeat {
		return byText(out), nil
	}
	return byCode(out), nil
}

// confirmedStatus asks twice if the status denies a service that the kernel shows to run.
func (s *Script) confirmedStatus(ctx context.Context) (status, error) {
	st, err := s.status(ctx)
	word, _ := s.opt.Supervisor.StatusReliability(s.opt.ID)
	if denies := st.known && (!st.running || st.denied); err != nil || !denies || word != process.StatusReliable ||
		!s.opt.Supervisor.ShouldRecheck(ctx, s.opt.ID) {
		return st, err
	}
	return s.status(ctx)
}

// notRunning is how scripts deny it.
var notRunning = regexp.MustCompile(`\bnot\s+(\w+\s+)?running\b`)

// stopped is how they say it of a service that does not run.
var stopped = regexp.MustCompile(`(?i)\bstopped\b|\bnot\s+(\w+\s+)?running\b`)

// byCode judges a status by the exit codes of LSB 5.0, 22.2. Scripts that check their program first end with 5 or 6
// here, too.
func byCode(out process.Outcome) status {
	words := map[int]string{
		0:   "running",
		1:   "dead, but the pid file exists",
		2:   "dead, but the lock file exists",
		3:   "not running",
		4:   "service status unknown",
		5:   "required software is not installed on this node",
		6:   "the service is not configured on this node",
		126: "a program could not be run",
		127: "a program was not found",
	}
	st := status{
		out:     out,
		code:    out.Code,
		said:    out.Summary(),
		running: out.Code == 0,
		known:   out.Code >= 0 && out.Code <= 3,
		mute:    lacks(out.Code) || out.IsInterpreterFailure(),
	}
	if out.IsInterpreterFailure() && out.Code <= 2 { // the shell's word, and not the script's
		st.known = false
		words[out.Code] = "the script cannot be read"
	}
	st.failed = st.known && (out.Code == 1 || out.Code == 2)
	said := strings.ToLower(out.Stdout + out.Stderr)
	st.denied = st.running && notRunning.MatchString(said) &&
		!strings.Contains(notRunning.ReplaceAllString(said, ""), "running")
	w := words[out.Code]
	if w == "" {
		w = "nonstandard exit code"
	}
	st.text = fmt.Sprintf("status %d (%s)%s", out.Code, w, colon(out.Summary()))
	return st
}

// byText judges a status as Heartbeat's ResourceManager did: by what is printed, whatever the exit code.
func byText(out process.Outcome) status {
	if out.IsInterpreterFailure() { // the shell's words, not the script's
		st := byCode(out)
		st.running = false
		return st
	}
	st := status{
		out:     out,
		code:    out.Code,
		known:   !inDoubt.MatchString(out.Stdout),
		running: saysRunning(out.Stdout),
		text:    "the status action printed nothing",
	}
	st.silent = strings.TrimSpace(out.Stdout) == ""
	st.failed = st.known && !st.running && out.Code != 0
	if !st.silent {
		st.text = "the status action printed '" + process.Outcome{Stdout: out.Stdout}.Summary() + "'"
	}
	return st
}

// deniesIt is the first pattern of we_own_resource in Heartbeat's ResourceManager, *[Nn][Oo][Tt]\ *[Rr]unning*, in any
// case and with any blanks; it goes over lines, as there.
var deniesIt = regexp.MustCompile(`(?is)not\s.*running`)

// inDoubt matches words that say neither: "cannot determine status, may be running" (drbddisk). Heartbeat took that for
// stopped.
var inDoubt = regexp.MustCompile(`(?i)(cannot|may)\s.*running`)

// saysRunning reports whether the standard output of a status says that the service runs: the second pattern there,
// *[Rr]unning*|*OK*.
func saysRunning(out string) bool {
	return !deniesIt.MatchString(out) &&
		(strings.Contains(strings.ToLower(out), "running") || strings.Contains(out, "OK"))
}
