package launcher

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// drainTimeout is how long the output of a program that has ended is read on, if a process that it left holds it.
const drainTimeout = 200 * time.Millisecond

// Run runs a tied program to its end, and kills it when ctx ends. Its input is sent once its pid is known. Where no
// launcher can be had it runs as a child of this process: a fence must not depend on one, and most such programs do
// with what the daemon may.
func Run(ctx context.Context, p Program, input string, stdout, stderr io.Writer) (int, error) {
	p.Tied = true
	start := func(files []*os.File) (*Process, error) {
		timeout := defaultClient.Load().responseTimeout()
		if end, ok := ctx.Deadline(); ok {
			timeout = min(timeout, time.Until(end)/2)
		}
		startCtx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return Start(startCtx, p, files...)
	}
	code, started, err := runOnce(ctx, input, stdout, stderr, start)
	if !started && errors.Is(err, ErrLost) { // the next launcher may be there
		code, started, err = runOnce(ctx, input, stdout, stderr, start)
	}
	if !started && ctx.Err() == nil && (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrLost)) {
		defaultClient.Load().Log.Warn("running a program without the launcher, under the daemon's own resource limits",
			"code", reason.LauncherUnavailable, "program", p.Path, "why", err)
		code, _, err = runOnce(ctx, input, stdout, stderr, func(files []*os.File) (*Process, error) { return fork(p, files) })
	}
	return code, err
}

// runOnce runs a program once. begun says that it was known to run, and so may have got its input.
func runOnce(ctx context.Context, input string, stdout, stderr io.Writer, start func([]*os.File) (*Process, error)) (code int, started bool, err error) {
	var parentEnds, childEnds []*os.File
	defer func() { closeAll(parentEnds); closeAll(childEnds) }()
	for fd := range 3 {
		r, w, err := os.Pipe()
		if err != nil {
			return 0, false, err
		}
		if fd == 0 {
			r, w = w, r
		}
		parentEnds, childEnds = append(parentEnds, r), append(childEnds, w)
	}
	if stdout == stderr { // one writer is not written to twice at once
		_ = childEnds[2].Close()
		childEnds[2] = childEnds[1]
	}
	if err := ctx.Err(); err != nil {
		return 0, false, err
	}
	proc, err := start(childEnds)
	if err != nil {
		return 0, false, err
	}
	closeAll(childEnds)
	defer context.AfterFunc(ctx, proc.Kill)()
	go func() {
		if ctx.Err() == nil {
			_, _ = io.WriteString(parentEnds[0], input) // it need not read it
			_ = parentEnds[0].Close()
		}
	}()
	var copies sync.WaitGroup
	copies.Go(func() { _, _ = io.Copy(stdout, parentEnds[1]) })
	copies.Go(func() { _, _ = io.Copy(stderr, parentEnds[2]) })
	code, err = proc.Wait()
	defer time.AfterFunc(drainTimeout, func() { closeAll(parentEnds) }).Stop()
	copies.Wait()
	return code, true, err
}

func closeAll(files []*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}
