package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/resources"
)

// VerifyRunning checks a status of "running" against the process table. Call it each time the service's program
// has reported that the service is running; statusJob runs that status action. It returns an error that
// explains why the status cannot be true, or nil.
//
// If a main process has exited, VerifyRunning searches for the service again, also outside its cgroup. It also
// drains any output of the service that has lost its reader.
func (sv *Supervisor) VerifyRunning(ctx context.Context, r ids.Resource, statusJob Job) error {
	hist := sv.refreshHistory(r)
	for _, x := range hist.Procs {
		if isAlive(x.PID, x.Start) {
			sv.drainOrphanedOutput(x.PID)
		}
	}
	sv.mu.Lock()
	searched := sv.stateLocked(r).searched
	sv.mu.Unlock()
	if _, same := hist.pidFilesMatch(); hist.mainProcsAlive() && same || searched {
		return nil
	}
	s := sv.findAndAdoptOutsideCgroup(ctx, r, statusJob)
	hist = sv.loadHistory(r)
	if list, err := sv.Processes(r); err != nil || len(list) > 0 {
		hist.SeenAlive = true
		sv.recordProcesses(r, hist)
		return nil
	}
	if len(s.found) == 0 && hist.SeenAlive {
		if err := sv.checkRunningStatusCredible(ctx, statusJob, true, s); err != nil {
			return err
		}
	}
	_, fresh := sv.findOtherInstances(r)
	sv.mu.Lock()
	defer sv.mu.Unlock()
	// If there are new instances, the status is trusted only while they run, so the search must be repeated.
	sv.stateLocked(r).searched = len(fresh) == 0
	return nil
}

// checkRunningStatusCredible returns an error that explains why a status of "running" proves nothing for a service
// that has no process, or nil if the status may be true. hadProcesses says that the service had processes
// earlier, and s is the result of searching for it.
func (sv *Supervisor) checkRunningStatusCredible(ctx context.Context, statusJob Job, hadProcesses bool, s searchResult) error {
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

// mainProcsAlive reports whether at least one main process of the service is known and all known ones are
// alive.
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

// pidFilesMatch checks that the service's pid files still name its recorded processes. They do not if the
// service was started again while its old processes are still exiting. known reports whether any of the files
// contains a PID, and same whether all such PIDs are recorded.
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

// IsRunning reports whether the process table shows r's service as running, which means that all of its main
// processes are alive. It does not consult the service's program.
func (sv *Supervisor) IsRunning(r ids.Resource) bool { return sv.loadHistory(r).mainProcsAlive() }

// recheckDelay is the longest pause before a status of "not running" is checked again.
const recheckDelay = time.Second

// ShouldRecheck reports whether to repeat a status action that has reported the service as not running. If all
// main processes are still alive, it pauses briefly and returns true, because a health check that misses a
// process under load is no reason to terminate the service.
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

// ClassifyMonitorError turns an error that kept the service's program from answering into the result of a
// health check. While the process table shows the service as running, the error is not a failure of the
// service, and the result wraps resources.ErrUnsure, or resources.ErrNotAsked if the program could not be run.
// For a service without recorded processes, a launcher error also wraps resources.ErrNotAsked. Any other error
// is returned unchanged.
func (sv *Supervisor) ClassifyMonitorError(r ids.Resource, err error) error {
	launcherDown := errors.Is(err, launcher.ErrUnavailable) || errors.Is(err, launcher.ErrLost)
	// Without recorded processes, nothing suggests that the service has failed.
	if launcherDown && len(sv.loadHistory(r).Procs) == 0 {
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

// liveSimilarProcs returns the processes in history.Alike that are still running. They may belong to the
// service.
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

// backlogThreshold is the number of bytes that must be waiting in a service's output pipe before the pipe is
// assumed to have no reader. It is half the capacity of a pipe.
const backlogThreshold = 32 << 10

// drainOrphanedOutput reads and discards the output of a process whose keeper was killed. Without a reader, the process
// would block forever once the pipe is full.
func (sv *Supervisor) drainOrphanedOutput(pid int) {
	for _, fd := range []string{"1", "2"} {
		pipe := outputPipeID(pid, fd)
		sv.mu.Lock()
		busy := pipe == "" || sv.drainedPipes[pipe]
		sv.mu.Unlock()
		if busy {
			continue
		}
		if f := openIfBacklogged(pid, fd); f != nil {
			sv.mu.Lock()
			sv.drainedPipes[pipe] = true
			sv.mu.Unlock()
			go func() {
				launcher.CopyOutput(io.Discard, f) // This returns when the last writer has exited.
				_ = f.Close()
				sv.mu.Lock()
				defer sv.mu.Unlock()
				delete(sv.drainedPipes, pipe)
			}()
		}
	}
}

// openIfBacklogged opens the pipe on descriptor fd of a process for reading if at least backlogThreshold bytes
// are waiting in it. Otherwise it returns nil.
func openIfBacklogged(pid int, fd string) *os.File {
	n, err := unix.Open(fmt.Sprintf("/proc/%d/fd/%s", pid, fd), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	if buffered, err := unix.IoctlGetUint32(n, unix.TIOCINQ); err != nil || buffered < backlogThreshold {
		_ = unix.Close(n)
		return nil
	}
	return os.NewFile(uintptr(n), "output")
}

// outputPipeID returns the identifier ("pipe:[N]") of the pipe on descriptor fd of a process if that pipe is
// open for both reading and writing, as that of an outputStream is. Otherwise it returns "". A pipe between two
// programs of the service is never opened that way.
func outputPipeID(pid int, fd string) string {
	to, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, fd))
	if err != nil || !strings.HasPrefix(to, "pipe:") {
		return ""
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%s", pid, fd))
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut(string(b), "flags:")
	line, _, _ := strings.Cut(rest, "\n")
	flags, err := strconv.ParseUint(strings.TrimSpace(line), 8, 32)
	if err != nil || flags&unix.O_ACCMODE != unix.O_RDWR {
		return ""
	}
	return to
}
