package script

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources/process"
)

// errStatusInconclusive means that the status action carries no information: the script prints nothing, or
// responds the same way to every action.
var errStatusInconclusive = errors.New("the script's status action is inconclusive")

// waitRunning waits, after a successful start action, until the status action reports the service as running or
// ctx ends. inconclusive is set if the status is already known to carry no information.
//
// If the status is inconclusive, the service's processes decide: they must exist and stay alive for
// minProcessLifetime. A script that starts no programs, but only changes a setting or has another manager run
// the service, need not leave any. Heartbeat ran no check after a start, so live processes are always
// sufficient for its scripts.
func (s *Script) waitRunning(ctx context.Context, inconclusive bool) error {
	w, began := s.opt.Supervisor.Watch(s.opt.ID), time.Now()
	var notRunningErr error // returned if the time runs out
	for wait := initialPollInterval; ; wait = min(2*wait, maxPollInterval) {
		st, err := s.runStatusAction(ctx)
		if err != nil {
			return cmp.Or(notRunningErr, err)
		}
		if st.running && !st.contradicted && !inconclusive {
			s.markStatusReliable()
			return nil
		}
		if wait == initialPollInterval && !inconclusive {
			_, meaningful := s.isStatusMeaningful(ctx, st)
			inconclusive = !meaningful
		}
		if inconclusive {
			s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusMeaningless)
		}
		present, gone := w.Poll(time.Now())
		info, processesSuffice := s.currentAnalysis(), inconclusive || st.contradicted || s.opt.Style == state.StyleHeartbeat
		switch {
		case w.SawProcesses() && (gone || inconclusive && !present):
			return fmt.Errorf("the processes that %s start created have exited, and no process of the service is running: %s",
				s.opt.Path, st.description)
		case gone && info.startsPrograms, inconclusive && !present && (info.startsPrograms || !info.changesState):
			return s.startUnverifiedError(st)
		case inconclusive && !present, present && processesSuffice && time.Since(began) >= minProcessLifetime:
			s.log.Warn("the script's status action does not report the service as running; monitoring its processes instead",
				"code", reason.ScriptStatusUnreliable,
				"status", st.description)
			if !inconclusive {
				s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusUnproven)
			}
			s.opt.Supervisor.RecordStarted(s.opt.ID)
			return nil
		}
		notRunningErr = fmt.Errorf("%s start succeeded, but the status action reports that the service is not running: %s", s.opt.Path, st.description)
		if !bounded.Sleep(ctx, wait) {
			return notRunningErr
		}
	}
}

// startUnverifiedError returns the error for a start after which nothing shows that the service is running.
func (s *Script) startUnverifiedError(st statusResult) error {
	detail := "the status action reports that the service is not running: " + st.description
	if st.running {
		detail = "the script reports 'running' for every action"
	}
	return fmt.Errorf("%s start succeeded, but %s, and no process of the service is running", s.opt.Path, detail)
}

// isStatusMeaningful reports whether the status result st depends on the state of the service. It tests whether
// the script responds differently to an action that does not exist. t is the trace of the status action if the
// script is a shell script and the trace is conclusive, and nil otherwise.
func (s *Script) isStatusMeaningful(ctx context.Context, st statusResult) (t process.Trace, meaningful bool) {
	if st.silent {
		return nil, false
	}
	j := s.newJob("status", false)
	t, inconclusive := s.opt.Supervisor.IgnoresAction(ctx, j)
	if t != nil || st.running && process.IsShellScript(s.opt.Path) {
		return t, !inconclusive // A shell script with an inconclusive trace gets the benefit of the doubt.
	}
	if j.Closed {
		return nil, true
	}
	out, err := s.opt.Supervisor.Run(ctx, j.WithUnknownAction())
	return nil, err != nil || out.Code != st.code || out.Stdout != st.out.Stdout || out.Stderr != st.out.Stderr
}

// probeAfterStop runs the status action to verify a stop. If the status has never reported the started service
// as running, a negative result proves nothing, and the answer is [process.AnswerUnavailable].
func (s *Script) probeAfterStop(ctx context.Context) (process.Answer, error) {
	if err := process.CheckProgram(s.opt.Path, s.dirs); err != nil {
		return process.AnswerUnavailable, err
	}
	if command := s.unconditionalHarmfulCommand(); command != "" {
		return process.AnswerUnavailable, s.unconditionalCommandError(command)
	}
	worth, started := s.opt.Supervisor.StatusReliability(s.opt.ID)
	if started && worth == process.StatusMeaningless {
		return process.AnswerUnavailable, fmt.Errorf("%s: %w", s.opt.Path, errStatusInconclusive)
	}
	st, err := s.runStatusAction(ctx)
	if err != nil {
		return process.AnswerUnknown, err
	}
	answer, err := s.interpretStatusAfterStop(st)
	if (answer == process.AnswerStopped || answer == process.AnswerDead) && started && worth == process.StatusUnproven {
		return process.AnswerUnavailable, fmt.Errorf("%s: %w: %s", s.opt.Path, errStatusInconclusive, st.description)
	}
	return answer, err
}

