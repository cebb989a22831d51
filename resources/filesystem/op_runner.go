package filesystem

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// replyMargin is how long before its caller's deadline an operation's own context ends, so that the
// operation can return its error. The margin is at most an eighth of the available time.
const replyMargin = 100 * time.Millisecond

// opRunner runs one operation at a time. Each operation runs in its own goroutine, which may outlive the caller
// because a system call on a dead disk cannot be interrupted.
type opRunner struct {
	// sem holds a token while an operation runs.
	sem       chan struct{}
	mu        sync.Mutex
	operation string // description of the running operation
	step      string // its current step, usually a system call
	// stepStart is the time of the last call to setStep.
	stepStart time.Time
}

func newOpRunner() *opRunner { return &opRunner{sem: make(chan struct{}, 1)} }

// run waits for the previous operation to finish and then calls op. If ctx ends first, run returns an error
// that names the blocked operation and step. The deadline of op is slightly earlier than that of ctx, so that
// op can report the cause of a delay itself.
func (l *opRunner) run(ctx context.Context, operation string, op func(context.Context) error) error {
	select {
	case l.sem <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("an earlier %s, so no new operation was started", l.describeBlocked())
	}
	l.mu.Lock()
	l.operation, l.step = operation, "inspecting the device"
	l.mu.Unlock()
	opCtx, cancel := ctx, context.CancelFunc(func() {})
	if end, ok := ctx.Deadline(); ok {
		opCtx, cancel = context.WithDeadline(ctx, end.Add(-min(replyMargin, time.Until(end)/8)))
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
		return fmt.Errorf("the %s: the disk is slow or does not respond", l.describeBlocked())
	}
}

// setStep records the step that the running operation is about to begin.
func (l *opRunner) setStep(step string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step, l.stepStart = step, time.Now()
}

// isFlushing reports whether the operation is in a system call that flushes data to the disk. The call must
// have lasted longer than replyMargin, because one that the kernel rejects returns immediately.
func (l *opRunner) isFlushing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return (l.step == stepUnmount || l.step == stepSync) && time.Since(l.stepStart) > replyMargin
}

func (l *opRunner) describeBlocked() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.operation + " is blocked in the kernel (" + l.step + ")"
}
