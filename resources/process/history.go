package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/atomicfile"
)

// history is what this daemon and its predecessors in the same boot know about a resource's service. A resource
// without a history was never started, or is known to have stopped. The exported fields are stored in a file
// while Up is set; the others are lost when the daemon restarts.
type history struct {
	// Up means that the service may be running even if no process of it is visible: a start succeeded, has not
	// returned, or was unnecessary.
	Up bool `json:"up"`
	// Unanswered means that the start action has not returned a result.
	Unanswered bool `json:"unanswered,omitempty"`
	// Procs are the processes that a successful start left in the service's cgroup, and those adopted from
	// outside it.
	Procs []knownProc `json:"home,omitempty"`
	// SeenAlive means that one of Procs was also seen alive later, which shows that these processes are the
	// service.
	SeenAlive bool `json:"lives,omitempty"`
	// Alike are processes outside the cgroup that may belong to the service. A stop waits for them but never
	// signals them.
	Alike []knownProc `json:"alike,omitempty"`
	// Files are the pid files that named a process of the service.
	Files []string `json:"files,omitempty"`
	// Status records how far the service's status action can be trusted.
	Status StatusReliability `json:"speech,omitempty"`
	// statusFailure is the failure of the status action that preceded the last start, if there was one.
	statusFailure *Failure
	// startRefused means that the last start was abandoned before the start action ran.
	startRefused bool
	// reportedRunning means that the status action has reported the service as running although Up is not set.
	reportedRunning bool
}

// knownProc is a process as recorded in a history. Its PID and its start time, in clock ticks since boot,
// identify it.
type knownProc struct {
	PID   int    `json:"pid"`
	Start uint64 `json:"start"`
	// Program (the executable), Name and Args (a digest of the arguments) serve to recognize a main process
	// when someone else restarts it elsewhere. They are empty for a process that was started by another process
	// of the service.
	Program string `json:"program,omitempty"`
	Name    string `json:"name,omitempty"`
	Args    string `json:"args,omitempty"`
}

func (sv *Supervisor) historyPath(r ids.Resource) string {
	return filepath.Join(sv.opt.Dir, escapeFileName(string(r))+".past")
}

// loadHistory returns r's history, reading it from disk on first use. If the file is unreadable, it assumes
// that the service may be running anywhere.
func (sv *Supervisor) loadHistory(r ids.Resource) history {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return sv.loadHistoryLocked(r)
}

// loadHistoryLocked is loadHistory for a caller that holds sv.mu.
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

// parseHistory decodes a history file. It drops entries that cannot be processes of a service, and keeps at
// most maxKnownProcs in each list.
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

// saveHistory makes hist the history of r. It updates the file first, and changes the history in memory only if
// that succeeds. A history without Up has no file.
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
			err = atomicfile.WriteUnsynced(path, b, 0o600) // The file is valid for this boot only.
		}
	}
	if err != nil {
		return fmt.Errorf("cannot record that the service is being started: %w", err)
	}
	sv.stateLocked(r).history = &hist
	return nil
}

// IsTracked reports whether r's service was started or adopted during this boot and has not been stopped since,
// or whether any of its processes is running. It also returns true if the processes cannot be listed.
func (sv *Supervisor) IsTracked(r ids.Resource) bool {
	if sv.loadHistory(r).Up {
		return true
	}
	list, err := sv.Processes(r)
	return err != nil || len(list) > 0
}

// RecordStarting records that a start action is about to run. Until the action returns, the service counts as
// possibly running. If RecordStarting fails, the caller must not run the action. statusErr is the error of the
// preceding status action, if that gave no answer.
func (sv *Supervisor) RecordStarting(r ids.Resource, statusErr error) error {
	if err := sv.checkNoLookalike(r); err != nil { // The new history forgets the service's command.
		return err
	}
	hist := history{Up: true, Unanswered: true}
	_ = errors.As(statusErr, &hist.statusFailure) // For any other error, the field stays nil.
	return sv.saveHistory(r, hist)
}

// RecordStarted records that r's service is running, along with the processes that are in its cgroup.
func (sv *Supervisor) RecordStarted(r ids.Resource) {
	hist := sv.loadHistory(r)
	if hist.Up && hist.SeenAlive && !hist.Unanswered {
		return
	}
	sv.recordProcesses(r, history{Up: true, Status: hist.Status})
}

// recordProcesses saves hist with the processes and pid files that r's service has now.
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

// toKnownProcs converts list for storage in a history. The main processes, whose parents are not in list, come
// first.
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

// StatusReliability describes how far the status action of a service can be trusted.
type StatusReliability int

// The values of StatusReliability.
const (
	// StatusReliable means that the answers of the status action are trusted.
	StatusReliable StatusReliability = iota
	// StatusUnproven means that the status action has never reported the service as running, so an answer of
	// "not running" proves nothing.
	StatusUnproven
	// StatusMeaningless means that the program reports nothing, or gives the same answer for every action.
	StatusMeaningless
)