// interpretStatusAfterStop converts a status result into an answer, for a service that is expected to be stopped. The
// error is nil only if the status clearly reports the service as stopped.
func (s *Script) interpretStatusAfterStop(st statusResult) (process.Answer, error) {
	switch {
	case st.silent:
		return process.AnswerUnavailable, fmt.Errorf("%s: %w", s.opt.Path, errStatusInconclusive)
	case st.unavailable:
		return process.AnswerUnavailable, fmt.Errorf("%s cannot determine whether the service is running: %s", s.opt.Path, st.description)
	case st.contradicted, !st.running && !st.known, st.ambiguousFailure:
		answer := process.AnswerUnknown
		if st.ambiguousFailure && stoppedPattern.MatchString(st.out.Stdout+st.out.Stderr) {
			answer = process.AnswerStopped
		} else if st.ambiguousFailure {
			answer = process.AnswerDead
		}
		return answer, &process.Failure{
			Code: st.code,
			Said: st.message,
			Text: fmt.Sprintf("%s does not report whether the service is running: %s", s.opt.Path, st.description),
		}
	case st.running:
		return process.AnswerRunning,
			fmt.Errorf("%s was stopped, but its status action still reports that the service is running: %s", s.opt.Path, st.description)
	}
	return process.AnswerStopped, nil
}

// Monitor runs the script's status action and returns nil if the service is running.
//
// The service's processes decide if the status is not credible: if it has never reported the service as
// running, if it is the same for every action, or if it reports the service as running only because of a file
// although the processes are gone. A script that cannot be run or does not respond is not a failure while the
// processes are alive; the error then wraps [resources.ErrUnsure].
func (s *Script) Monitor(ctx context.Context) error {
	worth, started := s.opt.Supervisor.StatusReliability(s.opt.ID)
	if started && worth == process.StatusMeaningless && s.unconditionalHarmfulCommand() == "" {
		return s.checkProcessesAlive(errStatusInconclusive.Error())
	}
	st, err := s.runStatusWithRecheck(ctx)
	switch {
	case err != nil:
		return s.opt.Supervisor.ClassifyMonitorError(s.opt.ID, err)
	case st.running && !st.contradicted:
		s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusReliable)
		return s.opt.Supervisor.VerifyRunning(ctx, s.opt.ID, s.newJob("status", false))
	case started && worth == process.StatusUnproven:
		return s.checkProcessesAlive(st.description)
	case !st.running && !st.known:
		err := fmt.Errorf("%s cannot determine whether the service is running: %s", s.opt.Path, st.description)
		if st.out.IsInterpreterFailure() {
			err = process.NotRunError{Err: err}
		}
		return s.opt.Supervisor.ClassifyMonitorError(s.opt.ID, err)
	}
	return errors.New(st.description)
}

// checkProcessesAlive returns an error, which includes detail, if the processes that the start left are gone. It
// returns nil for a service that never had any: such a script has only changed a setting, which the process
// table cannot confirm.
func (s *Script) checkProcessesAlive(detail string) error {
	lost, err := s.opt.Supervisor.HasLostProcesses(s.opt.ID)
	if lost {
		return fmt.Errorf("no process of the service is left; %s: %s", s.opt.Path, detail)
	}
	return err
}

// unconditionalHarmfulCommand returns the harmful command that the script runs for every action, or "" if its source
// shows none.
func (s *Script) unconditionalHarmfulCommand() string {
	return s.currentAnalysis().unconditionalCommand
}

func (s *Script) unconditionalCommandError(command string) error {
	return fmt.Errorf("%s runs the same command for every action, including the periodic 'status': %s; "+
		"picket will not run the script: remove it from the group, or make it check its last argument", s.opt.Path, command)
}

// currentAnalysis returns the analysis of the script's source. The result is cached until the file changes.
func (s *Script) currentAnalysis() scriptAnalysis {
	st, err := os.Stat(s.opt.Path)
	if err != nil {
		return scriptAnalysis{startsPrograms: true, actsOnUnknownAction: true}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := (fileStamp{st.ModTime(), st.Size()}); s.analysisStamp != now {
		s.analysis, s.analysisStamp = analyzeFile(s.opt.Path), now
	}
	return s.analysis
}
