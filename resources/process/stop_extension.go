package process

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// startWriteMeter starts a meter that measures how much the processes of r's service write to disk. The caller
// must close it.
func (sv *Supervisor) startWriteMeter(r ids.Resource) *meter.Meter {
	return meter.Start(meter.WriteCounter(func() []int {
		list, _ := sv.listProcs(r, classService) // Processes that cannot be listed count as making no progress.
		pids := make([]int, len(list))
		for i, p := range list {
			pids[i] = p.PID
		}
		return pids
	}), meter.WriteStep)
}

// extendStopIfWriting decides whether a failed stop gets more time. If the grace period (graceCtx) ran out
// while the service was still writing to disk, it returns an error that wraps resources.ErrAdvancing: nothing
// has been killed, and the stop is to be repeated. It returns nil if the service has to be terminated now.
func (sv *Supervisor) extendStopIfWriting(ctx, graceCtx context.Context, r ids.Resource, m *meter.Meter, stopErr error) error {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	grace := &sv.stateLocked(r).grace
	if stopErr == nil || graceCtx.Err() == nil || ctx.Err() != nil || !grace.ShouldExtend(m) {
		grace.Reset()
		return nil
	}
	return fmt.Errorf("%w: the resource's processes are writing to disk: %w", resources.ErrAdvancing, stopErr)
}
