// Package process runs the programs of resources: agents, init scripts. Each runs bounded in time and output, in a
// clean environment, and contained: whatever it starts can be found and ended later, also by another life of the
// daemon. Linux only.
package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/launcher"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	// terminationReserve is the part of an operation's time that is kept for ending a program that does not end by itself, an
	// eighth of it at most.
	terminationReserve = 500 * time.Millisecond
	// sigtermGrace is how long processes have between SIGTERM and SIGKILL, a quarter of the time left at most.
	sigtermGrace = time.Second
	// pollInterval is the pause between two looks at what still runs.
	pollInterval = 10 * time.Millisecond
	// maxEmptyPolls is how many looks have to find nothing while a keeper lives: the keeper ends with the last process that it
	// keeps.
	maxEmptyPolls = 50
	// maxDescribedProcs is how many processes one sentence names.
	maxDescribedProcs = 5
	// maxLaunchAttempts is how often a program is run whose launcher is lost each time.
	maxLaunchAttempts = 4
)

// Options of a Host.
type Options struct {
	// Dir keeps, over a restart of the daemon and for this boot only, what operation is under way. Made where missing,
	// mode 0700.
	Dir string
	// Space tells the resources of this node from those of other nodes on the same kernel (a laboratory): the boot id.
	Space string
	// NoCgroup keeps to process trees, also where a control group could be made.
	NoCgroup bool
	// Logger receives what was found on the way; nil discards it.
	Logger *slog.Logger
	// Killed is told of the processes of a service that did not end in their time, and get SIGKILL. It may be nil.
	Killed func(r ids.Resource, who string) `json:"-"`
	// ShortenGrace lets tests end the grace period of a stop or a start early. It receives the context that ends with
	// that period, and returns one that may end sooner. It may be nil.
	ShortenGrace func(context.Context) (context.Context, context.CancelFunc) `json:"-"`
	// ExtraStatusTime is added to every StatusTimeout, for tests that must not depend on the speed of the machine.
	ExtraStatusTime time.Duration
}

// Supervisor runs programs of this machine's resources. Safe for use by several goroutines.
type Supervisor struct {
	opt            Options
	log            *slog.Logger
	baseCgroup     string // the control group of all resources; empty: process trees
	noCgroupReason string // why there is no control group
	// inheritedKeepers are children of an earlier program of this process (a reload replaces it in place): nobody else reaps
	// them.
	inheritedKeepers []int

	mu           sync.Mutex
	states       map[ids.Resource]*resourceState // guarded by mu
	drainedPipes map[string]bool                 // pipes of services that are read here; guarded by mu
}

// Job is one program to run.
type Job struct {
	Resource ids.Resource
	// Action is what the program does in one word, such as start; it appears in sentences.
	Action string
	// Service says that what the program leaves running is the service itself. What any other program leaves is ended
	// with it.
	Service bool
	// Path is an absolute path, Args the arguments, Env the whole environment (nothing of the daemon's is added).
	Path string
	Args []string
	Env  []string
	// Up asks the service's own program whether it runs. Where it is set, a start that has not ended when its time is
	// nearly over has gone well if the service runs.
	Up func(context.Context) bool `json:"-"`
	// Hide are secrets: they are removed from the output.
	Hide []string
	// Closed says that the program must not be asked for an action that it does not know: it might do anything.
	Closed bool
	// Keep is how much of each output stream is kept, in bytes; 0 stands for MaxTail.
	Keep int
}

// Outcome is how a program ended.
type Outcome struct {
	// Code is the exit code, 0 to 255; 128 plus its number for a signal, as shells have it.
	Code int
	// Stdout and Stderr are the ends of what the program wrote, Job.Keep bytes each at most, without secrets.
	Stdout, Stderr string
}

// NewSupervisor looks for a place where control groups can be made. A machine without one is no error: process trees serve
// then.
func NewSupervisor(opt Options) (*Supervisor, error) {
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if err := os.MkdirAll(opt.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the directory for running operations: %w", err)
	}
	sv := &Supervisor{opt: opt, log: opt.Logger, states: map[ids.Resource]*resourceState{}, drainedPipes: map[string]bool{}}
	if all, err := allProcs(); err == nil {
		for _, p := range all {
			if p.parent == os.Getpid() && isKeeperProcess(p.PID, opt.Space) {
				sv.inheritedKeepers = append(sv.inheritedKeepers, p.PID)
			}
		}
	}
	if opt.NoCgroup {
		sv.noCgroupReason = "cgroups are disabled"
	} else if base, err := setUpBaseCgroup(opt); err != nil {
		sv.noCgroupReason = err.Error()
	} else {
		sv.baseCgroup = base
	}
	return sv, nil
}

