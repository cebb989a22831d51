package cli

import (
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

// Interrupt is the cause of a context that a signal ended.
type Interrupt struct {
	Signal syscall.Signal
	// Release gives the signals their usual effect back: the next one ends the process at once.
	Release func()
}

// Error names the signal.
func (i Interrupt) Error() string { return "terminated by signal: " + i.Signal.String() }

// exitStatus is the exit status that a shell shows of a process that the signal ended.
func (i Interrupt) exitStatus() int { return 128 + int(i.Signal) }

// Interruptible returns a context that ends with the first SIGINT or SIGTERM, an Interrupt being its cause.
func Interruptible(parent context.Context) context.Context {
	ctx, cancel := context.WithCancelCause(parent)
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		s, _ := (<-c).(syscall.Signal)
		cancel(Interrupt{Signal: s, Release: func() { signal.Stop(c) }})
	}()
	return ctx
}

// Exit ends the process with the code of Run. Where a signal ended the command it ends the process, too: a shell goes
// on with the next command of a loop after an exit code, whatever that is, and not after a ctrl-C that killed.
func Exit(ctx context.Context, code int) {
	var i Interrupt
	if errors.As(context.Cause(ctx), &i) && code == i.exitStatus() {
		i.Release()
		if syscall.Kill(os.Getpid(), i.Signal) == nil {
			time.Sleep(time.Second) // it is delivered to any thread; process 1 of a container may never get it
		}
	}
	os.Exit(code)
}

// interruptGrace is how long a command may take to end in order after a signal, as one does that removes what it wrote.
const interruptGrace = 2 * time.Second

// runInterruptible runs a command line, and abandons it a moment after ctx has ended, whatever it waits for. Only the
// daemon may take longer, because it stops the services first.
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

// interruptExitCode returns the exit code of a command that a signal ended with err, if one did.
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

// printError says why a command failed. A daemon does not wait for long until somebody reads that: it has to end so
// that it is started again.
func (r *runner) printError(text string) {
	ctx := context.Background()
	if r.isDaemon.Load() {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, time.Second)
		defer cancel()
	}
	_, _ = await(ctx, func() (int, error) { return fmt.Fprintln(r.stderr, text) })
}

// await runs f, and stops waiting for it when ctx ends: f may read from a terminal or a pipe that never answers.
func await[T any](ctx context.Context, f func() (T, error)) (T, error) {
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

// readFile reads at most limit bytes of a file, or of stdin for "-". Either may be a pipe that nobody writes to.
func (r *runner) readFile(file string, limit int64) ([]byte, error) {
	return await(r.ctx, func() ([]byte, error) {
		in := r.stdin
		if file != "-" {
			f, err := os.Open(file)
			if err != nil {
				return nil, err
			}
			defer f.Close()
			in = f
		}
		return io.ReadAll(io.LimitReader(in, limit))
	})
}
