package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/launcher"
	"github.com/picket-ha/picket/consensus/reason"
)

// gateScript is a shell that waits until it has been written down that the program runs, and then executes it. If the daemon
// is killed in between, the pipe ends and the program never begins, so there is none that nobody knows of. It also
// undoes the daemon's protection from the OOM killer.
const gateScript = `umask 022
{ echo 0 >/proc/self/oom_score_adj; } 2>/dev/null
IFS= read -r go <&3 || exit 125
exec 3<&-
exec "$0" "$@"`

const defaultShell = "/bin/sh"

// errLaunchFailed says that a program could not be launched. Unlike NotRunError it may pass, and so says nothing of a service.
var errLaunchFailed = errors.New("cannot be run")

// actionStop is the Job.Action that ends a service.
const actionStop = "stop"

// launchRequest is a program to launch, complete.
type launchRequest struct {
	Path   string   `json:"path"`
	Args   []string `json:"args"`
	Env    []string `json:"env"`
	Record string   `json:"record"` // the file to write it down in; empty: it is not written down
	Action string   `json:"action"`
	Group  string   `json:"group,omitempty"` // the control group to begin it in; empty: its starter's own
}

// actionRecord is what is kept of an operation that is under way.
type actionRecord struct {
	PID    int    `json:"pid"`
	Start  uint64 `json:"start"` // of proc(5), in ticks since boot
	Action string `json:"action"`
}

// launch begins a program in a session of its own, with the standard files given (input, output, errors), and writes it
// down before it does anything.
func launch(ctx context.Context, req launchRequest, files [3]*os.File) (*launcher.Process, error) {
	in, out, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	defer out.Close()
	argv := append([]string{defaultShell, "-c", gateScript, req.Path}, req.Args...)
	p, err := launcher.Start(ctx, launcher.Program{Path: defaultShell, Args: argv, Env: req.Env, Group: req.Group}, files[0], files[1], files[2], in)
	if err != nil {
		return nil, err
	}
	if req.Record != "" {
		// A stop that nobody knows of may be run twice. One that is not run has the service killed.
		if err := writeRecord(req, p.PID); err != nil && req.Action != actionStop {
			_ = out.Close() // the gate ends
			_, werr := p.Wait()
			return nil, errors.Join(err, werr)
		}
	}
	if _, err := out.WriteString("go\n"); err != nil {
		_, werr := p.Wait()
		return nil, errors.Join(fmt.Errorf("cannot signal the program to start: %w", err), werr)
	}
	return p, nil
}

// parseRecord reads a record. One that names no process of an operation is refused: it would be waited for, and ended.
func parseRecord(b []byte) (actionRecord, error) {
	var r actionRecord
	if err := json.Unmarshal(b, &r); err != nil {
		return actionRecord{}, err
	}
	if r.PID <= 1 || r.Start == 0 {
		return actionRecord{}, errors.New("the record contains no process ID")
	}
	r.Action = SanitizeLine(r.Action)
	return r, nil
}

func writeRecord(req launchRequest, pid int) error {
	p, ok := readProc(pid)
	if !ok {
		return fmt.Errorf("process %d exited before it ran the program", pid)
	}
	b, err := json.Marshal(actionRecord{PID: pid, Start: p.start, Action: req.Action})
	if err != nil {
		return err
	}
	if err := atomicfile.WriteUnsynced(req.Record, b, 0o600); err != nil { // of this boot
		return fmt.Errorf("cannot record the running action: %w", err)
	}
	return nil
}

// execution is a program under way.
type execution struct {
	pid     int
	start   uint64
	stdout  *outputStream
	stderr  *outputStream
	exited  chan struct{}
	code    int   // valid once ended is closed
	waitErr error // why there is no code
	// releaseOutput tells the keeper that nobody here reads the output any more; nil if there is no keeper.
	releaseOutput func()
}

// signal reaches the program and what it runs in the foreground: its process group.
func (r *execution) signal(sig unix.Signal) {
	if isAlive(r.pid, r.start) {
		_ = unix.Kill(-r.pid, sig)
	}
}

func (r *execution) collectOutput(secrets []string) Outcome {
	out := Outcome{Stdout: r.stdout.finish(secrets), Stderr: r.stderr.finish(secrets)}
	if r.releaseOutput != nil {
		r.releaseOutput()
	}
	return out
}

