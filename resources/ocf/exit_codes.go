package ocf

import (
	"slices"

	"golang.org/x/sys/unix"
)

// exitReasonPrefix starts the line in which an agent explains why it failed.
const exitReasonPrefix = "ocf-exit-reason:"

// These are the exit codes of OCF Resource Agent API 1.1, plus Pacemaker's codes 190 and 191.
const (
	codeSuccess          = 0
	codeError            = 1
	codeUnimplemented    = 3
	codeNotRunning       = 7
	codeRunningPromoted  = 8
	codeFailedPromoted   = 9
	codeDegraded         = 190
	codeDegradedPromoted = 191
)

// isRunningCode reports whether a monitor's exit code means that the resource is running.
func isRunningCode(code int) bool {
	return slices.Contains([]int{codeSuccess, codeRunningPromoted, codeDegraded, codeDegradedPromoted}, code)
}

// isPromotedCode reports whether a monitor's exit code means that the resource is running as the primary.
func isPromotedCode(code int) bool {
	return code == codeRunningPromoted || code == codeDegradedPromoted
}

// isCrashCode reports whether the exit code of a primary's monitor means that the service is gone.
func isCrashCode(code int) bool { return code == codeNotRunning || code == codeFailedPromoted }

// isCannotOperateCode reports whether an exit code means that the agent cannot operate on this node or with these
// parameters. That applies to the standard's codes 2 to 6, and to the shell's codes for a program that cannot
// be run.
func isCannotOperateCode(code int) bool { return code >= 2 && code <= 6 || code == 126 || code == 127 }

// describeExitCode returns the meaning of an exit code, for use in a message.
func describeExitCode(code int) string {
	switch code {
	case codeSuccess, codeRunningPromoted, codeDegraded, codeDegradedPromoted:
		return "running"
	case codeError:
		return "generic error"
	case 2:
		return "the parameters are invalid on this node"
	case codeUnimplemented:
		return "the action is not implemented"
	case 4:
		return "insufficient permissions"
	case 5:
		return "required software is not installed on this node"
	case 6:
		return "the agent rejects its configuration"
	case codeNotRunning:
		return "not running"
	case codeFailedPromoted:
		return "failed while promoted"
	case 126, 127:
		return "a program could not be run"
	}
	if code > 128 && code < 128+65 {
		return "terminated by " + unix.SignalName(unix.Signal(code-128))
	}
	return "agent-specific error"
}
