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

// errTellsNothing says that a status is no answer: the script prints nothing, or the same whatever it is asked.
var errTellsNothing = errors.New("the script's status action is inconclusive")

// waitRunning waits until a start that ended well has brought the service up: until the status says so, for as long as
// the start may last. If the status tells nothing the kernel decides: the service's processes are there, and live on
// for a moment. A script that begins no programs, but sets something or has another run it, leaves none. Heartbeat
// asked nothing after a start, so for its scripts the processes are always enough.
func (s *Script) waitRunning(ctx context.Context, deaf bool) error {
	w, began := s.opt.Supervisor.Watch(s.opt.ID), time.Now()
	var late error // what it comes to when the time is over
	for wait := pause; ; wait = min(2*wait, maxPause) {
		st, err := s.status(ctx)
		if err != nil {
			return cmp.Or(late, err)
		}
		if st.running && !st.denied && !deaf {
			s.noteRunning()
			return nil
		}
		if wait == pause && !deaf {
			_, yes := s.statusTells(ctx, st)
			deaf = !yes
		}
		if deaf {
			s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusMeaningless)
		}
		there, gone := w.Poll(time.Now())
		text, enough := s.scriptText(), deaf || st.denied || s.opt.Style == state.StyleHeartbeat
		switch {
		case w.SawProcesses() && (gone || deaf && !there):
			return fmt.Errorf("the processes that %s start created have exited, and no process of the service is running: %s",
				s.opt.Path, st.text)
		case gone && text.begins, deaf && !there && (text.begins || !text.sets):
			return s.noEvidence(st)
		case deaf && !there, there && enough && time.Since(began) >= minLife:
			s.log.Warn("the script's status action does not report the service as running; monitoring its processes instead",
				"code", reason.ScriptStatusUnreliable,
				"status", st.text)
			if !deaf {
				s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusUnproven)
			}
			s.opt.Supervisor.RecordStarted(s.opt.ID)
			return nil
		}
		late = fmt.Errorf("%s start succeeded, but the status action reports that the service is not running: %s", s.opt.Path, st.text)
		select {
		case <-ctx.Done():
			return late
		case <-time.After(wait):
		}
	}
}

// noEvidence is the error of a start after which nothing shows that the service runs.
func (s *Script) noEvidence(st status) error {
	said := "the status action reports that the service is not running: " + st.text
	if st.running {
		said = "the script reports 'running' for every action"
	}
	return fmt.Errorf("%s start succeeded, but %s, and no process of the service is running", s.opt.Path, said)
}

// statusTells reports whether a status depends on the service: whether the script answers an action that does not exist
// differently. t is what the script did for that, if it is a shell's and the trace is clear.
func (s *Script) statusTells(ctx context.Context, st status) (t process.Trace, yes bool) {
	if st.silent {
		return nil, false
	}
	j := s.job("status", false)
	t, deaf := s.opt.Supervisor.IgnoresAction(ctx, j)
	if t != nil || st.running && process.IsShellScript(s.opt.Path) {
		return t, !deaf // a shell's trace that is in doubt speaks for it
	}
	if j.Closed {
		return nil, true
	}
	out, err := s.opt.Supervisor.Run(ctx, j.WithUnknownAction())
	return nil, err != nil || out.Code != st.code || out.Stdout != st.out.Stdout || out.Stderr != st.out.Stderr
}

// ask asks for the status after a stop.
func (s *Script) ask(ctx context.Context) (process.Answer, error) {
	if err := process.CheckProgram(s.opt.Path, s.dirs); err != nil {
		return process.AnswerUnavailable, err
	}
	if what := s.alwaysRuns(); what != "" {
		return process.AnswerUnavailable, s.harmful(what)
	}
	word, started := s.opt.Supervisor.StatusReliability(s.opt.ID)
	if started && word == process.StatusMeaningless {
		return process.AnswerUnavailable, fmt.Errorf("%s: %w", s.opt.Path, errTellsNothing)
	}
	st, err := s.status(ctx)
	if err != nil {
		return process.AnswerUnknown, err
	}
	says, err := s.judge(st)
	if (says == process.AnswerStopped || says == process.AnswerDead) && started && word == process.StatusUnproven {
		return process.AnswerUnavailable, fmt.Errorf("%s: %w: %s", s.opt.Path, errTellsNothing, st.text)
	}
	return says, err
}

