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

// VerifyRunning is to be called each time that a service's own program has said that it runs; look is that program. It has the
// service's output read. If a main process has ended it looks for the service again, also outside of its control group.
// The error says why the program's answer cannot be true.
func (sv *Supervisor) VerifyRunning(ctx context.Context, r ids.Resource, statusJob Job) error {
	hist := sv.refreshHistory(r)
	for _, x := range hist.Procs {
		if isAlive(x.PID, x.Start) {
			sv.drainOutput(x.PID)
		}
	}
	sv.mu.Lock()
	searched := sv.stateLocked(r).searched
	sv.mu.Unlock()
	if _, same := hist.pidFilesMatch(); hist.mainProcsAlive() && same || searched {
		return nil
	}
	s := sv.searchOutside(ctx, r, statusJob)
	hist = sv.loadHistory(r)
	if list, err := sv.Processes(r); err != nil || len(list) > 0 {
		hist.SeenAlive = true
		sv.recordProcesses(r, hist)
		return nil
	}
	if len(s.found) == 0 && hist.SeenAlive {
		if err := sv.refuteRunningStatus(ctx, statusJob, true, s); err != nil {
			return err
		}
	}
	_, fresh := sv.findOtherInstances(r)
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.stateLocked(r).searched = len(fresh) == 0 // else it is believed for their sake, as long as they run
	return nil
}

// refuteRunningStatus says why a status "it runs" proves nothing for a service that has no process; nil if it may be true. lived
// says that there were processes, and s what was found of the service.
func (sv *Supervisor) refuteRunningStatus(ctx context.Context, statusJob Job, hadProcesses bool, s searchResult) error {
	if t, ignoresAction := sv.probeIgnoresAction(ctx, statusJob, s.status); ignoresAction {
		return fmt.Errorf("no process of the service is left; %s reports 'running' for every action%s", statusJob.Path, t.CauseSuffix())
	}
	if hadProcesses && s.status.checksOnlyFiles(statusJob.Path) {
		return fmt.Errorf("no process of the service is left; %s reports 'running' only because a file exists", statusJob.Path)
	}
	if s.mistakenProc != "" {
		return fmt.Errorf("no process of the service is left; %s reports 'running' because of %s, which is a different program",
			statusJob.Path, s.mistakenProc)
	}
	if old, fresh := sv.findOtherInstances(statusJob.Resource); hadProcesses && len(old) > 0 && len(fresh) == 0 {
		sv.mu.Lock()
		defer sv.mu.Unlock()
		sv.stateLocked(statusJob.Resource).otherInstances = nil
		for _, x := range old {
			sv.stateLocked(statusJob.Resource).otherInstances = append(sv.stateLocked(statusJob.Resource).otherInstances, x.toKnown())
		}
		return fmt.Errorf("no process of the service is left; %s reports 'running' because of %s, "+
			"which was already running alongside the service",
			statusJob.Path, DescribeProcs(old))
	}
	return nil
}

// mainProcsAlive reports whether all main processes of a service live, as far as any are known.
func (hist history) mainProcsAlive() bool {
	known := false
	for _, x := range hist.Procs {
		if x.Program == "" {
			continue
		}
		if !isAlive(x.PID, x.Start) {
			return false
		}
		known = true
	}
	return known
}

// pidFilesMatch reports whether the pid files that named a service still name it: it may have been started again while
// its old processes end. known says that there are any.
func (hist history) pidFilesMatch() (known, same bool) {
	for _, f := range hist.Files {
		pid := readPIDFile(f)
		if pid == 0 {
			continue
		}
		if !slices.ContainsFunc(hist.Procs, func(x knownProc) bool { return x.PID == pid }) {
			return true, false
		}
		known = true
	}
	return known, true
}

// IsRunning reports whether the kernel shows a service to run, whatever its own program says: all its main processes live.
func (sv *Supervisor) IsRunning(r ids.Resource) bool { return sv.loadHistory(r).mainProcsAlive() }

// recheckDelay is the pause before a service that is said not to run is asked for again.
const recheckDelay = time.Second

// ShouldRecheck is to be called if a service's own program has said that it does not run. After a moment it reports whether to
// ask once more: the main processes all live as before, and a check that misses one under load is no reason to end
// them.
func (sv *Supervisor) ShouldRecheck(ctx context.Context, r ids.Resource) bool {
	if !sv.IsRunning(r) {
		return false
	}
	sv.log.Info("a service is reported as stopped although its processes are still running; checking again", "resource", r)
	select {
	case <-ctx.Done():
		return false
	case <-time.After(timeLeft(ctx, 4*recheckDelay) / 4):
		return true
	}
}

// ClassifyMonitorError turns an error that kept a service's program from answering into the result of a monitor: it is no failure of
// the service while the kernel shows that it runs.
func (sv *Supervisor) ClassifyMonitorError(r ids.Resource, err error) error {
	launcherDown := errors.Is(err, launcher.ErrUnavailable) || errors.Is(err, launcher.ErrLost)
	if launcherDown && len(sv.loadHistory(r).Procs) == 0 { // nothing speaks against a service that has no processes
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	}
	if !sv.IsRunning(r) {
		return err
	}
	kind := resources.ErrUnsure
	if n := (NotRunError{}); errors.As(err, &n) || isResourceShortage(err) || launcherDown {
		kind = resources.ErrNotAsked
	}
	return fmt.Errorf("%w; the service's processes are still running: %w", kind, err)
}

// liveSimilarProcs are the processes that may be the service's, and that still run.
func (sv *Supervisor) liveSimilarProcs(r ids.Resource) []Proc {
	var out []Proc
	for _, x := range sv.loadHistory(r).Alike {
		p := Proc{PID: x.PID, Name: "?", start: x.Start}
		if found, ok := readProc(x.PID); ok {
			p.Name = found.Name
		}
		if isAlive(x.PID, x.Start) && !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}
