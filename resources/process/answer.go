package process

import (
	"errors"
)

// Answer is the state of a service as reported by its program.
type Answer int

// The values of Answer.
const (
	// AnswerUnknown means that the program does not know the state, or failed.
	AnswerUnknown Answer = iota
	// AnswerStopped means that the service is not running.
	AnswerStopped
	// AnswerRunning means that the service is running.
	AnswerRunning
	// AnswerUnavailable means that the program is unable to answer: it may not be run, lacks something that it
	// needs, or gives the same answer for every action.
	AnswerUnavailable
	// AnswerDead means that the program reports the service as dead, but with an exit code that any other
	// failure would also produce.
	AnswerDead
)

// isNotRunningAnswerSuspect reports whether an answer of "not running" must be distrusted. That is the case if the stop
// action failed, no process of the started service was ever seen, and the answer looks like a failure of the
// program itself. Nothing else can then confirm that the service has stopped. A container that keeps running
// without its container daemon is an example.
func (hist history) isNotRunningAnswerSuspect(answer Answer, statusErr, stopErr error) bool {
	if !hist.Up || len(hist.Procs) > 0 || stopErr == nil || answer != AnswerStopped && answer != AnswerDead {
		return false
	}
	var f *Failure
	return errors.As(statusErr, &f) && f.hasSameMessage(stopErr) || answer == AnswerDead && !hist.Unanswered
}

// absenceProvesStopped reports whether a service that has no processes left counts as stopped, given its
// program's answer and whether its stop action succeeded. A credible AnswerRunning is never overruled, because
// someone else may have started the service. DESIGN.md has the full table.
func (hist history) absenceProvesStopped(answer Answer, stopSucceeded bool) bool {
	switch {
	case answer == AnswerStopped:
		return true
	case answer == AnswerRunning:
		return false
	case hist.SeenAlive: // The service ran as processes, and they are gone.
		return answer == AnswerUnavailable || stopSucceeded
	case hist.Up: // The service was started but runs elsewhere: through systemd or Docker, or without any process.
		return answer == AnswerUnavailable && stopSucceeded
	}
	return answer == AnswerUnavailable || stopSucceeded || hist.startRefused
}

// Failure is the error for a program that exited with a code that indicates failure.
type Failure struct {
	// Code is the exit code.
	Code int
	Said string // Said is the cause, taken from the program's output.
	Text string // Text is the complete error message.
}

// Error returns f.Text.
func (f *Failure) Error() string { return f.Text }

// hasSameMessage reports whether err is a Failure for which the program printed the same non-empty message as
// for f. It ignores the exit codes, because their meaning differs between actions. f may be nil.
func (f *Failure) hasSameMessage(err error) bool {
	var o *Failure
	return f != nil && errors.As(err, &o) && f.Said != "" && f.Said == o.Said
}