// MarkCloseOnExec keeps the descriptors that this process was given (by systemd: a watchdog's) from the programs of resources,
// whose services would keep them. Call it before anything is run.
func MarkCloseOnExec() error {
	if err := unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return fmt.Errorf("cannot prevent agents from inheriting open files: %w", err)
	}
	return nil
}

// Close removes the control group of all resources where none of them has a process left.
func (sv *Supervisor) Close() error {
	if sv.baseCgroup != "" && unix.Rmdir(sv.baseCgroup) == nil {
		return os.Remove(filepath.Join(sv.opt.Dir, baseCgroupFile))
	}
	return nil
}

// Containment says in a few words how processes are kept together: "control group DIR", or "process tree (WHY)".
func (sv *Supervisor) Containment() string {
	if sv.baseCgroup != "" {
		return "control group " + sv.baseCgroup
	}
	return "process tree (" + sv.noCgroupReason + ")"
}

// Run runs one program and waits for its end. The error says in one sentence what kept it from running or from ending
// in time; an exit code is no error. A program that does not end in time gets SIGTERM for its process group, then
// SIGKILL. If it does not end even so (it hangs in the kernel), it keeps the resource: nothing is begun beside it.
func (sv *Supervisor) Run(ctx context.Context, j Job) (Outcome, error) {
	for try := 1; ; try++ {
		// With a launcher only a program can be lost that has not begun, or one that leaves nothing: a keeper reports by
		// itself.
		out, err := sv.runOnce(ctx, j)
		if !errors.Is(err, launcher.ErrLost) || try == maxLaunchAttempts || ctx.Err() != nil {
			return out, err
		}
		sv.log.Warn("running a program again because the connection to the launcher was lost",
			"code", reason.LauncherUnavailable, "resource", j.Resource, "action", j.Action, "why", err)
	}
}

func (sv *Supervisor) runOnce(ctx context.Context, j Job) (Outcome, error) {
	slot, done := sv.slotFor(j)
	defer done()
	select {
	case slot <- struct{}{}:
	case <-ctx.Done():
		return Outcome{}, fmt.Errorf("an earlier action of %s is still running, so %s was not started", j.Resource, j.Action)
	}
	if j.Service {
		if err := sv.waitForEarlierAction(ctx, j.Resource); err != nil {
			<-slot
			return Outcome{}, err
		}
	}
	began := time.Now()
	runCtx, cancel := withTerminationReserve(ctx)
	defer cancel()
	r, err := sv.startJob(runCtx, j)
	if err != nil {
		<-slot
		return Outcome{}, fmt.Errorf("%s %w: %w", j.Path, errLaunchFailed, err)
	}
	if j.Up != nil && sv.detectForegroundStart(ctx, j, r) {
		<-slot
		return r.collectOutput(j.Hide), nil
	}
	select {
	case <-r.exited:
		err = nil
	case <-runCtx.Done():
		if j.Service && errors.Is(ctx.Err(), context.Canceled) {
			// Only the daemon ends, not the service's program: the next daemon goes on waiting for it.
			err = fmt.Errorf("%s continues while picket is stopped", j.Action)
		} else {
			err = sv.terminateTimedOut(ctx, j, r)
		}
	}
	if !j.Service {
		if err := sv.terminateClass(ctx, j.Resource, classProbe); err != nil {
			sv.log.Warn("failed to remove the processes that a health check left behind",
				"code", reason.ProcessTrackingFailed, "resource", j.Resource, "error", err)
		}
	}
	out := r.collectOutput(j.Hide)
	select {
	case <-r.exited:
		out.Code = r.code
		switch {
		case err == nil && r.waitErr != nil:
			err = fmt.Errorf("the exit status of %s is unknown: %w", j.Action, r.waitErr)
		case j.Service:
		case err == nil:
			sv.recordStatusDuration(j.Resource, time.Since(began))
		case errors.Is(runCtx.Err(), context.DeadlineExceeded):
			sv.recordStatusTimeout(j.Resource, time.Since(began))
		}
		<-slot
	default:
		if !j.Service && !isAlive(r.pid, r.start) { // only the launcher's word is missing
			<-slot
			break
		}
		go func() { <-r.exited; <-slot }()
	}
	return out, err
}

// terminateTimedOut ends a program whose time is over.
func (sv *Supervisor) terminateTimedOut(ctx context.Context, j Job, r *execution) error {
	timeoutErr := fmt.Errorf("%s timed out", j.Action)
	r.signal(unix.SIGTERM)
	wait, cancel := context.WithTimeout(ctx, timeLeft(ctx, sigtermGrace)/4)
	defer cancel()
	select {
	case <-r.exited:
		return timeoutErr
	case <-wait.Done():
	}
	r.signal(unix.SIGKILL)
	select {
	case <-r.exited:
		return timeoutErr
	case <-ctx.Done():
		return fmt.Errorf("%w and did not exit after SIGKILL (process %d)", timeoutErr, r.pid)
	}
}

