package script

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/process"
)

// statusResult is what a script says of its service.
type statusResult struct {
	running, known bool
	// unavailable says that the script lacks what it would need to tell anything. denied says that its exit code means that
	// the service runs, and its words that it does not.
	unavailable, contradicted bool
	silent                    bool   // it printed nothing, where its words are what counts
	ambiguousFailure          bool   // it denies that the service runs by an exit code that any failure has, too
	description               string // for people
	code                      int    // the exit code, and the last words
	message                   string
	out                       process.Outcome
}

// isUnavailableCode reports whether an exit code of LSB says that a script cannot do anything on this node: 5 not installed, 6 not
// configured.
func isUnavailableCode(code int) bool { return code == 5 || code == 6 }

func (s *Script) runStatusAction(ctx context.Context) (statusResult, error) {
	out, err := s.invoke(ctx, "status", false, s.opt.Supervisor.Run)
	if err != nil {
		return statusResult{}, err
	}
	if s.opt.Style == state.StyleHeartbeat {
		return parseHeartbeatStatus(out), nil
	}
	return parseLSBStatus(out), nil
}

// confirmedStatus asks twice if the status denies a service that the kernel shows to run.
func (s *Script) confirmedStatus(ctx context.Context) (statusResult, error) {
	st, err := s.runStatusAction(ctx)
	worth, _ := s.opt.Supervisor.StatusReliability(s.opt.ID)
	if denies := st.known && (!st.running || st.contradicted); err != nil || !denies || worth != process.StatusReliable ||
		!s.opt.Supervisor.ShouldRecheck(ctx, s.opt.ID) {
		return st, err
	}
	return s.runStatusAction(ctx)
}

// notRunningPattern is how scripts deny it.
var notRunningPattern = regexp.MustCompile(`\bnot\s+(\w+\s+)?running\b`)

// stoppedPattern is how they say it of a service that does not run.
var stoppedPattern = regexp.MustCompile(`(?i)\bstopped\b|\bnot\s+(\w+\s+)?running\b`)

// parseLSBStatus judges a status by the exit codes of LSB 5.0, 22.2. Scripts that check their program first end with 5 or 6
// here, too.
func parseLSBStatus(out process.Outcome) statusResult {
	meanings := map[int]string{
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
	st := statusResult{
		out:         out,
		code:        out.Code,
		message:     out.Summary(),
		running:     out.Code == 0,
		known:       out.Code >= 0 && out.Code <= 3,
		unavailable: isUnavailableCode(out.Code) || out.IsInterpreterFailure(),
	}
	if out.IsInterpreterFailure() && out.Code <= 2 { // the shell's word, and not the script's
		st.known = false
		meanings[out.Code] = "the script cannot be read"
	}
	st.ambiguousFailure = st.known && (out.Code == 1 || out.Code == 2)
	output := strings.ToLower(out.Stdout + out.Stderr)
	st.contradicted = st.running && notRunningPattern.MatchString(output) &&
		!strings.Contains(notRunningPattern.ReplaceAllString(output, ""), "running")
	w := meanings[out.Code]
	if w == "" {
		w = "nonstandard exit code"
	}
	st.description = fmt.Sprintf("status %d (%s)%s", out.Code, w, withColon(out.Summary()))
	return st
}

// parseHeartbeatStatus judges a status as Heartbeat's ResourceManager did: by what is printed, whatever the exit code.
func parseHeartbeatStatus(out process.Outcome) statusResult {
	if out.IsInterpreterFailure() { // the shell's words, not the script's
		st := parseLSBStatus(out)
		st.running = false
		return st
	}
	st := statusResult{
		out:         out,
		code:        out.Code,
		known:       !uncertainPattern.MatchString(out.Stdout),
		running:     outputReportsRunning(out.Stdout),
		description: "the status action printed nothing",
	}
	st.silent = strings.TrimSpace(out.Stdout) == ""
	st.ambiguousFailure = st.known && !st.running && out.Code != 0
	if !st.silent {
		st.description = "the status action printed '" + process.Outcome{Stdout: out.Stdout}.Summary() + "'"
	}
	return st
}

// heartbeatNotRunningPattern is the first pattern of we_own_resource in Heartbeat's ResourceManager, *[Nn][Oo][Tt]\ *[Rr]unning*, in any
// case and with any blanks; it goes over lines, as there.
var heartbeatNotRunningPattern = regexp.MustCompile(`(?is)not\s.*running`)

// uncertainPattern matches words that say neither: "cannot determine status, may be running" (drbddisk). Heartbeat took that for
// stopped.
var uncertainPattern = regexp.MustCompile(`(?i)(cannot|may)\s.*running`)

// outputReportsRunning reports whether the standard output of a status says that the service runs: the second pattern there,
// *[Rr]unning*|*OK*.
func outputReportsRunning(out string) bool {
	return !heartbeatNotRunningPattern.MatchString(out) &&
		(strings.Contains(strings.ToLower(out), "running") || strings.Contains(out, "OK"))
}
