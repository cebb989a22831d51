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
	// reserve is the part of an operation's time that is kept for ending a program that does not end by itself, an
	// eighth of it at most.
	reserve = 500 * time.Millisecond
	// polite is how long processes have between SIGTERM and SIGKILL, a quarter of the time left at most.
	polite = time.Second
	// look is the pause between two looks at what still runs.
	look = 10 * time.Millisecond
	// steady is how many looks have to find nothing while a keeper lives: the keeper ends with the last process that it
	// keeps.
	steady = 50
	// maxNamed is how many processes one sentence names.
	maxNamed = 5
	// maxTries is how often a program is run whose launcher is lost each time.
	maxTries = 4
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
	opt  Options
	log  *slog.Logger
	base string // the control group of all resources; empty: process trees
	why  string // why there is no control group
	// inherited are children of an earlier program of this process (a reload replaces it in place): nobody else reaps
	// them.
	inherited []int

	mu    sync.Mutex
	notes map[ids.Resource]*notes // guarded by mu
	reads map[string]bool         // pipes of services that are read here; guarded by mu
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
	h := &Supervisor{opt: opt, log: opt.Logger, notes: map[ids.Resource]*notes{}, reads: map[string]bool{}}
	if all, err := allProcs(); err == nil {
		for _, p := range all {
			if p.parent == os.Getpid() && isKeeper(p.PID, opt.Space) {
				h.inherited = append(h.inherited, p.PID)
			}
		}
	}
	if opt.NoCgroup {
		h.why = "cgroups are disabled"
	} else if base, err := findBase(opt); err != nil {
		h.why = err.Error()
	} else {
		h.base = base
	}
	return h, nil
}

// Seal keeps the descriptors that this process was given (by systemd: a watchdog's) from the programs of resources,
// whose services would keep them. Call it before anything is run.
func Seal() error {
	if err := unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return fmt.Errorf("cannot prevent agents from inheriting open files: %w", err)
	}
	return nil
}

// Close removes the control group of all resources where none of them has a process left.
func (h *Supervisor) Close() error {
	if h.base != "" && unix.Rmdir(h.base) == nil {
		return os.Remove(filepath.Join(h.opt.Dir, baseFile))
	}
	return nil
}

// Containment says in a few words how processes are kept together: "control group DIR", or "process tree (WHY)".
func (h *Supervisor) Containment() string {
	if h.base != "" {
		return "control group " + h.base
	}
	return "process tree (" + h.why + ")"
}

// Run runs one program and waits for its end. The error says in one sentence what kept it from running or from ending
// in time; an exit code is no error. A program that does not end in time gets SIGTERM for its process group, then
// SIGKILL. If it does not end even so (it hangs in the kernel), it keeps the resource: nothing is begun beside it.
func (h *Supervisor) Run(ctx context.Context, j Job) (Outcome, error) {
	for try := 1; ; try++ {
		// With a launcher only a program can be lost that has not begun, or one that leaves nothing: a keeper reports by
		// itself.
		out, err := h.run(ctx, j)
		if !errors.Is(err, launcher.ErrLost) || try == maxTries || ctx.Err() != nil {
			return out, err
		}
		h.log.Warn("running a program again because the connection to the launcher was lost",
			"code", reason.LauncherUnavailable, "resource", j.Resource, "action", j.Action, "why", err)
	}
}

func (h *Supervisor) run(ctx context.Context, j Job) (Outcome, error) {
	lane, done := h.lane(j)
	defer done()
	select {
	case lane <- struct{}{}:
	case <-ctx.Done():
		return Outcome{}, fmt.Errorf("an earlier action of %s is still running, so %s was not started", j.Resource, j.Action)
	}
	if j.Service {
		if err := h.settle(ctx, j.Resource); err != nil {
			<-lane
			return Outcome{}, err
		}
	}
	began := time.Now()
	soft, cancel := sooner(ctx)
	defer cancel()
	r, err := h.begin(soft, j)
	if err != nil {
		<-lane
		return Outcome{}, fmt.Errorf("%s %w: %w", j.Path, errNotBegun, err)
	}
	if j.Up != nil && h.waitForeground(ctx, j, r) {
		<-lane
		return r.output(j.Hide), nil
	}
	select {
	case <-r.ended:
		err = nil
	case <-soft.Done():
		if j.Service && errors.Is(ctx.Err(), context.Canceled) {
			// Only the daemon ends, not the service's program: the next daemon goes on waiting for it.
			err = fmt.Errorf("%s continues while picket is stopped", j.Action)
		} else {
			err = h.cut(ctx, j, r)
		}
	}
	if !j.Service {
		if err := h.clear(ctx, j.Resource, probe); err != nil {
			h.log.Warn("failed to remove the processes that a health check left behind",
				"code", reason.ProcessTrackingFailed, "resource", j.Resource, "error", err)
		}
	}
	out := r.output(j.Hide)
	select {
	case <-r.ended:
		out.Code = r.code
		switch {
		case err == nil && r.lost != nil:
			err = fmt.Errorf("the exit status of %s is unknown: %w", j.Action, r.lost)
		case j.Service:
		case err == nil:
			h.noteAnswer(j.Resource, time.Since(began))
		case errors.Is(soft.Err(), context.DeadlineExceeded):
			h.noteTimeout(j.Resource, time.Since(began))
		}
		<-lane
	default:
		if !j.Service && !alive(r.pid, r.start) { // only the launcher's word is missing
			<-lane
			break
		}
		go func() { <-r.ended; <-lane }()
	}
	return out, err
}

