package process

import (
	"context"
	"errors"
	"os"

	"github.com/picket-ha/picket/consensus/reason"
)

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
