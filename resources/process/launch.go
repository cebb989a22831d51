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

// gate is a shell that waits until it has been written down that the program runs, and then executes it. If the daemon
// is killed in between, the pipe ends and the program never begins, so there is none that nobody knows of. It also
// undoes the daemon's protection from the OOM killer.
const gate = `umask 022
{ echo 0 >/proc/self/oom_score_adj; } 2>/dev/null
IFS= read -r go <&3 || exit 125
exec 3<&-
exec "$0" "$@"`

const shell = "/bin/sh"

// errNotBegun says that a program could not be launched. Unlike NotAsked it may pass, and so says nothing of a service.
var errNotBegun = errors.New("cannot be run")

// actionStop is the Job.Action that ends a service.
const actionStop = "stop"

// order is a program to launch, complete.
type order struct {
	Path   string   `json:"path"`
	Args   []string `json:"args"`
	Env    []string `json:"env"`
	Record string   `json:"record"` // the file to write it down in; empty: it is not written down
	Action string   `json:"action"`
	Group  string   `json:"group,omitempty"` // the control group to begin it in; empty: its starter's own
}

// record is what is kept of an operation that is under way.
type record struct {
	PID    int    `json:"pid"`
	Start  uint64 `json:"start"` // of proc(5), in ticks since boot
	Action string `json:"action"`
}

