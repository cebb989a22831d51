// Package process runs the programs of resources, such as OCF agents and init scripts, and tracks the processes
// that they start. Each program runs with bounded time and output, in a clean environment. Every process that
// it starts can be found and terminated later, even after the daemon has restarted.
//
// A [Supervisor] runs a program with [Supervisor.Run] and stops a service with [Supervisor.StopService]. In
// this package, the service's program is the agent or script that controls a service, and a probe is a job that
// leaves no service behind, such as a status action. DESIGN.md explains when a service counts as stopped. The
// package supports only Linux.
package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

const (
	// terminationReserve is the part of an operation's time that is reserved for terminating a program that
	// does not exit. At most an eighth of the time is reserved.
	terminationReserve = 500 * time.Millisecond
	// sigtermGrace bounds the time between SIGTERM and SIGKILL, which is also at most a quarter of the
	// remaining time.
	sigtermGrace = time.Second
	// pollInterval is the pause between two checks of which processes are still running.
	pollInterval = 10 * time.Millisecond
	// maxEmptyPolls is how many consecutive polls must find no process before that result is trusted while a
	// keeper is alive. Normally the keeper exits with its last descendant.
	maxEmptyPolls = 50
	// maxDescribedProcs is the maximum number of processes that DescribeProcs names.
	maxDescribedProcs = 5
	// maxLaunchAttempts is how many times Run tries a program if the connection to the launcher is lost each
	// time.
	maxLaunchAttempts = 4
)

// Options configures a Supervisor.
type Options struct {
	// Dir is the directory that records the actions in progress and the history of each service across daemon
	// restarts. Its contents must not outlive the boot. It is created with mode 0700 if it does not exist.
	Dir string
	// Space distinguishes this node's resources from those of other nodes that share the kernel, as in a test
	// lab. The daemon uses the boot ID.
	Space string
	// NoCgroup makes the Supervisor track process trees even if it could create cgroups.
	NoCgroup bool
	// Logger receives log messages. If it is nil, they are discarded.
	Logger *slog.Logger
	// Killed, if not nil, is called when processes of a service did not exit in time and are sent SIGKILL. who
	// describes those processes.
	Killed func(r ids.Resource, who string) `json:"-"`
	// ShortenGrace lets tests end the grace period of a stop or a start early. It receives the context that ends with
	// that period, and returns one that may end sooner. It may be nil.
	ShortenGrace func(context.Context) (context.Context, context.CancelFunc) `json:"-"`
	// ExtraStatusTime is added to every StatusTimeout, for tests that must not depend on the speed of the machine.
	ExtraStatusTime time.Duration
}

// Supervisor runs the programs of this machine's resources and tracks their processes. It is safe for
// concurrent use.
type Supervisor struct {
	opt            Options
	log            *slog.Logger
	baseCgroup     string // parent of all resource cgroups; empty if process trees are used
	noCgroupReason string // why baseCgroup is empty
	// inheritedKeepers are the PIDs of keepers that this process started before a reload replaced the daemon in
	// place. They are still its children, and nothing else reaps them.
	inheritedKeepers []int
	lastArguments    sync.Map      // maps the path of an argument's file to its last contents
	stallLimit       time.Duration // replaces defaultStallLimit in tests

	mu           sync.Mutex
	states       map[ids.Resource]*resourceState // guarded by mu
	drainedPipes map[string]bool                 // pipes that drainOrphanedOutput is reading; guarded by mu
}

// Job describes one run of a program.
type Job struct {
	// Resource is the resource that the program acts on.
	Resource ids.Resource
	// Action names what the program does in one word, such as "start". It appears in messages.
	Action string
	// Service means that the processes that the program leaves running are the service itself. If it is false,
	// the job is a probe, and its remaining processes are terminated when it exits.
	Service bool
	// Path is the absolute path of the program and Args are its arguments. Env is its environment; nothing is
	// inherited from the daemon.
	Path string
	Args []string
	Env  []string
	// FileArgs lists the indexes of the Args that are paths of files, whose secret contents are passed instead.
	FileArgs []int
	// Up, if not nil, asks the service's program whether the service is running. A start action that has not
	// exited when its time is nearly over counts as successful if Up returns true.
	Up func(context.Context) bool `json:"-"`
	// Hide lists secrets to redact from the output.
	Hide []string
	// Closed means that the program must never be run with an action that it does not know, because it might do
	// anything in response.
	Closed bool
	// Keep is the number of bytes to keep of each output stream. Zero means MaxTail.
	Keep int
}

