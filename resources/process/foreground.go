package process

import (
	"context"
	"errors"
	"os"

	"github.com/picket-ha/picket/consensus/reason"
)

// detectForegroundStart waits for the end of a start until little of its time is left, and reports whether the service runs by
// then although the start has not ended: many scripts run their server in the foreground. Their program is the service
// then, and no longer an operation that a stop, or the next daemon, has to wait for.
func (sv *Supervisor) detectForegroundStart(ctx context.Context, j Job, r *execution) bool {
	graceCtx, cancel := sv.gracePeriod(ctx, 0)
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
	removeRecord(sv.recordPath(j.Resource), r.pid)
	return true
}

// removeRecord removes the record of a program, but not that of a later one.
func removeRecord(path string, pid int) {
	b, err := os.ReadFile(path)
	if err != nil {
		return
	}
	if rec, err := parseRecord(b); err == nil && rec.PID == pid {
		_ = os.Remove(path) // what is left names a process that has ended
	}
}
