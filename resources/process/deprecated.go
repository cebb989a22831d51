package process

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Follow is the former name of [Supervisor.VerifyRunning].
//
// Deprecated: Use [Supervisor.VerifyRunning] instead.
func (sv *Supervisor) Follow(ctx context.Context, r ids.Resource, statusJob Job) error {
	return sv.VerifyRunning(ctx, r, statusJob)
}

// Runs is the former name of [Supervisor.IsRunning].
//
// Deprecated: Use [Supervisor.IsRunning] instead.
func (sv *Supervisor) Runs(r ids.Resource) bool { return sv.IsRunning(r) }

// AskAgain is the former name of [Supervisor.ShouldRecheck].
//
// Deprecated: Use [Supervisor.ShouldRecheck] instead.
func (sv *Supervisor) AskAgain(ctx context.Context, r ids.Resource) bool {
	return sv.ShouldRecheck(ctx, r)
}

// Unsure is the former name of [Supervisor.ClassifyMonitorError].
//
// Deprecated: Use [Supervisor.ClassifyMonitorError] instead.
func (sv *Supervisor) Unsure(r ids.Resource, err error) error { return sv.ClassifyMonitorError(r, err) }

// Known is the former name of [Supervisor.IsTracked].
//
// Deprecated: Use [Supervisor.IsTracked] instead.
func (sv *Supervisor) Known(r ids.Resource) bool { return sv.IsTracked(r) }

// Starting is the former name of [Supervisor.RecordStarting].
//
// Deprecated: Use [Supervisor.RecordStarting] instead.
func (sv *Supervisor) Starting(r ids.Resource, statusErr error) error {
	return sv.RecordStarting(r, statusErr)
}

// Started is the former name of [Supervisor.RecordStarted].
//
// Deprecated: Use [Supervisor.RecordStarted] instead.
func (sv *Supervisor) Started(r ids.Resource) { sv.RecordStarted(r) }

// NotStarted is the former name of [Supervisor.RecordStartFailed].
//
// Deprecated: Use [Supervisor.RecordStartFailed] instead.
func (sv *Supervisor) NotStarted(r ids.Resource) { sv.RecordStartFailed(r) }

// Refused is the former name of [Supervisor.RecordStartRefused].
//
// Deprecated: Use [Supervisor.RecordStartRefused] instead.
func (sv *Supervisor) Refused(r ids.Resource) { sv.RecordStartRefused(r) }

// Lost is the former name of [Supervisor.HasLostProcesses].
//
// Deprecated: Use [Supervisor.HasLostProcesses] instead.
func (sv *Supervisor) Lost(r ids.Resource) (bool, error) { return sv.HasLostProcesses(r) }

// StatusWorth is the former name of [Supervisor.StatusReliability].
//
// Deprecated: Use [Supervisor.StatusReliability] instead.
func (sv *Supervisor) StatusWorth(r ids.Resource) (StatusReliability, bool) {
	return sv.StatusReliability(r)
}

// SetStatusWorth is the former name of [Supervisor.SetStatusReliability].
//
// Deprecated: Use [Supervisor.SetStatusReliability] instead.
func (sv *Supervisor) SetStatusWorth(r ids.Resource, s StatusReliability) {
	sv.SetStatusReliability(r, s)
}

// OnlyOthersRun is the former name of [Supervisor.HasOnlyOtherInstances].
//
// Deprecated: Use [Supervisor.HasOnlyOtherInstances] instead.
func (sv *Supervisor) OnlyOthersRun(r ids.Resource) bool { return sv.HasOnlyOtherInstances(r) }

// Unstopped is the former name of [Supervisor.CheckNotStopping].
//
// Deprecated: Use [Supervisor.CheckNotStopping] instead.
func (sv *Supervisor) Unstopped(r ids.Resource) error { return sv.CheckNotStopping(r) }

// WrongProcess is the former name of [Supervisor.CheckStalePIDFile].
//
// Deprecated: Use [Supervisor.CheckStalePIDFile] instead.
func (sv *Supervisor) WrongProcess(ctx context.Context, r ids.Resource, statusJob Job) error {
	return sv.CheckStalePIDFile(ctx, r, statusJob)
}

// Left is the former name of [Supervisor.Processes].
//
// Deprecated: Use [Supervisor.Processes] instead.
func (sv *Supervisor) Left(r ids.Resource) ([]Proc, error) { return sv.Processes(r) }

