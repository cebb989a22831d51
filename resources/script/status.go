package script

import (
	"context"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// statusResult is the parsed result of a script's status action.
type statusResult struct {
	// running is set if the script reports the service as running, and known is set if it gives a definite
	// answer either way.
	running, known bool
	// unavailable is set if the script lacks what it needs to give any answer. contradicted is set if the exit
	// code says that the service is running but the output says that it is not.
	unavailable, contradicted bool
	silent                    bool   // a Heartbeat script printed nothing, although its output decides
	ambiguousFailure          bool   // "not running", with an exit code that any error could also produce
	description               string // summary for messages
	code                      int    // exit code
	// message is the most relevant line of the output.
	message string
	out     process.Outcome
}

// isUnavailableCode reports whether an LSB exit code means that the script cannot operate on this node: 5 is
// "not installed" and 6 is "not configured".
func isUnavailableCode(code int) bool { return code == 5 || code == 6 }

// runStatusAction runs the script's status action and parses the result according to the script's style.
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

// runStatusWithRecheck runs the status action. It runs the action a second time if a reliable status reports the
// service as stopped although its main processes are alive.
func (s *Script) runStatusWithRecheck(ctx context.Context) (statusResult, error) {
	st, err := s.runStatusAction(ctx)
	worth, _ := s.opt.Supervisor.StatusReliability(s.opt.ID)
	if denies := st.known && (!st.running || st.contradicted); err != nil || !denies || worth != process.StatusReliable ||
		!s.opt.Supervisor.ShouldRecheck(ctx, s.opt.ID) {
		return st, err
	}
	return s.runStatusAction(ctx)
}

// notRunningPattern matches lower-case phrases such as "not running" and "not currently running".
var notRunningPattern = lazyregexp.New(`\bnot\s+(\w+\s+)?running\b`)

// stoppedPattern matches the phrases with which scripts report a stopped service.
var stoppedPattern = lazyregexp.New(`(?i)\bstopped\b|\bnot\s+(\w+\s+)?running\b`)

// parseLSBStatus interprets a status action by the exit codes of LSB 5.0, section 22.2. It also recognizes 5
// and 6, which scripts that first check for their program return for status too.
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
	if out.IsInterpreterFailure() && out.Code <= 2 { // The exit code comes from the shell, not from the script.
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
	st.description = fmt.Sprintf("status %d (%s)%s", out.Code, w, withColonPrefix(out.Summary()))
	return st
}

// parseHeartbeatStatus interprets a status action as Heartbeat's ResourceManager did: the standard output
// decides, regardless of the exit code.
func parseHeartbeatStatus(out process.Outcome) statusResult {
	if out.IsInterpreterFailure() { // The output comes from the shell, not from the script.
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

// heartbeatNotRunningPattern corresponds to the first pattern of we_own_resource in Heartbeat's
// ResourceManager, *[Nn][Oo][Tt]\ *[Rr]unning*, but ignores case and accepts any white space. Like the
// original, it matches across lines.
var heartbeatNotRunningPattern = lazyregexp.New(`(?is)not\s.*running`)

// uncertainPattern matches output that gives no definite answer, such as drbddisk's "cannot determine status,
// may be running". Heartbeat treated that as stopped.
var uncertainPattern = lazyregexp.New(`(?i)(cannot|may)\s.*running`)

// outputReportsRunning reports whether the standard output of a status action says that the service is running.
// It corresponds to the second pattern of we_own_resource, *[Rr]unning*|*OK*.
func outputReportsRunning(out string) bool {
	return !heartbeatNotRunningPattern.MatchString(out) &&
		(strings.Contains(strings.ToLower(out), "running") || strings.Contains(out, "OK"))
}

var _ resources.Examiner = (*Script)(nil)

// Examine implements [resources.Examiner]. It checks that the script may be run. Unless the service already
// runs on this node, it also checks whether the status action reports missing software or is inconclusive.
func (s *Script) Examine(ctx context.Context) *resources.Obstacle {
	if err := process.CheckProgram(s.opt.Path, s.dirs); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	if command := s.unconditionalHarmfulCommand(); command != "" {
		return &resources.Obstacle{Text: s.unconditionalCommandError(command).Error(), Sure: true}
	}
	if _, _, err := process.ReadArguments(s.opt.Args, s.opt.FileArgs); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	if s.opt.Supervisor.IsTracked(s.opt.ID) {
		return nil
	}
	st, err := s.runStatusAction(ctx)
	switch {
	case ctx.Err() != nil:
		return nil // The status action takes longer than the examination may.
	case err != nil:
		return &resources.Obstacle{Text: err.Error()}
	case st.unavailable:
		return &resources.Obstacle{Text: s.opt.Path + " reports: " + st.description, Absent: true}
	case !st.running && !st.silent:
		return nil // The service is stopped, as expected. Only a start shows whether the status ever changes.
	}
	t, meaningful := s.isStatusMeaningful(ctx, st)
	switch {
	case meaningful || ctx.Err() != nil:
		return nil
	case st.running && t.CauseSuffix() != "":
		return &resources.Obstacle{
			Text:   fmt.Sprintf("%s exits with code 0 for every action%s", s.opt.Path, t.CauseSuffix()),
			Absent: true,
		}
	}
	return &resources.Obstacle{
		Text: fmt.Sprintf("the status action of %s is inconclusive (%s), so picket monitors the service's processes instead",
			s.opt.Path, st.description),
		Works: true,
	}
}
