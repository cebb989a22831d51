package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// history is what is known of a resource's service on this boot, also from earlier daemons. A resource without one was
// never started, or what was started is known to have ended.
type history struct {
	// Up says that the service may run even if the kernel shows nothing of it: a start went well, was not answered, or
	// was not needed.
	Up bool `json:"up"`
	// Unanswered says that the start has not been answered.
	Unanswered bool `json:"unanswered,omitempty"`
	// Procs are the processes that a good start left in its control group.
	Procs []knownProc `json:"home,omitempty"`
	// SeenAlive says that one of those was seen there later, too, so that this is where the service runs.
	SeenAlive bool `json:"lives,omitempty"`
	// Alike are processes outside of it that may be the service's. They are waited for, and never signalled.
	Alike []knownProc `json:"alike,omitempty"`
	// Files are the pid files that named the service.
	Files []string `json:"files,omitempty"`
	// Status says what the answers of the service's own program are worth.
	Status StatusReliability `json:"speech,omitempty"`
	// statusFailure is how the status before the last start failed, if it did. Only this daemon knows it.
	statusFailure *Failure
	// startRefused says that the last start ended before anything was begun. Only this daemon knows it.
	startRefused bool
	// reportedRunning says that the service's own program has said that it runs, although it is not Up. Only this daemon knows it.
	reportedRunning bool
}

// Failure is an exit code of a program that means that it failed.
type Failure struct {
	Code int
	Said string // why, in the program's words
	Text string // the whole sentence
}

func (f *Failure) Error() string { return f.Text }

// hasSameMessage reports whether a program failed in the very same words at another action. Exit codes mean something else for
// each action.
func (f *Failure) hasSameMessage(err error) bool {
	var o *Failure
	return f != nil && errors.As(err, &o) && f.Said != "" && f.Said == o.Said
}

// knownProc is one process of a history: its pid and when it began, in ticks since boot.
type knownProc struct {
	PID   int    `json:"pid"`
	Start uint64 `json:"start"`
	// Program and Args, a digest, tell a main process again, wherever somebody else starts it. They are empty for what
	// another process of the service has begun.
	Program string `json:"program,omitempty"`
	Name    string `json:"name,omitempty"`
	Args    string `json:"args,omitempty"`
}

func (sv *Supervisor) historyPath(r ids.Resource) string {
	return filepath.Join(sv.opt.Dir, escapeFileName(string(r))+".past")
}

// loadHistory reads what is known. What cannot be read counts as a service that may run anywhere.
func (sv *Supervisor) loadHistory(r ids.Resource) history {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return sv.loadHistoryLocked(r)
}

func (sv *Supervisor) loadHistoryLocked(r ids.Resource) history {
	if hist := sv.stateLocked(r).history; hist != nil {
		return *hist
	}
	var hist history
	b, err := os.ReadFile(sv.historyPath(r))
	if err == nil {
		hist, err = parseHistory(b)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		sv.log.Warn("failed to read the process record of a resource; assuming that its service may be running",
			"code", reason.ProcessTrackingFailed, "resource", r,
			"error", err)
		hist = history{Up: true}
	}
	sv.stateLocked(r).history = &hist
	return hist
}

// parseHistory reads a past. A process that cannot be one of a service is left out.
func parseHistory(b []byte) (history, error) {
	var hist history
	if err := json.Unmarshal(b, &hist); err != nil {
		return history{}, err
	}
	isInvalid := func(x knownProc) bool { return x.PID <= 1 || x.Start == 0 }
	hist.Procs, hist.Alike = slices.DeleteFunc(hist.Procs, isInvalid), slices.DeleteFunc(hist.Alike, isInvalid)
	hist.Procs, hist.Alike = hist.Procs[:min(len(hist.Procs), maxKnownProcs)], hist.Alike[:min(len(hist.Alike), maxKnownProcs)]
	return hist, nil
}