// Outcome is the result of running a program.
type Outcome struct {
	// Code is the exit code, from 0 to 255. As in a shell, it is 128 plus the signal number if a signal ended
	// the program.
	Code int
	// Stdout and Stderr hold at most the last Job.Keep bytes of each stream, with secrets redacted.
	Stdout, Stderr string
}

// NewSupervisor returns a Supervisor that tracks processes with cgroups. If cgroups cannot be created on this
// machine, it falls back to process trees without an error.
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

// MarkCloseOnExec sets close-on-exec on all descriptors of this process other than the standard three.
// Otherwise the services would inherit and keep descriptors that systemd passed to the daemon, such as the
// watchdog's. Call it before running any program.
func MarkCloseOnExec() error {
	if err := unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return fmt.Errorf("cannot prevent agents from inheriting open files: %w", err)
	}
	return nil
}

// Close removes the base cgroup if no resource has any process left in it.
func (sv *Supervisor) Close() error {
	if sv.baseCgroup != "" && unix.Rmdir(sv.baseCgroup) == nil {
		return os.Remove(filepath.Join(sv.opt.Dir, baseCgroupFile))
	}
	return nil
}

// Containment describes how processes are tracked: "control group DIR" or "process tree (REASON)".
func (sv *Supervisor) Containment() string {
	if sv.baseCgroup != "" {
		return "control group " + sv.baseCgroup
	}
	return "process tree (" + sv.noCgroupReason + ")"
}

// Run runs a program and waits for it to exit. The error explains in one sentence why the program could not be
// run or did not exit in time; a nonzero exit code is not an error.
//
// If the program does not exit in time, its process group is sent SIGTERM and then SIGKILL. If it survives that
// because it hangs in the kernel, it keeps blocking the resource: no other job of the same class (service or
// probe) starts until it has exited.
//
// If ctx has no deadline, the program's time is over once it has done no work for defaultStallLimit, so no wait is unlimited.
func (sv *Supervisor) Run(ctx context.Context, j Job) (Outcome, error) {
	if _, ok := ctx.Deadline(); !ok {
		return sv.RunWhileWorking(ctx, j, cmp.Or(sv.stallLimit, defaultStallLimit), func() bool { return false })
	}
	return sv.run(ctx, j)
}

func (sv *Supervisor) run(ctx context.Context, j Job) (Outcome, error) {
	j, err := sv.withFileArgs(j)
	if err != nil {
		return Outcome{}, err
	}
	for try := 1; ; try++ {
		// Retrying is safe. Losing the launcher affects only a program that has not started yet or a probe,
		// which leaves nothing behind. A keeper reports its result without the launcher.
		out, err := sv.runOnce(ctx, j)
		if !errors.Is(err, launcher.ErrLost) || try == maxLaunchAttempts || ctx.Err() != nil {
			transcribe(ctx, j, out, err)
			return out, err
		}
		sv.log.Warn("running a program again because the connection to the launcher was lost",
			"code", reason.LauncherUnavailable, "resource", j.Resource, "action", j.Action, "why", err)
	}
}

