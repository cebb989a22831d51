package process

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/launcher"
	"github.com/picket-ha/picket/resources"
)

// Follow is to be called each time that a service's own program has said that it runs; look is that program. It has the
// service's output read. If a main process has ended it looks for the service again, also outside of its control group.
// The error says why the program's answer cannot be true.
func (h *Supervisor) Follow(ctx context.Context, r ids.Resource, look Job) error {
	p := h.lives(r)
	for _, x := range p.Procs {
		if alive(x.PID, x.Start) {
			h.drainOutput(x.PID)
		}
	}
	h.mu.Lock()
	calm := h.notesOn(r).searched
	h.mu.Unlock()
	if _, same := p.pidFilesAgree(); p.allAlive() && same || calm {
		return nil
	}
	s := h.search(ctx, r, look)
	p = h.history(r)
	if list, err := h.Left(r); err != nil || len(list) > 0 {
		p.SeenAlive = true
		h.settled(r, p)
		return nil
	}
	if len(s.found) == 0 && p.SeenAlive {
		if err := h.untrue(ctx, look, true, s); err != nil {
			return err
		}
	}
	_, fresh := h.sameProgram(r)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.notesOn(r).searched = len(fresh) == 0 // else it is believed for their sake, as long as they run
	return nil
}

// untrue says why a status "it runs" proves nothing for a service that has no process; nil if it may be true. lived
// says that there were processes, and s what was found of the service.
func (h *Supervisor) untrue(ctx context.Context, look Job, lived bool, s searchResult) error {
	if t, deaf := h.ignoresAction(ctx, look, s.saw); deaf {
		return fmt.Errorf("no process of the service is left; %s reports 'running' for every action%s", look.Path, t.Lacks())
	}
	if lived && s.saw.looksAtFilesOnly(look.Path) {
		return fmt.Errorf("no process of the service is left; %s reports 'running' only because a file exists", look.Path)
	}
	if s.wrong != "" {
		return fmt.Errorf("no process of the service is left; %s reports 'running' because of %s, which is a different program",
			look.Path, s.wrong)
	}
	if old, fresh := h.sameProgram(look.Resource); lived && len(old) > 0 && len(fresh) == 0 {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.notesOn(look.Resource).otherInstances = nil
		for _, x := range old {
			h.notesOn(look.Resource).otherInstances = append(h.notesOn(look.Resource).otherInstances, x.known())
		}
		return fmt.Errorf("no process of the service is left; %s reports 'running' because of %s, "+
			"which was already running alongside the service",
			look.Path, Name(old))
	}
	return nil
}

// allAlive reports whether all main processes of a service live, as far as any are known.
func (p history) allAlive() bool {
	known := false
	for _, x := range p.Procs {
		if x.Program == "" {
			continue
		}
		if !alive(x.PID, x.Start) {
			return false
		}
		known = true
	}
	return known
}

// pidFilesAgree reports whether the pid files that named a service still name it: it may have been started again while
// its old processes end. known says that there are any.
func (p history) pidFilesAgree() (known, same bool) {
	for _, f := range p.Files {
		pid := pidIn(f)
		if pid == 0 {
			continue
		}
		if !slices.ContainsFunc(p.Procs, func(x knownProc) bool { return x.PID == pid }) {
			return true, false
		}
		known = true
	}
	return known, true
}

// Runs reports whether the kernel shows a service to run, whatever its own program says: all its main processes live.
func (h *Supervisor) Runs(r ids.Resource) bool { return h.history(r).allAlive() }

// second is the pause before a service that is said not to run is asked for again.
const second = time.Second

// AskAgain is to be called if a service's own program has said that it does not run. After a moment it reports whether to
// ask once more: the main processes all live as before, and a check that misses one under load is no reason to end
// them.
func (h *Supervisor) AskAgain(ctx context.Context, r ids.Resource) bool {
	if !h.Runs(r) {
		return false
	}
	h.log.Info("a service is reported as stopped although its processes are still running; checking again", "resource", r)
	select {
	case <-ctx.Done():
		return false
	case <-time.After(timeLeft(ctx, 4*second) / 4):
		return true
	}
}

// Unsure turns an error that kept a service's program from answering into the result of a monitor: it is no failure of
// the service while the kernel shows that it runs.
func (h *Supervisor) Unsure(r ids.Resource, err error) error {
	away := errors.Is(err, launcher.ErrUnavailable) || errors.Is(err, launcher.ErrLost)
	if away && len(h.history(r).Procs) == 0 { // nothing speaks against a service that has no processes
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	}
	if !h.Runs(r) {
		return err
	}
	kind := resources.ErrUnsure
	if n := (NotAsked{}); errors.As(err, &n) || shortage(err) || away {
		kind = resources.ErrNotAsked
	}
	return fmt.Errorf("%w; the service's processes are still running: %w", kind, err)
}

// others are the processes that may be the service's, and that still run.
func (h *Supervisor) others(r ids.Resource) []Proc {
	var out []Proc
	for _, x := range h.history(r).Alike {
		p := Proc{PID: x.PID, Name: "?", start: x.Start}
		if found, ok := readProc(x.PID); ok {
			p.Name = found.Name
		}
		if alive(x.PID, x.Start) && !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}