// launch begins a program in a session of its own, with the standard files given (input, output, errors), and writes it
// down before it does anything.
func launch(ctx context.Context, o order, files [3]*os.File) (*launcher.Process, error) {
	in, out, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	defer out.Close()
	argv := append([]string{shell, "-c", gate, o.Path}, o.Args...)
	p, err := launcher.Start(ctx, launcher.Program{Path: shell, Args: argv, Env: o.Env, Group: o.Group}, files[0], files[1], files[2], in)
	if err != nil {
		return nil, err
	}
	if o.Record != "" {
		// A stop that nobody knows of may be run twice. One that is not run has the service killed.
		if err := writeRecord(o, p.PID); err != nil && o.Action != actionStop {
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

// readRecord reads a record. One that names no process of an operation is refused: it would be waited for, and ended.
func readRecord(b []byte) (record, error) {
	var r record
	if err := json.Unmarshal(b, &r); err != nil {
		return record{}, err
	}
	if r.PID <= 1 || r.Start == 0 {
		return record{}, errors.New("the record contains no process ID")
	}
	r.Action = Clean(r.Action)
	return r, nil
}

func writeRecord(o order, pid int) error {
	me, ok := readProc(pid)
	if !ok {
		return fmt.Errorf("process %d exited before it ran the program", pid)
	}
	b, err := json.Marshal(record{PID: pid, Start: me.start, Action: o.Action})
	if err != nil {
		return err
	}
	if err := atomicfile.WriteUnsynced(o.Record, b, 0o600); err != nil { // of this boot
		return fmt.Errorf("cannot record the running action: %w", err)
	}
	return nil
}

// running is a program under way.
type running struct {
	pid   int
	start uint64
	out   *stream
	err   *stream
	ended chan struct{}
	code  int   // valid once ended is closed
	lost  error // why there is no code
	// heard tells the keeper that nobody here reads the output any more; nil if there is no keeper.
	heard func()
}

// signal reaches the program and what it runs in the foreground: its process group.
func (r *running) signal(sig unix.Signal) {
	if alive(r.pid, r.start) {
		_ = unix.Kill(-r.pid, sig)
	}
}

func (r *running) output(hide []string) Outcome {
	out := Outcome{Stdout: r.out.finish(hide), Stderr: r.err.finish(hide)}
	if r.heard != nil {
		r.heard()
	}
	return out
}

// begin starts a job, in its control group where there are any. What may leave a service has a keeper, too.
func (h *Supervisor) begin(ctx context.Context, j Job) (*running, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer null.Close()
	r := &running{ended: make(chan struct{})}
	if r.out, err = newStream(j.Keep); err != nil {
		return nil, err
	}
	if r.err, err = newStream(j.Keep); err != nil {
		r.out.finish(nil)
		return nil, err
	}
	env := append([]string{markSpace + h.opt.Space, markResource + string(j.Resource), markClass + string(j.class())}, j.Env...)
	o := order{Path: j.Path, Args: j.Args, Env: env, Action: j.Action}
	if j.Service {
		o.Record = h.recordPath(j.Resource)
	}
	if h.base != "" {
		o.Group = h.group(j.Resource, j.class())
	}
	files := [3]*os.File{null, r.out.both, r.err.both}
	if h.base != "" && !j.Service {
		err = r.beginAlone(ctx, o, files)
	} else {
		err = h.beginKept(ctx, j, o, files, r)
	}
	if err != nil {
		said := Clean(r.err.finish(j.Hide))
		r.out.finish(nil)
		return nil, withWords(err, said)
	}
	return r, nil
}

func withWords(err error, said string) error {
	if said == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, said)
}

func (r *running) beginAlone(ctx context.Context, o order, files [3]*os.File) error {
	p, err := launch(ctx, o, files)
	if err != nil {
		return err
	}
	r.follow(p.PID)
	go func() {
		r.code, r.lost = p.Wait()
		r.done(o)
	}()
	return nil
}

// follow notes which process is the program.
func (r *running) follow(pid int) {
	r.pid = pid
	if me, ok := readProc(pid); ok {
		r.start = me.start
	}
}

func (r *running) done(o order) {
	if o.Record != "" {
		dropRecord(o.Record, r.pid)
	}
	close(r.ended)
}

func (h *Supervisor) recordPath(r ids.Resource) string {
	return filepath.Join(h.opt.Dir, escape(string(r))+".json")
}

// Unstopped is an error while a stop that an earlier daemon has begun is still running: a service that is being stopped
// cannot be taken over as one that runs.
func (h *Supervisor) Unstopped(r ids.Resource) error {
	b, _ := os.ReadFile(h.recordPath(r)) // settle tells of one that cannot be read
	if rec, err := readRecord(b); err == nil && rec.Action == actionStop && alive(rec.PID, rec.Start) {
		return errors.New("the resource was being stopped when picket was restarted")
	}
	return nil
}

// settle waits for an operation that an earlier daemon has begun, so that nothing is done twice at once. After half of
// the time it is ended.
func (h *Supervisor) settle(ctx context.Context, r ids.Resource) error {
	path := h.recordPath(r)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var rec record
	if err == nil {
		rec, err = readRecord(b)
	}
	if err != nil {
		return fmt.Errorf("cannot read %s, the record of the running action: %w; make sure that no process of %s is running, "+
			"then remove the file", path, err, r)
	}
	began := time.Now()
	patience := timeLeft(ctx, time.Hour) / 2
	var cut, kill time.Time
	for alive(rec.PID, rec.Start) {
		switch now := time.Now(); {
		case cut.IsZero():
			h.log.Warn("waiting for an action that an earlier daemon process started",
				"code", reason.ActionStillRunning, "resource", r, "action", rec.Action, "pid", rec.PID)
			cut, kill = began.Add(patience), began.Add(patience+patience/4)
		case now.After(kill):
			_ = unix.Kill(-rec.PID, unix.SIGKILL)
		case now.After(cut):
			_ = unix.Kill(-rec.PID, unix.SIGTERM)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the %s action of %s, which an earlier daemon process started, is still running (process %d)",
				rec.Action, r, rec.PID)
		case <-time.After(look):
		}
	}
	_, _ = unix.Wait4(rec.PID, nil, unix.WNOHANG, nil)                         // a child of ours where a reload has replaced the daemon in place
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) { // its keeper was quicker
		return fmt.Errorf("cannot remove the record of the finished action: %w", err)
	}
	return nil
}