// runOnce makes one attempt for Run.
func (sv *Supervisor) runOnce(ctx context.Context, j Job) (Outcome, error) {
	slot, done := sv.semaphoreFor(j)
	defer done()
	select {
	case slot <- struct{}{}:
	case <-ctx.Done():
		return Outcome{}, fmt.Errorf("an earlier action of %s is still running, so %s was not started", j.Resource, j.Action)
	}
	if j.Service {
		if err := sv.WaitForEarlierAction(ctx, j.Resource); err != nil {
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
		switch {
		case j.Service && errors.Is(context.Cause(ctx), resources.ErrSuperseded):
			grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), sigtermGrace)
			defer cancel()
			_ = sv.terminateTimedOut(grace, j, r) // A program that survives keeps blocking the resource.
			err = fmt.Errorf("%s: %w", j.Action, resources.ErrSuperseded)
		case j.Service && errors.Is(ctx.Err(), context.Canceled) && !errors.Is(context.Cause(ctx), meter.ErrStalled):
			// The daemon is shutting down. The action keeps running, and the next daemon process waits for it.
			err = fmt.Errorf("%s continues while picket is stopped", j.Action)
		default:
			err = sv.terminateTimedOut(ctx, j, r)
		}
	}
	if !j.Service {
		// A canceled probe leaves no time to see the killed processes exit. The next probe reports any that survive, or fails because of them.
		if err := sv.terminateClass(ctx, j.Resource, classProbe); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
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
		if !j.Service && !isAlive(r.pid, r.start) { // The program has exited, and only the launcher's report is missing.
			<-slot
			break
		}
		go func() { <-r.exited; <-slot }()
	}
	return out, err
}

// terminateTimedOut terminates a program that has run out of time, and returns the timeout error.
func (sv *Supervisor) terminateTimedOut(ctx context.Context, j Job, r *execution) error {
	timeoutErr := fmt.Errorf("%s timed out", j.Action)
	r.signalProcessGroup(unix.SIGTERM)
	wait, cancel := context.WithTimeout(ctx, timeLeft(ctx, sigtermGrace)/4)
	defer cancel()
	select {
	case <-r.exited:
		return timeoutErr
	case <-wait.Done():
	}
	r.signalProcessGroup(unix.SIGKILL)
	select {
	case <-r.exited:
		return timeoutErr
	case <-ctx.Done():
		return fmt.Errorf("%w and did not exit after SIGKILL (process %d)", timeoutErr, r.pid)
	}
}

// Processes lists the running processes of r's service.
func (sv *Supervisor) Processes(r ids.Resource) ([]Proc, error) { return sv.listProcs(r, classService) }

// listProcs lists r's running processes of class c.
func (sv *Supervisor) listProcs(r ids.Resource, c jobClass) ([]Proc, error) {
	found, err := sv.scanProcs(r, c)
	return found.procs, err
}

// jobClass distinguishes the processes of a resource's service from those of its probes. The value also names
// their cgroup.
type jobClass string

const (
	classService jobClass = "service"
	classProbe   jobClass = "probe"
	// classKeepers is not the class of any job. It names the cgroup of a resource's keepers.
	classKeepers jobClass = "keepers"
)

func (j Job) class() jobClass {
	if j.Service {
		return classService
	}
	return classProbe
}

// withTerminationReserve returns a context that expires shortly before ctx, which leaves time to terminate a
// program.
func withTerminationReserve(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-min(terminationReserve, time.Until(end)/8)))
}

// AddTerminationReserve returns the timeout with which Run lets a program run for d before it terminates it.
func AddTerminationReserve(d time.Duration) time.Duration { return d + min(terminationReserve, d/7) }

// IsLaunchFailure reports whether an error from Run means that the program could not be launched.
func IsLaunchFailure(err error) bool { return errors.Is(err, errLaunchFailed) }

// timeLeft returns the time until ctx's deadline, capped at limit and never negative.
func timeLeft(ctx context.Context, limit time.Duration) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return max(min(limit, time.Until(end)), 0)
	}
	return limit
}

// Proc identifies a process by its PID, its name (comm in proc(5)) and its start time in clock ticks since
// boot.
type Proc struct {
	PID   int
	Name  string
	start uint64
}

// DescribeProcs formats list for use in a message, as in "nginx (pid 42), nginx (pid 43)". It abbreviates a
// long list.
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