// SetStatusReliability records how far the status action of r can be trusted. It does nothing unless the
// service is recorded as started.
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

// StatusReliability returns how far the status action of r can be trusted. started is false if the service was
// not started during this boot, or has been stopped since.
func (sv *Supervisor) StatusReliability(r ids.Resource) (s StatusReliability, started bool) {
	hist := sv.loadHistory(r)
	return hist.Status, hist.Up
}

// HasLostProcesses reports whether a start left processes behind and the service now has none. It returns false
// if the start left no processes.
func (sv *Supervisor) HasLostProcesses(r ids.Resource) (bool, error) {
	if len(sv.refreshHistory(r).Procs) == 0 {
		return false, nil
	}
	list, err := sv.Processes(r)
	return len(list) == 0, err
}

// maxKnownProcs is the maximum number of processes that are recorded for a service.
const maxKnownProcs = 64

// RecordStartRefused records that a start was abandoned before the start action ran. It does nothing if the
// service may already be running.
func (sv *Supervisor) RecordStartRefused(r ids.Resource) {
	if !sv.loadHistory(r).Up {
		sv.recordNotRunning(r, history{startRefused: true})
	}
}

// recordReportedRunning records that the status action has reported r's service as running. The mark lasts
// until the next start or successful stop.
func (sv *Supervisor) recordReportedRunning(r ids.Resource) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if hist := sv.loadHistoryLocked(r); !hist.Up {
		hist.reportedRunning = true
		sv.stateLocked(r).history = &hist
	}
}

// RecordStartFailed records that the start action returned a failure. Any processes that it left behind are in
// the service's cgroup.
func (sv *Supervisor) RecordStartFailed(r ids.Resource) {
	sv.recordNotRunning(r, history{statusFailure: sv.loadHistory(r).statusFailure})
}

// recordNotRunning saves hist, the history of a service that is not running, and logs any error.
func (sv *Supervisor) recordNotRunning(r ids.Resource, hist history) {
	if err := sv.saveHistory(r, hist); err != nil {
		sv.log.Warn("failed to save the process record of a resource; assuming that its service may be running outside supervision",
			"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
}

// refreshHistory checks which of r's recorded processes are alive, updates their commands, SeenAlive and
// the times in resourceState, and returns the history.
func (sv *Supervisor) refreshHistory(r ids.Resource) history {
	hist := sv.loadHistory(r)
	if hist.mainProcsAlive() {
		pidFilesIntact := !hist.havePIDFilesChanged()
		sv.mu.Lock()
		sv.stateLocked(r).lastAllAlive = time.Now()
		if pidFilesIntact {
			sv.stateLocked(r).lastUndisturbed = time.Now()
		}
		sv.mu.Unlock()
	}
	procs := withCurrentCommands(hist.Procs)
	seenAlive := hist.SeenAlive || slices.ContainsFunc(procs, func(x knownProc) bool { return isAlive(x.PID, x.Start) })
	if seenAlive == hist.SeenAlive && slices.Equal(procs, hist.Procs) {
		return hist
	}
	hist.SeenAlive, hist.Procs = seenAlive, procs
	if err := sv.saveHistory(r, hist); err != nil {
		sv.log.Warn("failed to record the processes of a service", "code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
	return hist
}

// absenceTimeout is how long a service may be without a process after its start. The process that requests a
// background start may exit before something else runs the service.
const absenceTimeout = 5 * time.Second

// Watch observes a service after its start action, to distinguish a service that starts slowly from one that is
// not running at all.
type Watch struct {
	supervisor   *Supervisor
	resource     ids.Resource
	sawProcesses bool
	absentSince  time.Time // since when the service has had no process
}

// Watch returns a Watch for r's service. Call it after the start action has returned.
func (sv *Supervisor) Watch(r ids.Resource) *Watch {
	return &Watch{supervisor: sv, resource: r, sawProcesses: len(sv.loadHistory(r).Procs) > 0}
}

// Poll reports whether the service has any process (present), and whether it has had none for five seconds
// (gone). Both are false if the processes cannot be listed.
func (w *Watch) Poll(now time.Time) (present, gone bool) {
	list, err := w.supervisor.Processes(w.resource)
	switch {
	case err != nil:
		return false, false
	case len(list) > 0:
		w.sawProcesses, w.absentSince = true, time.Time{}
		return true, false
	case w.absentSince.IsZero():
		w.absentSince = now
	}
	return false, now.Sub(w.absentSince) >= absenceTimeout
}

// SawProcesses reports whether the service has had any process since its start.
func (w *Watch) SawProcesses() bool { return w.sawProcesses }
