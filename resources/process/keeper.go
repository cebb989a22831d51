package process

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/internal/redact"
)

// keeperName is argv[0] of a keeper. A keeper is this same binary, run as the parent of a program and of every
// process that the program leaves behind.
const keeperName = "picket-keeper"

// keeperStartTimeout is how long a keeper may take to report that its program has started.
const keeperStartTimeout = 30 * time.Second

// maxLaunchRequest is the maximum size of an encoded launchRequest, in bytes.
const maxLaunchRequest = 4 << 20

func keeperArgs(space string, r ids.Resource, c jobClass) []string {
	return []string{keeperName, space, keeperLabel(r, c), string(c)}
}

// keeperLabel identifies a resource in the command line of its keepers. Every user can read that, and a program that searches
// the process list for its service must not find the keeper, so arguments and the names of checks are replaced by a digest.
func keeperLabel(r ids.Resource, c jobClass) string {
	if _, hasArguments := redact.WithoutArguments(r); hasArguments || c == classProbe {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(r)))[:32]
	}
	return string(r)
}

// keeperMessage is a report from a keeper to the daemon. The first message carries the PID of the program or an
// error, and the second its exit code.
type keeperMessage struct {
	PID   int    `json:"pid,omitempty"`
	Ended bool   `json:"ended,omitempty"`
	Code  int    `json:"code,omitempty"`
	Err   string `json:"err,omitempty"`
}

// startWithKeeper starts a job under a keeper. The keeper outlives the daemon and runs as long as any process
// that the program started: an orphaned process becomes the keeper's child (PR_SET_CHILD_SUBREAPER, see
// prctl(2)), whichever cgroup it is in.
func (sv *Supervisor) startWithKeeper(ctx context.Context, j Job, req launchRequest, files [3]*os.File, r *execution) error {
	requestR, requestW, err := os.Pipe()
	if err != nil {
		return err
	}
	messagesR, messagesW, err := os.Pipe()
	if err != nil {
		_ = requestR.Close()
		_ = requestW.Close()
		return err
	}
	var keeperCgroup string
	if sv.baseCgroup != "" {
		keeperCgroup = sv.cgroupDir(j.Resource, classKeepers)
	}
	// Limit the keeper's memory use. It only waits, and may do so for years.
	env := []string{"GOMAXPROCS=1", "GOGC=25"}
	keeper := launcher.Program{Path: launcher.Self, Args: keeperArgs(sv.opt.Space, j.Resource, j.class()), Env: env, Group: keeperCgroup}
	p, err := launcher.Start(ctx, keeper, files[0], files[1], files[2], requestR, messagesW)
	_ = requestR.Close()
	_ = messagesW.Close()
	if err != nil {
		_ = requestW.Close()
		_ = messagesR.Close()
		return fmt.Errorf("cannot start the supervising process: %w", err)
	}
	p.Detach() // The keeper reports the result through its own pipe.
	err = json.NewEncoder(requestW).Encode(req)
	messages := json.NewDecoder(bufio.NewReader(messagesR))
	var first keeperMessage
	if err == nil {
		_ = messagesR.SetReadDeadline(time.Now().Add(keeperStartTimeout))
		err = messages.Decode(&first)
		_ = messagesR.SetReadDeadline(time.Time{})
	}
	if err == nil && first.Err != "" {
		err = errors.New(first.Err)
	}
	if err != nil {
		_ = requestW.Close()
		_ = messagesR.Close()
		p.Kill()
		return fmt.Errorf("the supervising process did not start: %w", err)
	}
	r.releaseOutput = func() { _ = requestW.Close() }
	r.setProcess(first.PID)
	go func() {
		defer messagesR.Close()
		var last keeperMessage
		if err := messages.Decode(&last); err != nil || !last.Ended {
			last.Code = 255 // The keeper was killed before it could report the exit code.
			for isAlive(r.pid, r.start) {
				time.Sleep(pollInterval)
			}
		}
		r.code = last.Code
		r.finish(req)
	}()
	return nil
}

// IsKeeper reports whether a process with the command line args was started as a keeper.
func IsKeeper(args []string) bool { return len(args) == 4 && args[0] == keeperName }

// RunKeeper is the main function of a keeper. It runs one program, reports the program's exit code to the
// daemon, and waits until every process that the program started has exited. It returns the keeper's own exit
// code.
func RunKeeper() int {
	requestPipe, messagePipe := os.NewFile(3, "orders"), os.NewFile(4, "words")
	unix.CloseOnExec(3)
	unix.CloseOnExec(4)
	// Errors are ignored, because the daemon may have been killed.
	send := func(msg keeperMessage) { _ = json.NewEncoder(messagePipe).Encode(msg) }
	// The keeper must end only on SIGKILL. It catches the other signals instead of ignoring them, because the
	// program would inherit an ignored signal but not a handler (see execve(2)).
	sigs := make(chan os.Signal, 1)
	signal.Notify(sigs, unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGPIPE)
	var req launchRequest
	if err := json.NewDecoder(io.LimitReader(requestPipe, maxLaunchRequest)).Decode(&req); err != nil {
		send(keeperMessage{Err: "cannot read the request: " + err.Error()})
		return 1
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		send(keeperMessage{Err: "cannot become the subreaper for orphaned processes: " + err.Error()})
		return 1
	}
	p, err := launch(context.Background(), req, [3]*os.File{os.Stdin, os.Stdout, os.Stderr}, requestPipe)
	if err != nil {
		send(keeperMessage{Err: err.Error()})
		return 1
	}
	programPID := p.PID // The loop below reaps it along with all other children.
	send(keeperMessage{PID: programPID})
	go discardOutputAfterRelease(requestPipe)
	for {
		var ws unix.WaitStatus
		pid, err := unix.Wait4(-1, &ws, 0, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return 0 // ECHILD: no children remain.
		case pid == programPID:
			if req.Record != "" {
				removeActionRecord(req.Record, programPID)
			}
			send(keeperMessage{Ended: true, Code: launcher.ExitCode(syscall.WaitStatus(ws))})
			_ = messagePipe.Close()
		}
	}
}

// discardOutputAfterRelease waits until the daemon closes its end of requestPipe, which happens when the daemon
// stops reading the program's output or is killed. From then on it reads and discards the output so that the
// service can keep writing. It never returns.
func discardOutputAfterRelease(requestPipe *os.File) {
	_, _ = io.Copy(io.Discard, requestPipe)
	buf := make([]byte, 64<<10)
	for {
		// Poll before reading, because the service may have set the shared open file to non-blocking mode.
		fds := []unix.PollFd{{Fd: 1, Events: unix.POLLIN}, {Fd: 2, Events: unix.POLLIN}}
		_, _ = unix.Poll(fds, -1)
		for _, f := range fds {
			if f.Revents&unix.POLLIN != 0 {
				_, _ = unix.Read(int(f.Fd), buf)
			}
		}
	}
}
