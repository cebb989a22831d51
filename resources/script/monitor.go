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
	"github.com/picket-ha/picket/resources/process"
)

// errStatusInconclusive says that a status is no answer: the script prints nothing, or the same whatever it is asked.
var errStatusInconclusive = errors.New("the script's status action is inconclusive")

// waitRunning waits until a start that ended well has brought the service up: until the status says so, for as long as
// the start may last. If the status tells nothing the kernel decides: the service's processes are there, and live on
// for a moment. A script that begins no programs, but sets something or has another run it, leaves none. Heartbeat
// asked nothing after a start, so for its scripts the processes are always enough.
func (s *Script) waitRunning(ctx context.Context, inconclusive bool) error {
	w, began := s.opt.Supervisor.Watch(s.opt.ID), time.Now()
	var notRunningErr error // what it comes to when the time is over
	for wait := initialPollInterval; ; wait = min(2*wait, maxPollInterval) {
		st, err := s.runStatusAction(ctx)
		if err != nil {
			return cmp.Or(notRunningErr, err)
		}
		if st.running && !st.contradicted && !inconclusive {
			s.recordRunning()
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
			return s.noEvidenceError(st)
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
		select {
		case <-ctx.Done():
			return notRunningErr
		case <-time.After(wait):
		}
	}
}

// noEvidenceError is the error of a start after which nothing shows that the service runs.
func (s *Script) noEvidenceError(st statusResult) error {
	detail := "the status action reports that the service is not running: " + st.description
	if st.running {
		detail = "the script reports 'running' for every action"
	}
	return fmt.Errorf("%s start succeeded, but %s, and no process of the service is running", s.opt.Path, detail)
}

// isStatusMeaningful reports whether a status depends on the service: whether the script answers an action that does not exist
// differently. t is what the script did for that, if it is a shell's and the trace is clear.
func (s *Script) isStatusMeaningful(ctx context.Context, st statusResult) (t process.Trace, meaningful bool) {
	if st.silent {
		return nil, false
	}
	j := s.newJob("status", false)
	t, inconclusive := s.opt.Supervisor.IgnoresAction(ctx, j)
	if t != nil || st.running && process.IsShellScript(s.opt.Path) {
		return t, !inconclusive // a shell's trace that is in doubt speaks for it
	}
	if j.Closed {
		return nil, true
	}
	out, err := s.opt.Supervisor.Run(ctx, j.WithUnknownAction())
	return nil, err != nil || out.Code != st.code || out.Stdout != st.out.Stdout || out.Stderr != st.out.Stderr
}

// probeAfterStop asks for the status after a stop.
func (s *Script) probeAfterStop(ctx context.Context) (process.Answer, error) {
	if err := process.CheckProgram(s.opt.Path, s.dirs); err != nil {
		return process.AnswerUnavailable, err
	}
	if command := s.unconditionalCommand(); command != "" {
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
	answer, err := s.interpretStatus(st)
	if (answer == process.AnswerStopped || answer == process.AnswerDead) && started && worth == process.StatusUnproven {
		return process.AnswerUnavailable, fmt.Errorf("%s: %w: %s", s.opt.Path, errStatusInconclusive, st.description)
	}
	return answer, err
}

// interpretStatus says what a status means when the service should not run.
func (s *Script) interpretStatus(st statusResult) (process.Answer, error) {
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

// Monitor asks the script for its status. The kernel decides if that is not credible: it has never told anything, or it
// says "it runs" whatever it is asked, or because of a file, once the service's processes are gone. A script that
// cannot be asked, or does not answer, is no dead service while its processes live.
func (s *Script) Monitor(ctx context.Context) error {
	worth, started := s.opt.Supervisor.StatusReliability(s.opt.ID)
	if started && worth == process.StatusMeaningless && s.unconditionalCommand() == "" {
		return s.checkProcesses(errStatusInconclusive.Error())
	}
	st, err := s.confirmedStatus(ctx)
	switch {
	case err != nil:
		return s.opt.Supervisor.ClassifyMonitorError(s.opt.ID, err)
	case st.running && !st.contradicted:
		s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusReliable)
		return s.opt.Supervisor.VerifyRunning(ctx, s.opt.ID, s.newJob("status", false))
	case started && worth == process.StatusUnproven:
		return s.checkProcesses(st.description)
	case !st.running && !st.known:
		err := fmt.Errorf("%s cannot determine whether the service is running: %s", s.opt.Path, st.description)
		if st.out.IsInterpreterFailure() {
			err = process.NotRunError{Err: err}
		}
		return s.opt.Supervisor.ClassifyMonitorError(s.opt.ID, err)
	}
	return errors.New(st.description)
}

// checkProcesses judges a service by its processes. One that never had any has set something, of which the kernel knows
// no more.
func (s *Script) checkProcesses(detail string) error {
	lost, err := s.opt.Supervisor.HasLostProcesses(s.opt.ID)
	if lost {
		return fmt.Errorf("no process of the service is left; %s: %s", s.opt.Path, detail)
	}
	return err
}

// unconditionalCommand is the harmful command that the script runs whatever it is asked; empty if its text shows none.
func (s *Script) unconditionalCommand() string { return s.currentAnalysis().unconditionalCommand }

func (s *Script) unconditionalCommandError(command string) error {
	return fmt.Errorf("%s runs the same command for every action, including the periodic 'status': %s; "+
		"picket will not run the script: remove it from the group, or make it check its last argument", s.opt.Path, command)
}

// currentAnalysis is what the script's text shows, read anew when the file has changed.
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
