package blockdev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/launcher"
)

const searchPath = "/usr/sbin:/sbin:/usr/local/sbin:/usr/bin:/bin"

// ErrNoLVM means that the program lvm was not found.
var ErrNoLVM = errors.New("LVM is not installed on this node: install the package lvm2")

// RunLVM runs an LVM command with additional settings, and returns its standard output.
func RunLVM(ctx context.Context, settings string, args ...string) (string, error) {
	dirs := filepath.SplitList(searchPath)
	i := slices.IndexFunc(dirs, func(dir string) bool { return unix.Access(dir+"/lvm", unix.X_OK) == nil })
	if i < 0 {
		return "", ErrNoLVM
	}
	program := launcher.Program{
		Path: dirs[i] + "/lvm",
		// LVM's hints would hide a physical volume that another node has created.
		Args: slices.Concat([]string{"lvm"}, args, []string{"--config", `devices/hints="none" ` + settings}),
		Env:  []string{"PATH=" + searchPath, "LC_ALL=C", "LVM_SUPPRESS_FD_WARNINGS=1"},
	}
	var stdout, stderr strings.Builder
	// A killed command does not exit while it waits for a dead disk, but it can do nothing more.
	code, err := Await(ctx, func() (int, error) { return launcher.Run(ctx, program, "", &stdout, &stderr) })
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d: %.400s", code, strings.Join(strings.Fields(stderr.String()), " "))
	}
	if err != nil {
		return "", fmt.Errorf("lvm %s failed: %w", args[0], cmp.Or(ctx.Err(), err))
	}
	return stdout.String(), nil
}

// Volume returns the logical volume that d is, or on which it is built, and "" if there is none.
func (d Device) Volume() Device {
	if d.isVolume() {
		return d
	}
	if below, _ := list(string(d) + "/slaves"); d.isMapped() && len(below) == 1 {
		return below[0].Volume()
	}
	return ""
}

// Refresh loads the current layout of an active logical volume, which another node may have moved or extended. The volume
// must have no RemappingLayout.
func (d Device) Refresh(ctx context.Context) error {
	_, err := RunLVM(ctx, "", "lvchange", "--refresh", "--poll", "n", d.String())
	return err
}

// ReplyMargin is how long before its caller's deadline an operation's own context ends, so that the
// operation can return its error. The margin is at most an eighth of the available time.
const ReplyMargin = 100 * time.Millisecond

// Runner runs one operation at a time. Each operation runs in its own goroutine, which may outlive the caller
// because a system call on a dead disk cannot be interrupted.
type Runner struct {
	// sem holds a token while an operation runs.
	sem       chan struct{}
	mu        sync.Mutex
	operation string // description of the running operation
	step      string // its current step, usually a system call
	// stepStart is the time of the last call to SetStep.
	stepStart time.Time
}

// NewRunner returns an idle Runner.
func NewRunner() *Runner { return &Runner{sem: make(chan struct{}, 1)} }

// Run waits for the previous operation to finish and then calls op. If ctx ends first, Run returns an error
// that names the blocked operation and step, and that matches the error of ctx. The deadline of op is slightly earlier than that of ctx, so that
// op can report the cause of a delay itself.
func (l *Runner) Run(ctx context.Context, operation string, op func(context.Context) error) error {
	select {
	case l.sem <- struct{}{}:
	case <-ctx.Done():
		return markedError{fmt.Errorf("an earlier %s, so no new operation was started", l.describeBlocked()), ctx.Err()}
	}
	l.mu.Lock()
	l.operation, l.step = operation, "inspecting the device"
	l.mu.Unlock()
	opCtx, cancel := ctx, context.CancelFunc(func() {})
	if end, ok := ctx.Deadline(); ok {
		opCtx, cancel = context.WithDeadline(ctx, end.Add(-min(ReplyMargin, time.Until(end)/8)))
	}
	done := make(chan error, 1)
	go func() {
		defer cancel()
		err := op(opCtx)
		<-l.sem
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return markedError{fmt.Errorf("the %s: the disk is slow or does not respond", l.describeBlocked()), ctx.Err()}
	}
}

// SetStep records the step that the running operation is about to begin.
func (l *Runner) SetStep(step string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step, l.stepStart = step, time.Now()
}

// IsBlockedIn reports whether the operation is in one of the given steps. The system call must
// have lasted longer than ReplyMargin, because one that the kernel rejects returns immediately.
func (l *Runner) IsBlockedIn(steps ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(steps, l.step) && time.Since(l.stepStart) > ReplyMargin
}

func (l *Runner) describeBlocked() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.operation + " is blocked in the kernel (" + l.step + ")"
}

// Await returns the result of f, or the error of ctx if that ends first. A dead disk may block f indefinitely.
func Await[T any](ctx context.Context, f func() (T, error)) (none T, _ error) {
	var value T
	done := make(chan error, 1)
	go func() {
		var err error
		value, err = f()
		done <- err
	}()
	select {
	case err := <-done:
		return value, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
