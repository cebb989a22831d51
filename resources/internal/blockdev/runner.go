package blockdev

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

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