// judge says what a status means when the service should not run.
func (s *Script) judge(st status) (process.Answer, error) {
	switch {
	case st.silent:
		return process.AnswerUnavailable, fmt.Errorf("%s: %w", s.opt.Path, errTellsNothing)
	case st.mute:
		return process.AnswerUnavailable, fmt.Errorf("%s cannot determine whether the service is running: %s", s.opt.Path, st.text)
	case st.denied, !st.running && !st.known, st.failed:
		says := process.AnswerUnknown
		if st.failed && stopped.MatchString(st.out.Stdout+st.out.Stderr) {
			says = process.AnswerStopped
		} else if st.failed {
			says = process.AnswerDead
		}
		return says, &process.Failure{
			Code: st.code,
			Said: st.said,
			Text: fmt.Sprintf("%s does not report whether the service is running: %s", s.opt.Path, st.text),
		}
	case st.running:
		return process.AnswerRunning,
			fmt.Errorf("%s was stopped, but its status action still reports that the service is running: %s", s.opt.Path, st.text)
	}
	return process.AnswerStopped, nil
}

// Monitor asks the script for its status. The kernel decides if that is not credible: it has never told anything, or it
// says "it runs" whatever it is asked, or because of a file, once the service's processes are gone. A script that
// cannot be asked, or does not answer, is no dead service while its processes live.
func (s *Script) Monitor(ctx context.Context) error {
	word, started := s.opt.Supervisor.StatusReliability(s.opt.ID)
	if started && word == process.StatusMeaningless && s.alwaysRuns() == "" {
		return s.checkProcesses(errTellsNothing.Error())
	}
	st, err := s.confirmedStatus(ctx)
	switch {
	case err != nil:
		return s.opt.Supervisor.ClassifyMonitorError(s.opt.ID, err)
	case st.running && !st.denied:
		s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusReliable)
		return s.opt.Supervisor.VerifyRunning(ctx, s.opt.ID, s.job("status", false))
	case started && word == process.StatusUnproven:
		return s.checkProcesses(st.text)
	case !st.running && !st.known:
		err := fmt.Errorf("%s cannot determine whether the service is running: %s", s.opt.Path, st.text)
		if st.out.IsInterpreterFailure() {
			err = process.NotRunError{Err: err}
		}
		return s.opt.Supervisor.ClassifyMonitorError(s.opt.ID, err)
	}
	return errors.New(st.text)
}

// checkProcesses judges a service by its processes. One that never had any has set something, of which the kernel knows
// no more.
func (s *Script) checkProcesses(said string) error {
	lost, err := s.opt.Supervisor.HasLostProcesses(s.opt.ID)
	if lost {
		return fmt.Errorf("no process of the service is left; %s: %s", s.opt.Path, said)
	}
	return err
}

// alwaysRuns is the harmful command that the script runs whatever it is asked; empty if its text shows none.
func (s *Script) alwaysRuns() string { return s.scriptText().always }

func (s *Script) harmful(what string) error {
	return fmt.Errorf("%s runs the same command for every action, including the periodic 'status': %s; "+
		"picket will not run the script: remove it from the group, or make it check its last argument", s.opt.Path, what)
}

// scriptText is what the script's text shows, read anew when the file has changed.
func (s *Script) scriptText() text {
	st, err := os.Stat(s.opt.Path)
	if err != nil {
		return text{begins: true, unsafe: true}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := (stamp{st.ModTime(), st.Size()}); s.seen != now {
		s.text, s.seen = readText(s.opt.Path), now
	}
	return s.text
}