// cut ends a program whose time is over.
func (h *Supervisor) cut(ctx context.Context, j Job, r *running) error {
	late := fmt.Errorf("%s timed out", j.Action)
	r.signal(unix.SIGTERM)
	wait, cancel := context.WithTimeout(ctx, timeLeft(ctx, polite)/4)
	defer cancel()
	select {
	case <-r.ended:
		return late
	case <-wait.Done():
	}
	r.signal(unix.SIGKILL)
	select {
	case <-r.ended:
		return late
	case <-ctx.Done():
		return fmt.Errorf("%w and did not exit after SIGKILL (process %d)", late, r.pid)
	}
}

// Left lists what still runs of a resource's service: name and pid of each process, empty if there is none.
func (h *Supervisor) Left(r ids.Resource) ([]Proc, error) { return h.list(r, service) }

// Clear ends every process of a resource: SIGTERM, a moment later SIGKILL. nil is returned only when none is left.
func (h *Supervisor) Clear(ctx context.Context, r ids.Resource) error {
	return errors.Join(h.clear(ctx, r, service), h.clear(ctx, r, probe))
}

func (h *Supervisor) clear(ctx context.Context, r ids.Resource, c class) error {
	began := time.Now()
	kill := began.Add(timeLeft(ctx, 4*polite) / 4)
	termed, quiet := false, 0
	untold := c == service && h.opt.Killed != nil
	for {
		found, err := h.look(r, c)
		if err != nil {
			return err
		}
		list := found.procs
		if len(list) > 0 {
			quiet = 0
		} else if quiet++; !found.keeperLives || quiet > steady {
			h.reap()
			h.forget(r, c)
			return nil
		}
		switch {
		case len(list) == 0:
		case !termed && c == service:
			h.log.Warn("terminating the remaining processes of a resource",
				"code", reason.StopForced, "resource", r, "processes", Name(list))
			signalAll(list, unix.SIGTERM)
		case c == probe || time.Now().After(kill):
			if h.kill(r, c, list); untold {
				h.opt.Killed(r, Name(list))
			}
			untold = false
		}
		termed = termed || len(list) > 0
		select {
		case <-ctx.Done():
			if len(list) == 0 {
				return fmt.Errorf("the last process of %s is still exiting", r)
			}
			return fmt.Errorf("processes of %s are still running: %s", r, Name(list))
		case <-time.After(look):
		}
	}
}

// reap waits for the inherited children that have ended.
func (h *Supervisor) reap() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.inherited = slices.DeleteFunc(h.inherited, func(pid int) bool {
		got, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
		return got == pid || err != nil
	})
}

// list is what runs of a resource in one class.
func (h *Supervisor) list(r ids.Resource, c class) ([]Proc, error) {
	found, err := h.look(r, c)
	return found.procs, err
}

// kill sends SIGKILL, to the control group as one where the kernel can.
func (h *Supervisor) kill(r ids.Resource, c class, list []Proc) {
	if h.base != "" {
		_ = os.WriteFile(filepath.Join(h.group(r, c), "cgroup.kill"), []byte("1"), 0)
	}
	signalAll(list, unix.SIGKILL)
}

// class tells the service of a resource from the programs that look at it.
type class string

const (
	service class = "service"
	probe   class = "probe"
	// keepers is no class of programs: the control group of the keepers of a resource.
	keepers class = "keepers"
)

func (j Job) class() class {
	if j.Service {
		return service
	}
	return probe
}

// sooner is a context that ends a little before ctx, so that there is time to end a program.
func sooner(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-min(reserve, time.Until(end)/8)))
}

// timeLeft is the time until ctx ends, most at most.
func timeLeft(ctx context.Context, most time.Duration) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return max(min(most, time.Until(end)), 0)
	}
	return most
}

// Proc is a process: its pid, its name (comm of proc(5)) and when it began, in ticks since boot.
type Proc struct {
	PID   int
	Name  string
	start uint64
}

// Name lists processes for a sentence.
func Name(list []Proc) string {
	var out []string
	for _, p := range list[:min(len(list), maxNamed)] {
		out = append(out, fmt.Sprintf("%s (pid %d)", p.Name, p.PID))
	}
	if more := len(list) - maxNamed; more > 0 {
		out = append(out, fmt.Sprintf("%d more", more))
	}
	return strings.Join(out, ", ")
}