// saveHistory writes a history down, before it counts. A zero one leaves no file.
func (sv *Supervisor) saveHistory(r ids.Resource, hist history) error {
	path := sv.historyPath(r)
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.stateLocked(r).searched = false
	if old := sv.loadHistoryLocked(r); !hist.Up && !old.Up {
		sv.stateLocked(r).history = &hist
		return nil
	}
	var err error
	if !hist.Up {
		if err = os.Remove(path); errors.Is(err, os.ErrNotExist) {
			err = nil
		}
	} else {
		var b []byte
		if b, err = json.Marshal(hist); err == nil {
			err = atomicfile.WriteUnsynced(path, b, 0o600) // of this boot
		}
	}
	if err != nil {
		return fmt.Errorf("cannot record that the service is being started: %w", err)
	}
	sv.stateLocked(r).history = &hist
	return nil
}

// IsTracked reports whether a service was started on this boot, or taken as it was, and not stopped since; or whether a
// process of it runs.
func (sv *Supervisor) IsTracked(r ids.Resource) bool {
	if sv.loadHistory(r).Up {
		return true
	}
	list, err := sv.Processes(r)
	return err != nil || len(list) > 0
}

// RecordStarting notes that a start begins: until it has answered, the service may run. If that cannot be written down the
// start must not begin. look is the error of the status just before, if that was no answer.
func (sv *Supervisor) RecordStarting(r ids.Resource, statusJob error) error {
	hist := history{Up: true, Unanswered: true}
	_ = errors.As(statusJob, &hist.statusFailure) // else nil
	return sv.saveHistory(r, hist)
}

// RecordStarted notes that a service runs, and which of its processes are in its control group.
func (sv *Supervisor) RecordStarted(r ids.Resource) {
	hist := sv.loadHistory(r)
	if hist.Up && hist.SeenAlive {
		return
	}
	sv.recordProcesses(r, history{Up: true, Status: hist.Status})
}