// startJob starts a job, in its control group where there are any. What may leave a service has a keeper, too.
func (sv *Supervisor) startJob(ctx context.Context, j Job) (*execution, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer null.Close()
	r := &execution{exited: make(chan struct{})}
	if r.stdout, err = newOutputStream(j.Keep); err != nil {
		return nil, err
	}
	if r.stderr, err = newOutputStream(j.Keep); err != nil {
		r.stdout.finish(nil)
		return nil, err
	}
	env := append([]string{markSpace + sv.opt.Space, markResource + string(j.Resource), markClass + string(j.class())}, j.Env...)
	req := launchRequest{Path: j.Path, Args: j.Args, Env: env, Action: j.Action}
	if j.Service {
		req.Record = sv.recordPath(j.Resource)
	}
	if sv.baseCgroup != "" {
		req.Group = sv.cgroupDir(j.Resource, j.class())
	}
	files := [3]*os.File{null, r.stdout.childEnd, r.stderr.childEnd}
	if sv.baseCgroup != "" && !j.Service {
		err = r.startWithoutKeeper(ctx, req, files)
	} else {
		err = sv.startWithKeeper(ctx, j, req, files, r)
	}
	if err != nil {
		message := SanitizeLine(r.stderr.finish(j.Hide))
		r.stdout.finish(nil)
		return nil, withStderr(err, message)
	}
	return r, nil
}

func withStderr(err error, message string) error {
	if message == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, message)
}

func (r *execution) startWithoutKeeper(ctx context.Context, req launchRequest, files [3]*os.File) error {
	p, err := launch(ctx, req, files)
	if err != nil {
		return err
	}
	r.setProcess(p.PID)
	go func() {
		r.code, r.waitErr = p.Wait()
		r.finish(req)
	}()
	return nil
}

// setProcess notes which process is the program.
func (r *execution) setProcess(pid int) {
	r.pid = pid
	if p, ok := readProc(pid); ok {
		r.start = p.start
	}
}

func (r *execution) finish(req launchRequest) {
	if req.Record != "" {
		removeRecord(req.Record, r.pid)
	}
	close(r.exited)
}

func (sv *Supervisor) recordPath(r ids.Resource) string {
	return filepath.Join(sv.opt.Dir, escapeFileName(string(r))+".json")
}

// CheckNotStopping is an error while a stop that an earlier daemon has begun is still running: a service that is being stopped
// cannot be taken over as one that runs.
func (sv *Supervisor) CheckNotStopping(r ids.Resource) error {
	b, _ := os.ReadFile(sv.recordPath(r)) // settle tells of one that cannot be read
	if rec, err := parseRecord(b); err == nil && rec.Action == actionStop && isAlive(rec.PID, rec.Start) {
		return errors.New("the resource was being stopped when picket was restarted")
	}
	return nil
}

// waitForEarlierAction waits for an operation that an earlier daemon has begun, so that nothing is done twice at once. After half of
// the time it is ended.
func (sv *Supervisor) waitForEarlierAction(ctx context.Context, r ids.Resource) error {
	path := sv.recordPath(r)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var rec actionRecord
	if err == nil {
		rec, err = parseRecord(b)
	}
	if err != nil {
		return fmt.Errorf("cannot read %s, the record of the running action: %w; make sure that no process of %s is running, "+
			"then remove the file", path, err, r)
	}
	began := time.Now()
	waitLimit := timeLeft(ctx, time.Hour) / 2
	var termAt, killAt time.Time
	for isAlive(rec.PID, rec.Start) {
		switch now := time.Now(); {
		case termAt.IsZero():
			sv.log.Warn("waiting for an action that an earlier daemon process started",
				"code", reason.ActionStillRunning, "resource", r, "action", rec.Action, "pid", rec.PID)
			termAt, killAt = began.Add(waitLimit), began.Add(waitLimit+waitLimit/4)
		case now.After(killAt):
			_ = unix.Kill(-rec.PID, unix.SIGKILL)
		case now.After(termAt):
			_ = unix.Kill(-rec.PID, unix.SIGTERM)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the %s action of %s, which an earlier daemon process started, is still running (process %d)",
				rec.Action, r, rec.PID)
		case <-time.After(pollInterval):
		}
	}
	_, _ = unix.Wait4(rec.PID, nil, unix.WNOHANG, nil)                         // a child of ours where a reload has replaced the daemon in place
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) { // its keeper was quicker
		return fmt.Errorf("cannot remove the record of the finished action: %w", err)
	}
	return nil
}