// Clear is the former name of [Supervisor.TerminateAll].
//
// Deprecated: Use [Supervisor.TerminateAll] instead.
func (sv *Supervisor) Clear(ctx context.Context, r ids.Resource) error {
	return sv.TerminateAll(ctx, r)
}

// TakeDown is the former name of [Supervisor.StopService].
//
// Deprecated: Use [Supervisor.StopService] instead.
func (sv *Supervisor) TakeDown(ctx context.Context, s Stopping) error { return sv.StopService(ctx, s) }

// Traced is the former name of [Supervisor.RunTraced].
//
// Deprecated: Use [Supervisor.RunTraced] instead.
func (sv *Supervisor) Traced(ctx context.Context, j Job) (Outcome, Trace, error) {
	return sv.RunTraced(ctx, j)
}

// StatusWorth is the former name of [StatusReliability].
//
// Deprecated: Use [StatusReliability] instead.
type StatusWorth = StatusReliability

// StatusCounts is the former name of [StatusReliable].
//
// Deprecated: Use [StatusReliable] instead.
const StatusCounts = StatusReliable

// StatusWorthless is the former name of [StatusMeaningless].
//
// Deprecated: Use [StatusMeaningless] instead.
const StatusWorthless = StatusMeaningless

// Unsure is the former name of [AnswerUnknown].
//
// Deprecated: Use [AnswerUnknown] instead.
const Unsure = AnswerUnknown

// Gone is the former name of [AnswerStopped].
//
// Deprecated: Use [AnswerStopped] instead.
const Gone = AnswerStopped

// Runs is the former name of [AnswerRunning].
//
// Deprecated: Use [AnswerRunning] instead.
const Runs = AnswerRunning

// NoAnswer is the former name of [AnswerUnavailable].
//
// Deprecated: Use [AnswerUnavailable] instead.
const NoAnswer = AnswerUnavailable

// Dead is the former name of [AnswerDead].
//
// Deprecated: Use [AnswerDead] instead.
const Dead = AnswerDead

// Keep is the former name of [RunKeeper].
//
// Deprecated: Use [RunKeeper] instead.
func Keep() int { return RunKeeper() }

// Seal is the former name of [MarkCloseOnExec].
//
// Deprecated: Use [MarkCloseOnExec] instead.
func Seal() error { return MarkCloseOnExec() }

// Name is the former name of [DescribeProcs].
//
// Deprecated: Use [DescribeProcs] instead.
func Name(list []Proc) string { return DescribeProcs(list) }

// NotAsked is the former name of [NotRunError].
//
// Deprecated: Use [NotRunError] instead.
type NotAsked = NotRunError

// Clean is the former name of [SanitizeLine].
//
// Deprecated: Use [SanitizeLine] instead.
func Clean(s string) string { return SanitizeLine(s) }

// ReadText is the former name of [ReadScript].
//
// Deprecated: Use [ReadScript] instead.
func ReadText(path string) ([]byte, error) { return ReadScript(path) }

// IsShell is the former name of [IsShellScript].
//
// Deprecated: Use [IsShellScript] instead.
func IsShell(path string) bool { return IsShellScript(path) }

// Path is the former name of [SearchPath].
//
// Deprecated: Use [SearchPath] instead.
const Path = SearchPath

// Say is the former name of [Outcome.Summary].
//
// Deprecated: Use [Outcome.Summary] instead.
func (o Outcome) Say() string { return o.Summary() }

// Unread is the former name of [Outcome.IsInterpreterFailure].
//
// Deprecated: Use [Outcome.IsInterpreterFailure] instead.
func (o Outcome) Unread() bool { return o.IsInterpreterFailure() }

// NoAction is the former name of [Job.WithUnknownAction].
//
// Deprecated: Use [Job.WithUnknownAction] instead.
func (j Job) NoAction() Job { return j.WithUnknownAction() }

// Lacks is the former name of [Trace.CauseSuffix].
//
// Deprecated: Use [Trace.CauseSuffix] instead.
func (t Trace) Lacks() string { return t.CauseSuffix() }

// Look is the former name of [Watch.Poll].
//
// Deprecated: Use [Watch.Poll] instead.
func (w *Watch) Look(now time.Time) (bool, bool) { return w.Poll(now) }

// Had is the former name of [Watch.SawProcesses].
//
// Deprecated: Use [Watch.SawProcesses] instead.
func (w *Watch) Had() bool { return w.SawProcesses() }