// recordProcesses notes the processes that a service has in its containment now.
func (sv *Supervisor) recordProcesses(r ids.Resource, hist history) {
	list, err := sv.Processes(r)
	if err != nil {
		sv.log.Warn("failed to list the processes of a resource", "code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
	hist.Procs = toKnownProcs(list)
	hist.Files = findPIDFiles(hist.Procs, hist.Files)
	if err := sv.saveHistory(r, hist); err != nil {
		sv.log.Warn("failed to save the process record of a resource; assuming that its service may be running outside supervision",
			"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
}

// toKnownProcs are processes as they are remembered, the main ones first.
func toKnownProcs(list []Proc) []knownProc {
	var mains, rest []knownProc
	for _, x := range list {
		if p, ok := readProc(x.PID); ok && !slices.ContainsFunc(list, func(o Proc) bool { return o.PID == p.parent }) {
			mains = append(mains, x.toKnown())
		} else {
			rest = append(rest, knownProc{PID: x.PID, Start: x.start})
		}
	}
	out := append(mains, rest...)
	return out[:min(len(out), maxKnownProcs)]
}

// StatusReliability is what the answers of a service's own program are worth.
type StatusReliability int

// The values of StatusWorth.
const (
	StatusReliable StatusReliability = iota
	// StatusUnproven: it has never said that the service runs, so that its denial proves nothing.
	StatusUnproven
	// StatusMeaningless: it says nothing, or the same whatever it is asked.
	StatusMeaningless
)

// SetStatusReliability notes what the answers of a service's own program are worth.
func (sv *Supervisor) SetStatusReliability(r ids.Resource, s StatusReliability) {
	hist := sv.loadHistory(r)
	if !hist.Up || hist.Status == s {
		return
	}
	hist.Status = s
	if err := sv.saveHistory(r, hist); err != nil {
		sv.log.Warn("failed to record whether the status action of a resource is reliable",
			"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
}

// StatusReliability is what the answers of a service's own program are worth. started is false if the service was not started
// on this boot, or stopped since.
func (sv *Supervisor) StatusReliability(r ids.Resource) (s StatusReliability, started bool) {
	hist := sv.loadHistory(r)
	return hist.Status, hist.Up
}

// HasLostProcesses reports whether the processes that a start has left are gone. A start that left none has lost none.
func (sv *Supervisor) HasLostProcesses(r ids.Resource) (bool, error) {
	if len(sv.refreshHistory(r).Procs) == 0 {
		return false, nil
	}
	list, err := sv.Processes(r)
	return len(list) == 0, err
}

// maxKnownProcs is how many processes of a service are remembered.
const maxKnownProcs = 64

// RecordStartRefused notes that a start ended before anything was begun.
func (sv *Supervisor) RecordStartRefused(r ids.Resource) {
	if !sv.loadHistory(r).Up {
		sv.recordNotRunning(r, history{startRefused: true})
	}
}

// recordReportedRunning remembers until the next start or successful stop that a service's own program has said that it runs.
func (sv *Supervisor) recordReportedRunning(r ids.Resource) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if hist := sv.loadHistoryLocked(r); !hist.Up {
		hist.reportedRunning = true
		sv.stateLocked(r).history = &hist
	}
}

// RecordStartFailed notes that a start has answered, and failed: what it left, if anything, is in its control group.
func (sv *Supervisor) RecordStartFailed(r ids.Resource) {
	sv.recordNotRunning(r, history{statusFailure: sv.loadHistory(r).statusFailure})
}

// recordNotRunning notes that a service does not run.
func (sv *Supervisor) recordNotRunning(r ids.Resource, hist history) {
	if err := sv.saveHistory(r, hist); err != nil {
		sv.log.Warn("failed to save the process record of a resource; assuming that its service may be running outside supervision",
			"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
}

// refreshHistory returns the history after a look at the processes that a start has left.
func (sv *Supervisor) refreshHistory(r ids.Resource) history {
	hist := sv.loadHistory(r)
	if hist.mainProcsAlive() {
		sv.mu.Lock()
		sv.stateLocked(r).lastAllAlive = time.Now()
		sv.mu.Unlock()
	}
	if hist.SeenAlive || len(hist.Procs) == 0 {
		return hist
	}
	for _, x := range hist.Procs {
		if isAlive(x.PID, x.Start) {
			hist.SeenAlive = true
			if err := sv.saveHistory(r, hist); err != nil {
				sv.log.Warn("failed to record the processes of a service",
					"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
			}
			return hist
		}
	}
	return hist
}

// Answer is what the own program of a service says of it.
type Answer int

// The answers.
const (
	// AnswerUnknown: it does not know, or failed.
	AnswerUnknown Answer = iota
	// AnswerStopped: the service does not run.
	AnswerStopped
	// AnswerRunning: it does.
	AnswerRunning
	// AnswerUnavailable: the program cannot tell anything: it may not be run, lacks what it needs, or says the same whatever it
	// is asked.
	AnswerUnavailable
	// AnswerDead: it says that the service has died, by an exit code that any failure has, too.
	AnswerDead
)

// isDenialUnproven reports whether "it does not run" is no proof: the service's stop has failed, and the kernel never saw
// a process of it, so that nothing else can tell. A container that goes on without its daemon looks like that.
func (hist history) isDenialUnproven(answer Answer, statusErr, stopErr error) bool {
	if !hist.Up || len(hist.Procs) > 0 || stopErr == nil || answer != AnswerStopped && answer != AnswerDead {
		return false
	}
	var f *Failure
	return errors.As(statusErr, &f) && f.hasSameMessage(stopErr) || answer == AnswerDead && !hist.Unanswered
}

// absenceProvesStopped decides, when no process of a service is left and its own program does not say that it is gone, whether
// the missing processes prove that nothing runs. stopped says that the program's stop went well. A credible "it runs"
// is never overruled: somebody else may have started it.
func (hist history) absenceProvesStopped(answer Answer, stopSucceeded bool) bool {
	switch {
	case answer == AnswerStopped:
		return true
	case answer == AnswerRunning:
		return false
	case hist.SeenAlive: // there it ran, and there it is no more
		return answer == AnswerUnavailable || stopSucceeded
	case hist.Up: // it was started, and runs elsewhere: through systemd, docker, or as no process at all
		return answer == AnswerUnavailable && stopSucceeded
	}
	return answer == AnswerUnavailable || stopSucceeded || hist.startRefused
}
