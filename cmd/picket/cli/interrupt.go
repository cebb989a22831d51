package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// Interrupt is the cancellation cause of a context that was canceled by a signal.
type Interrupt struct {
	// Signal is the signal that was received.
	Signal syscall.Signal
	// Release restores the default handling of the signals, so that the next one terminates the process
	// immediately.
	Release func()
}

// Error returns a message that names the signal.
func (i Interrupt) Error() string { return "terminated by signal: " + i.Signal.String() }

// exitStatus returns the status that a shell reports for a process that the signal terminated.
func (i Interrupt) exitStatus() int { return 128 + int(i.Signal) }

// WithSignalCancel returns a context that the first SIGINT or SIGTERM cancels, with an Interrupt as the cause.
func WithSignalCancel(parent context.Context) context.Context {
	ctx, cancel := context.WithCancelCause(parent)
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		s, _ := (<-c).(syscall.Signal)
		cancel(Interrupt{Signal: s, Release: func() { signal.Stop(c) }})
	}()
	return ctx
}

// Exit terminates the process with the code that Run returned. If a signal ended the command, Exit raises the
// same signal again instead. A shell continues a loop after any exit code, and stops it only if Ctrl-C killed
// the command.
func Exit(ctx context.Context, code int) {
	var i Interrupt
	if errors.As(context.Cause(ctx), &i) && code == i.exitStatus() {
		i.Release()
		if syscall.Kill(os.Getpid(), i.Signal) == nil {
			time.Sleep(time.Second) // The signal may be delivered to any thread, and PID 1 of a container may never receive it.
		}
	}
	os.Exit(code)
}

// interruptGrace is how long a command may take to clean up after a signal, for example to remove the files
// that it wrote.
const interruptGrace = 2 * time.Second

// runInterruptible runs f and returns its exit code. After a signal, it waits for the grace period and then
// abandons f, whatever f is blocked on. Only the daemon may take longer, because it stops its services first.
func (r *runner) runInterruptible(f func() int) int {
	done := make(chan int, 1)
	go func() { done <- f() }()
	select {
	case code := <-done:
		return code
	case <-r.ctx.Done():
	}
	var i Interrupt
	if !errors.As(context.Cause(r.ctx), &i) {
		return <-done
	}
	if !r.isDaemon.Load() {
		i.Release()
		select {
		case code := <-done:
			return code
		case <-time.After(r.gracePeriod):
		}
	}
	if !r.isDaemon.Load() {
		return i.exitStatus()
	}
	return <-done
}

// interruptExitCode reports whether a signal ended the command that failed with err, and if so returns the exit
// code. It prints err only if the outcome of the operation is unknown.
func (r *runner) interruptExitCode(err error) (int, bool) {
	var i Interrupt
	if r.isDaemon.Load() || !errors.As(context.Cause(r.ctx), &i) {
		return 0, false
	}
	var e *control.Error
	if errors.As(err, &e) && e.Class == control.ClassUnknown {
		r.notef("picket: %s", e)
	}
	return i.exitStatus(), true
}

// printError prints the reason why a command failed. A daemon waits at most one second for the write, because
// it must exit in order to be restarted even if nothing reads its stderr.
func (r *runner) printError(text string) {
	ctx := context.Background()
	if r.isDaemon.Load() {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, time.Second)
		defer cancel()
	}
	_, _ = callUntilCanceled(ctx, func() (int, error) { return fmt.Fprintln(r.stderr, text) })
}

// callUntilCanceled runs f and returns its result, or returns ctx.Err() as soon as ctx is done. Use it when f reads from or
// writes to a terminal or a pipe, which may block forever.
func callUntilCanceled[T any](ctx context.Context, f func() (T, error)) (T, error) {
	type result struct {
		v   T
		err error
	}
	c := make(chan result, 1)
	go func() {
		v, err := f()
		c <- result{v, err}
	}()
	select {
	case got := <-c:
		return got.v, got.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// readFile reads at most limit bytes from a file, or from stdin if file is "-". It can be interrupted, because
// either may be a pipe that nothing writes to.
func (r *runner) readFile(file string, limit int64) ([]byte, error) {
	return callUntilCanceled(r.ctx, func() ([]byte, error) {
		in := r.stdin
		if file != "-" {
			f, err := os.Open(file)
			if err != nil {
				return nil, err
			}
			defer f.Close()
			in = f
			if fi, err := f.Stat(); err == nil && fi.Size() > 0 { // A buffer of the right size halves the memory.
				b := bytes.NewBuffer(make([]byte, 0, min(fi.Size(), limit)+bytes.MinRead))
				_, err := b.ReadFrom(io.LimitReader(f, limit))
				return b.Bytes(), err
			}
		}
		return io.ReadAll(io.LimitReader(in, limit))
	})
}
