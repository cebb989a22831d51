package process

import (
	"context"
	"errors"
	"os"

	"github.com/picket-ha/picket/consensus/reason"
)

// waitForeground waits for the end of a start until little of its time is left, and reports whether the service runs by
// then although the start has not ended: many scripts run their server in the foreground. Their program is the service
// then, and no longer an operation that a stop, or the next daemon, has to wait for.
func (h *Supervisor) waitForeground(ctx context.Context, j Job, r *running) bool {
	by, cancel := h.gracePeriod(ctx, 0)
	defer cancel()
	select {
	case <-r.ended:
		return false
	case <-by.Done():
	}
	soon, cancel := sooner(ctx)
	defer cancel()
	if errors.Is(ctx.Err(), context.Canceled) || !j.Up(soon) || !alive(r.pid, r.start) {
		return false
	}
	h.log.Warn("the start action has not returned but the service is running, so it counts as started; the program should run its server in the background",
		"code", reason.StartInForeground, "resource", j.Resource, "program", j.Path, "pid", r.pid)
	dropRecord(h.recordPath(j.Resource), r.pid)
	return true
}

// dropRecord removes the record of a program, but not that of a later one.
func dropRecord(path string, pid int) {
	b, err := os.ReadFile(path)
	if err != nil {
		return
	}
	if rec, err := readRecord(b); err == nil && rec.PID == pid {
		_ = os.Remove(path) // what is left names a process that has ended
	}
}
