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

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/launcher"
)

// gateScript is a shell script that waits for a line on descriptor 3 and then executes the program. The line is
// sent only after the PID has been recorded. If the daemon is killed before that, the pipe closes and the
// program never starts, so no unrecorded program can be running. The script also removes the protection from
// the OOM killer that it inherits from the daemon.
const gateScript = `umask 022
{ echo 0 >/proc/self/oom_score_adj; } 2>/dev/null
IFS= read -r go <&3 || exit 125
exec 3<&-
exec "$0" "$@"`

const defaultShell = "/bin/sh"

// errLaunchFailed means that a program could not be launched. Unlike a NotRunError, the condition may be
// temporary, so it is no evidence of the service's state.
var errLaunchFailed = errors.New("cannot be run")

// actionStop is the Job.Action that stops a service.
const actionStop = "stop"

// launchRequest contains everything that is needed to launch a program. The daemon sends it to a keeper as
// JSON.
type launchRequest struct {
	Path   string   `json:"path"`
	Args   []string `json:"args"`
	Env    []string `json:"env"`
	Record string   `json:"record"` // path of the action record; empty for none
	Action string   `json:"action"`
	Group  string   `json:"group,omitempty"` // cgroup to start in; empty for the parent's
}

// actionRecord is the stored record of an action in progress. It lets the next daemon process wait for that
// action.
type actionRecord struct {
	PID    int    `json:"pid"`
	Start  uint64 `json:"start"` // start time in clock ticks since boot; see proc(5)
	Action string `json:"action"`
}