// Processes lists what still runs of a resource's service: name and pid of each process, empty if there is none.
func (sv *Supervisor) Processes(r ids.Resource) ([]Proc, error) { return sv.listProcs(r, classService) }

// TerminateAll ends every process of a resource: SIGTERM, a moment later SIGKILL. nil is returned only when none is left.
func (sv *Supervisor) TerminateAll(ctx context.Context, r ids.Resource) error {
	return errors.Join(sv.terminateClass(ctx, r, classService), sv.terminateClass(ctx, r, classProbe))
}

func (sv *Supervisor) terminateClass(ctx context.Context, r ids.Resource, c jobClass) error {
	began := time.Now()
	killAt := began.Add(timeLeft(ctx, 4*sigtermGrace) / 4)
	sentTerm, emptyPolls := false, 0
	mustNotify := c == classService && sv.opt.Killed != nil
	for {
		found, err := sv.scanProcs(r, c)
		if err != nil {
			return err
		}
		list := found.procs
		if len(list) > 0 {
			emptyPolls = 0
		} else if emptyPolls++; !found.keeperAlive || emptyPolls > maxEmptyPolls {
			sv.reapInheritedKeepers()
			sv.removeCgroups(r, c)
			return nil
		}
		switch {
		case len(list) == 0:
		case !sentTerm && c == classService:
			sv.log.Warn("terminating the remaining processes of a resource",
				"code", reason.StopForced, "resource", r, "processes", DescribeProcs(list))
			signalAll(list, unix.SIGTERM)
		case c == classProbe || time.Now().After(killAt):
			if sv.killProcs(r, c, list); mustNotify {
				sv.opt.Killed(r, DescribeProcs(list))
			}
			mustNotify = false
		}
		sentTerm = sentTerm || len(list) > 0
		select {
		case <-ctx.Done():
			if len(list) == 0 {
				return fmt.Errorf("the last process of %s is still exiting", r)
			}
			return fmt.Errorf("processes of %s are still running: %s", r, DescribeProcs(list))
		case <-time.After(pollInterval):
		}
	}
}

// reapInheritedKeepers waits for the inherited children that have ended.
func (sv *Supervisor) reapInheritedKeepers() {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.inheritedKeepers = slices.DeleteFunc(sv.inheritedKeepers, func(pid int) bool {
		got, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
		return got == pid || err != nil
	})
}

// listProcs is what runs of a resource in one class.
func (sv *Supervisor) listProcs(r ids.Resource, c jobClass) ([]Proc, error) {
	found, err := sv.scanProcs(r, c)
	return found.procs, err
}

// killProcs sends SIGKILL, to the control group as one where the kernel can.
func (sv *Supervisor) killProcs(r ids.Resource, c jobClass, list []Proc) {
	if sv.baseCgroup != "" {
		_ = os.WriteFile(filepath.Join(sv.cgroupDir(r, c), "cgroup.kill"), []byte("1"), 0)
	}
	signalAll(list, unix.SIGKILL)
}

// jobClass tells the service of a resource from the programs that look at it.
type jobClass string

const (
	classService jobClass = "service"
	classProbe   jobClass = "probe"
	// classKeepers is no class of programs: the control group of the keepers of a resource.
	classKeepers jobClass = "keepers"
)

func (j Job) class() jobClass {
	if j.Service {
		return classService
	}
	return classProbe
}

// withTerminationReserve is a context that ends a little before ctx, so that there is time to end a program.
func withTerminationReserve(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-min(terminationReserve, time.Until(end)/8)))
}

// timeLeft is the time until ctx ends, most at most.
func timeLeft(ctx context.Context, limit time.Duration) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return max(min(limit, time.Until(end)), 0)
	}
	return limit
}

// Proc is a process: its pid, its name (comm of proc(5)) and when it began, in ticks since boot.
type Proc struct {
	PID   int
	Name  string
	start uint64
}

// DescribeProcs lists processes for a sentence.
func DescribeProcs(list []Proc) string {
	var out []string
	for _, p := range list[:min(len(list), maxDescribedProcs)] {
		out = append(out, fmt.Sprintf("%s (pid %d)", p.Name, p.PID))
	}
	if more := len(list) - maxDescribedProcs; more > 0 {
		out = append(out, fmt.Sprintf("%d more", more))
	}
	return strings.Join(out, ", ")
}
