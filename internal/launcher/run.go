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

// drainTimeout is how long output is still read after a program has exited, if a process that it left behind
// keeps the pipes open.
const drainTimeout = 200 * time.Millisecond

// maxRunTime limits a program whose caller has set no limit. Work that can take longer is part of an operation with a timeout.
const maxRunTime = 10 * time.Minute

// Run runs p as a tied program and returns its exit code. It writes input to the program only once the PID is
// known, and kills the program when ctx is done, or after maxRunTime if ctx has no deadline.
//
// If no launcher is available, Run forks the program itself. Fencing must not depend on the launcher, and most
// programs that use Run also work inside the daemon's sandbox.
func Run(ctx context.Context, p Program, input string, stdout, stderr io.Writer) (int, error) {
	p.Tied = true
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxRunTime)
		defer cancel()
	}
	start := func(files []*os.File) (*Process, error) {
		timeout := defaultClient.Load().responseTimeout()
		if end, ok := ctx.Deadline(); ok {
			timeout = min(timeout, time.Until(end)/2)
		}
		startCtx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return Start(startCtx, p, files...)
	}
	code, started, err := tryRun(ctx, input, stdout, stderr, start)
	if !started && errors.Is(err, ErrLost) { // systemd may have started a new launcher by now
		code, started, err = tryRun(ctx, input, stdout, stderr, start)
	}
	if !started && ctx.Err() == nil && (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrLost)) {
		defaultClient.Load().Log.Warn("running a program without the launcher, under the daemon's own resource limits",
			"code", reason.LauncherUnavailable, "program", p.Path, "why", err)
		code, _, err = tryRun(ctx, input, stdout, stderr, func(files []*os.File) (*Process, error) { return fork(p, files) })
	}
	return code, err
}

// tryRun makes one attempt to run a program. started reports whether the program is known to have started, in
// which case it may have received its input.
func tryRun(ctx context.Context, input string, stdout, stderr io.Writer, start func([]*os.File) (*Process, error)) (code int, started bool, err error) {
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
	if stdout == stderr { // share one pipe to avoid concurrent writes to the writer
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
			_, _ = io.WriteString(parentEnds[0], input) // the program need not read its input
			_ = parentEnds[0].Close()
		}
	}()
	var copies sync.WaitGroup
	copies.Go(func() { CopyOutput(stdout, parentEnds[1]) })
	copies.Go(func() { CopyOutput(stderr, parentEnds[2]) })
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

const (
	// unpacedReads is the number of reads after which each further one is followed by readPause. A program can then write
	// about 6 MB per second.
	unpacedReads = 256
	readPause    = 10 * time.Millisecond
)

// CopyOutput copies the output of a program from a pipe until a read fails. It slows down a program that prints without end, which
// would otherwise occupy a daemon with realtime priority.
func CopyOutput(to io.Writer, pipe io.Reader) {
	buf := make([]byte, 8<<10)
	for reads := 1; ; reads++ {
		n, err := pipe.Read(buf)
		if _, _ = to.Write(buf[:n]); err != nil { // A program must not block because its output is not wanted.
			return
		}
		if reads == unpacedReads {
			buf = make([]byte, 64<<10) // the capacity of a pipe
		} else if reads > unpacedReads {
			time.Sleep(readPause)
		}
	}
}
