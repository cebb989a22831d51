package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/internal/config"
)

// newInterruptContext returns a context, a function that cancels it as a signal would, and a flag that
// Interrupt.Release sets.
func newInterruptContext(t *testing.T) (ctx context.Context, signal func(syscall.Signal), released *bool) {
	ctx, cancel := context.WithCancelCause(t.Context())
	released = new(bool)
	return ctx, func(s syscall.Signal) { cancel(Interrupt{Signal: s, Release: func() { *released = true }}) }, released
}

// notifyingWriter is a buffer that closes seen when a write contains trigger.
type notifyingWriter struct {
	trigger string
	seen    chan struct{}
	bytes.Buffer
}

func (w *notifyingWriter) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(w.trigger)) {
		close(w.seen)
	}
	return w.Buffer.Write(b)
}

// TestInterruptedInput checks that a signal silently ends a command that is blocked reading from stdin or a
// named pipe.
func TestInterruptedInput(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "f")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{"apply -", "apply " + fifo, "config validate " + fifo, "config diff -", "join 192.0.2.1 --name a --link eth0=192.0.2.2 --token-file -",
		"join 192.0.2.1 --name a --link eth0=192.0.2.2 --token-file " + fifo} {
		t.Run(args, func(t *testing.T) {
			ctx, signal, released := newInterruptContext(t)
			in, w := io.Pipe() // Nothing ever writes to this pipe.
			defer w.Close()
			time.AfterFunc(20*time.Millisecond, func() { signal(syscall.SIGTERM) })
			var out, stderr bytes.Buffer
			if code := Run(ctx, strings.Fields(args), in, &out, &stderr, testHooks()); code != 143 || out.Len()+stderr.Len() > 0 {
				t.Errorf("got exit code %d, stdout %q, stderr %q; want 143 and no output", code, out.String(), stderr.String())
			}
			if !*released {
				t.Error("the signal handler was not released, so a second signal would not terminate the command immediately")
			}
		})
	}
}

// TestInterruptedPrompt checks that Ctrl-C ends a command that is waiting at a prompt.
func TestInterruptedPrompt(t *testing.T) {
	ctx, signal, _ := newInterruptContext(t)
	in, w := io.Pipe()
	defer w.Close()
	stderr := &notifyingWriter{trigger: "to confirm: ", seen: make(chan struct{})}
	r := newRunner(in, io.Discard, stderr, testHooks())
	r.stdinIsTerminal = func() bool { return true }
	go func() { <-stderr.seen; signal(syscall.SIGINT) }()
	if code := r.run(ctx, []string{"fence", "confirm", "node1"}); code != 130 {
		t.Errorf("exit %d", code)
	}
}

// TestInterruptedOutput checks that a signal ends a command that is blocked writing to stdout, although the
// write does not observe the context.
func TestInterruptedOutput(t *testing.T) {
	ctx, signal, _ := newInterruptContext(t)
	out, w := io.Pipe()
	defer out.Close()
	r := newRunner(strings.NewReader(""), w, io.Discard, testHooks())
	r.gracePeriod = time.Millisecond
	go func() { _, _ = out.Read(make([]byte, 1)); signal(syscall.SIGTERM) }()
	if code := r.run(ctx, []string{"explain"}); code != 143 {
		t.Errorf("exit %d", code)
	}
}

// TestInterruptedDaemon checks that the daemon may take longer than the grace period to stop its services, and
// that it exits with its own code.
func TestInterruptedDaemon(t *testing.T) {
	ctx, signal, released := newInterruptContext(t)
	hooks, stopped := testHooks(), false
	hooks.Daemon = func(ctx context.Context, _ config.DaemonOptions) error {
		signal(syscall.SIGTERM)
		<-ctx.Done()
		time.Sleep(20 * time.Millisecond)
		stopped = true
		return nil
	}
	r := newRunner(strings.NewReader(""), io.Discard, io.Discard, hooks)
	r.gracePeriod = time.Millisecond
	if code := r.run(ctx, []string{"daemon"}); code != 0 || !stopped || *released {
		t.Errorf("exit %d, stopped %v, released %v", code, stopped, *released)
	}
}

func TestInterruptible(t *testing.T) {
	ctx := WithSignalCancel(t.Context())
	if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-ctx.Done()
	var i Interrupt
	if !errors.As(context.Cause(ctx), &i) || i.Signal != syscall.SIGTERM || i.exitStatus() != 143 {
		t.Errorf("got cancellation cause %v, want a SIGTERM interrupt with exit status 143", context.Cause(ctx))
	}
	i.Release()
}
