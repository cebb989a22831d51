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
	Status StatusWorth `json:"speech,omitempty"`
	// before is how the status before the last start failed, if it did. Only this daemon knows it.
	before *Failure
	// refused says that the last start ended before anything was begun. Only this daemon knows it.
	refused bool
	// reported says that the service's own program has said that it runs, although it is not Up. Only this daemon knows it.
	reported bool
}

// Failure is an exit code of a program that means that it failed.
type Failure struct {
	Code int
	Said string // why, in the program's words
	Text string // the whole sentence
}

func (f *Failure) Error() string { return f.Text }

// same reports whether a program failed in the very same words at another action. Exit codes mean something else for
// each action.
func (f *Failure) same(err error) bool {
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

func (h *Supervisor) historyPath(r ids.Resource) string {
	return filepath.Join(h.opt.Dir, escape(string(r))+".past")
}

// history reads what is known. What cannot be read counts as a service that may run anywhere.
func (h *Supervisor) history(r ids.Resource) history {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.readHistory(r)
}

func (h *Supervisor) readHistory(r ids.Resource) history {
	if p := h.notesOn(r).history; p != nil {
		return *p
	}
	var p history
	b, err := os.ReadFile(h.historyPath(r))
	if err == nil {
		p, err = parseHistory(b)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		h.log.Warn("failed to read the process record of a resource; assuming that its service may be running",
			"code", reason.ProcessTrackingFailed, "resource", r,
			"error", err)
		p = history{Up: true}
	}
	h.notesOn(r).history = &p
	return p
}

// parseHistory reads a past. A process that cannot be one of a service is left out.
func parseHistory(b []byte) (history, error) {
	var p history
	if err := json.Unmarshal(b, &p); err != nil {
		return history{}, err
	}
	none := func(x knownProc) bool { return x.PID <= 1 || x.Start == 0 }
	p.Procs, p.Alike = slices.DeleteFunc(p.Procs, none), slices.DeleteFunc(p.Alike, none)
	p.Procs, p.Alike = p.Procs[:min(len(p.Procs), maxKnown)], p.Alike[:min(len(p.Alike), maxKnown)]
	return p, nil
}

// note writes a history down, before it counts. A zero one leaves no file.
func (h *Supervisor) note(r ids.Resource, p history) error {
	path := h.historyPath(r)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.notesOn(r).searched = false
	if old := h.readHistory(r); !p.Up && !old.Up {
		h.notesOn(r).history = &p
		return nil
	}
	var err error
	if !p.Up {
		if err = os.Remove(path); errors.Is(err, os.ErrNotExist) {
			err = nil
		}
	} else {
		var b []byte
		if b, err = json.Marshal(p); err == nil {
			err = atomicfile.WriteUnsynced(path, b, 0o600) // of this boot
		}
	}
	if err != nil {
		return fmt.Errorf("cannot record that the service is being started: %w", err)
	}
	h.notesOn(r).history = &p
	return nil
}

// Known reports whether a service was started on this boot, or taken as it was, and not stopped since; or whether a
// process of it runs.
func (h *Supervisor) Known(r ids.Resource) bool {
	if h.history(r).Up {
		return true
	}
	list, err := h.Left(r)
	return err != nil || len(list) > 0
}

// Starting notes that a start begins: until it has answered, the service may run. If that cannot be written down the
// start must not begin. look is the error of the status just before, if that was no answer.
func (h *Supervisor) Starting(r ids.Resource, look error) error {
	p := history{Up: true, Unanswered: true}
	_ = errors.As(look, &p.before) // else nil
	return h.note(r, p)
}

// Started notes that a service runs, and which of its processes are in its control group.
func (h *Supervisor) Started(r ids.Resource) {
	p := h.history(r)
	if p.Up && p.SeenAlive {
		return
	}
	h.settled(r, history{Up: true, Status: p.Status})
}

// settled notes the processes that a service has in its containment now.
func (h *Supervisor) settled(r ids.Resource, p history) {
	list, err := h.Left(r)
	if err != nil {
		h.log.Warn("failed to list the processes of a resource", "code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
	p.Procs = knownProcs(list)
	p.Files = pidFiles(p.Procs, p.Files)
	if err := h.note(r, p); err != nil {
		h.log.Warn("failed to save the process record of a resource; assuming that its service may be running outside supervision",
			"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
}

// knownProcs are processes as they are remembered, the main ones first.
func knownProcs(list []Proc) []knownProc {
	var mains, rest []knownProc
	for _, x := range list {
		if p, ok := readProc(x.PID); ok && !slices.ContainsFunc(list, func(o Proc) bool { return o.PID == p.parent }) {
			mains = append(mains, x.known())
		} else {
			rest = append(rest, knownProc{PID: x.PID, Start: x.start})
		}
	}
	out := append(mains, rest...)
	return out[:min(len(out), maxKnown)]
}

// StatusWorth is what the answers of a service's own program are worth.
type StatusWorth int

// The values of StatusWorth.
const (
	StatusCounts StatusWorth = iota
	// StatusUnproven: it has never said that the service runs, so that its denial proves nothing.
	StatusUnproven
	// StatusWorthless: it says nothing, or the same whatever it is asked.
	StatusWorthless
)

// SetStatusWorth notes what the answers of a service's own program are worth.
func (h *Supervisor) SetStatusWorth(r ids.Resource, s StatusWorth) {
	p := h.history(r)
	if !p.Up || p.Status == s {
		return
	}
	p.Status = s
	if err := h.note(r, p); err != nil {
		h.log.Warn("failed to record whether the status action of a resource is reliable",
			"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
}

// StatusWorth is what the answers of a service's own program are worth. started is false if the service was not started
// on this boot, or stopped since.
func (h *Supervisor) StatusWorth(r ids.Resource) (s StatusWorth, started bool) {
	p := h.history(r)
	return p.Status, p.Up
}

// Lost reports whether the processes that a start has left are gone. A start that left none has lost none.
func (h *Supervisor) Lost(r ids.Resource) (bool, error) {
	if len(h.lives(r).Procs) == 0 {
		return false, nil
	}
	list, err := h.Left(r)
	return len(list) == 0, err
}

// maxKnown is how many processes of a service are remembered.
const maxKnown = 64

// Refused notes that a start ended before anything was begun.
func (h *Supervisor) Refused(r ids.Resource) {
	if !h.history(r).Up {
		h.ended(r, history{refused: true})
	}
}

// noteReported remembers until the next start or successful stop that a service's own program has said that it runs.
func (h *Supervisor) noteReported(r ids.Resource) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.readHistory(r); !p.Up {
		p.reported = true
		h.notesOn(r).history = &p
	}
}

// NotStarted notes that a start has answered, and failed: what it left, if anything, is in its control group.
func (h *Supervisor) NotStarted(r ids.Resource) { h.ended(r, history{before: h.history(r).before}) }

// ended notes that a service does not run.
func (h *Supervisor) ended(r ids.Resource, p history) {
	if err := h.note(r, p); err != nil {
		h.log.Warn("failed to save the process record of a resource; assuming that its service may be running outside supervision",
			"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
	}
}

// lives returns the history after a look at the processes that a start has left.
func (h *Supervisor) lives(r ids.Resource) history {
	p := h.history(r)
	if p.allAlive() {
		h.mu.Lock()
		h.notesOn(r).lastWhole = time.Now()
		h.mu.Unlock()
	}
	if p.SeenAlive || len(p.Procs) == 0 {
		return p
	}
	for _, x := range p.Procs {
		if alive(x.PID, x.Start) {
			p.SeenAlive = true
			if err := h.note(r, p); err != nil {
				h.log.Warn("failed to record the processes of a service",
					"code", reason.ProcessTrackingFailed, "resource", r, "error", err)
			}
			return p
		}
	}
	return p
}

// Answer is what the own program of a service says of it.
type Answer int

// The answers.
const (
	// Unsure: it does not know, or failed.
	Unsure Answer = iota
	// Gone: the service does not run.
	Gone
	// Runs: it does.
	Runs
	// NoAnswer: the program cannot tell anything: it may not be run, lacks what it needs, or says the same whatever it
	// is asked.
	NoAnswer
	// Dead: it says that the service has died, by an exit code that any failure has, too.
	Dead
)

// denialUnproven reports whether "it does not run" is no proof: the service's stop has failed, and the kernel never saw
// a process of it, so that nothing else can tell. A container that goes on without its daemon looks like that.
func (p history) denialUnproven(says Answer, why, stop error) bool {
	if !p.Up || len(p.Procs) > 0 || stop == nil || says != Gone && says != Dead {
		return false
	}
	var f *Failure
	return errors.As(why, &f) && f.same(stop) || says == Dead && !p.Unanswered
}

// kernelProves decides, when no process of a service is left and its own program does not say that it is gone, whether
// the missing processes prove that nothing runs. stopped says that the program's stop went well. A credible "it runs"
// is never overruled: somebody else may have started it.
func (p history) kernelProves(says Answer, stopped bool) bool {
	switch {
	case says == Gone:
		return true
	case says == Runs:
		return false
	case p.SeenAlive: // there it ran, and there it is no more
		return says == NoAnswer || stopped
	case p.Up: // it was started, and runs elsewhere: through systemd, docker, or as no process at all
		return says == NoAnswer && stopped
	}
	return says == NoAnswer || stopped || p.refused
}