// launch starts a program in a session of its own, with files as its standard input, output and error. If req
// asks for an action record, the record is written before the program can do anything. A keeper passes the pipe from its
// daemon as requester, and the daemon passes nil.
func launch(ctx context.Context, req launchRequest, files [3]*os.File, requester *os.File) (*launcher.Process, error) {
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
		// A stop action runs even without a record. At worst it is then run twice, whereas skipping it would
		// get the service killed.
		if err := recordAction(req, p.PID, requester); err != nil && req.Action != actionStop {
			_ = out.Close() // This makes gateScript exit.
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

// recordAction writes the action record. It fails if the requester may have exited before that, because the next daemon may then
// have found no record and reported the service as stopped.
func recordAction(req launchRequest, pid int, requester *os.File) error {
	if req.Action == actionStop || !hasHungUp(requester) { // An action that will not run must not replace the record of a newer one.
		if err := writeActionRecord(req, pid); err != nil {
			return err
		}
	}
	if hasHungUp(requester) {
		return errors.New("the daemon that requested the action has exited")
	}
	return nil
}

// hasHungUp reports whether a pipe, which may be nil, has no writer.
func hasHungUp(pipe *os.File) bool {
	if pipe == nil {
		return false
	}
	fds := []unix.PollFd{{Fd: int32(pipe.Fd())}}
	_, _ = unix.Poll(fds, 0) // A signal can interrupt the call only if there is no event.
	return fds[0].Revents&unix.POLLHUP != 0
}

// parseActionRecord decodes an action record. It rejects a record that cannot name the process of an action, because
// that process would be waited for and then terminated.
func parseActionRecord(b []byte) (actionRecord, error) {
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

func writeActionRecord(req launchRequest, pid int) error {
	p, ok := readProc(pid)
	if !ok {
		return fmt.Errorf("process %d exited before it ran the program", pid)
	}
	b, err := json.Marshal(actionRecord{PID: pid, Start: p.start, Action: req.Action})
	if err != nil {
		return err
	}
	if err := atomicfile.WriteUnsynced(req.Record, b, 0o600); err != nil { // The record is valid for this boot only.
		return fmt.Errorf("cannot record the running action: %w", err)
	}
	return nil
}

// execution is a program that has been started for a Job.
type execution struct {
	pid     int
	start   uint64
	stdout  *outputStream
	stderr  *outputStream
	exited  chan struct{}
	code    int   // exit code; valid once exited is closed
	waitErr error // why the exit code is unknown
	// releaseOutput tells the keeper that the daemon no longer reads the output. It is nil if there is no
	// keeper.
	releaseOutput func()
}

// signalProcessGroup sends sig to the program's process group, which contains the program and the commands that it runs in
// the foreground.
func (r *execution) signalProcessGroup(sig unix.Signal) {
	if isAlive(r.pid, r.start) {
		_ = unix.Kill(-r.pid, sig)
	}
}

// collectOutput stops reading the program's output, leaves further reading to the keeper, and returns the
// output with secrets redacted.
func (r *execution) collectOutput(secrets []string) Outcome {
	out := Outcome{Stdout: r.stdout.finish(secrets), Stderr: r.stderr.finish(secrets)}
	if r.releaseOutput != nil {
		r.releaseOutput()
	}
	return out
}

// startJob starts a job, in its resource's cgroup if cgroups are in use. The job runs under a keeper if it may
// leave a service behind or if there are no cgroups.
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
		req.Record = sv.actionRecordPath(j.Resource)
	}
	if sv.baseCgroup != "" {
		req.Group = startableCgroup(sv.cgroupDir(j.Resource, j.class()))
	}
	if j.Service && j.Action == actionStop {
		sv.unconfine(j.Resource) // A stop action may need the network, which a service deadline would deny it forever.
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

// withStderr appends message, the program's error output, to err unless it is empty.
func withStderr(err error, message string) error {
	if message == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, message)
}

func (r *execution) startWithoutKeeper(ctx context.Context, req launchRequest, files [3]*os.File) error {
	p, err := launch(ctx, req, files, nil)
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

// setProcess records the PID and start time of the program.
func (r *execution) setProcess(pid int) {
	r.pid = pid
	if p, ok := readProc(pid); ok {
		r.start = p.start
	}
}

// finish removes the action record, if any, and announces that the program has exited.
func (r *execution) finish(req launchRequest) {
	if req.Record != "" {
		removeActionRecord(req.Record, r.pid)
	}
	close(r.exited)
}

func (sv *Supervisor) actionRecordPath(r ids.Resource) string {
	return filepath.Join(sv.opt.Dir, escapeFileName(string(r))+".json")
}

// CheckNotStopping returns an error while a stop action that an earlier daemon process started is still
// running. A service that is being stopped must not be adopted as a running one.
func (sv *Supervisor) CheckNotStopping(r ids.Resource) error {
	if sv.isActionRunning(r, actionStop) {
		return errors.New("the resource was being stopped when picket was restarted")
	}
	return nil
}

func (sv *Supervisor) isActionRunning(r ids.Resource, action string) bool {
	b, _ := os.ReadFile(sv.actionRecordPath(r)) // WaitForEarlierAction reports an unreadable record.
	rec, err := parseActionRecord(b)
	return err == nil && rec.Action == action && isAlive(rec.PID, rec.Start)
}

// WaitForEarlierAction waits for an action on r that has outlived its caller or its daemon process, so that two actions
// never run at once. After half of the remaining time it terminates that action, first with SIGTERM and then
// with SIGKILL.
func (sv *Supervisor) WaitForEarlierAction(ctx context.Context, r ids.Resource) error {
	path := sv.actionRecordPath(r)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var rec actionRecord
	if err == nil {
		rec, err = parseActionRecord(b)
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
			sv.log.Warn("waiting for an earlier action that is still running",
				"code", reason.ActionStillRunning, "resource", r, "action", rec.Action, "pid", rec.PID)
			termAt, killAt = began.Add(waitLimit), began.Add(waitLimit+waitLimit/4)
		case now.After(killAt):
			_ = unix.Kill(-rec.PID, unix.SIGKILL)
		case now.After(termAt):
			_ = unix.Kill(-rec.PID, unix.SIGTERM)
		}
		if !bounded.Sleep(ctx, pollInterval) {
			return fmt.Errorf("the earlier %s action of %s is still running (process %d)",
				rec.Action, r, rec.PID)
		}
	}
	// The process is our child if a reload replaced the daemon in place.
	_, _ = unix.Wait4(rec.PID, nil, unix.WNOHANG, nil)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) { // The keeper may have removed it first.
		return fmt.Errorf("cannot remove the record of the finished action: %w", err)
	}
	return nil
}

// detectForegroundStart waits until a start action exits or its grace period ends. It reports whether the
// service is running by then although the action has not exited, which happens because many scripts run their
// server in the foreground. The action's process then counts as the service, and no longer as an operation that
// a stop or the next daemon has to wait for.
func (sv *Supervisor) detectForegroundStart(ctx context.Context, j Job, r *execution) bool {
	graceCtx, cancel := sv.withGracePeriod(ctx, 0)
	defer cancel()
	select {
	case <-r.exited:
		return false
	case <-graceCtx.Done():
	}
	probeCtx, cancel := withTerminationReserve(ctx)
	defer cancel()
	if errors.Is(ctx.Err(), context.Canceled) || !j.Up(probeCtx) || !isAlive(r.pid, r.start) {
		return false
	}
	sv.log.Warn("the start action has not returned but the service is running, so it counts as started; the program should run its server in the background",
		"code", reason.StartInForeground, "resource", j.Resource, "program", j.Path, "pid", r.pid)
	removeActionRecord(sv.actionRecordPath(j.Resource), r.pid)
	return true
}

// removeActionRecord removes the action record at path if it belongs to the process pid. It leaves the record of a
// later action in place.
func removeActionRecord(path string, pid int) {
	b, err := os.ReadFile(path)
	if err != nil {
		return
	}
	if rec, err := parseActionRecord(b); err == nil && rec.PID == pid {
		_ = os.Remove(path) // A leftover record only names a process that has exited.
	}
}
