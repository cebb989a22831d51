package process

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// startWriteMeter follows what the processes of a service write.
func (sv *Supervisor) startWriteMeter(r ids.Resource) *meter.Meter {
	return meter.Start(meter.WriteCounter(func() []int {
		list, _ := sv.listProcs(r, classService) // what cannot be listed moves nothing
		pids := make([]int, len(list))
		for i, p := range list {
			pids[i] = p.PID
		}
		return pids
	}), meter.WriteStep)
}

// extendStopIfWriting returns the error of a stop that ran out of time (cut is over) while its service was still writing, and
// nothing of it was killed: the stop is to be repeated. nil means that the service has to be ended now.
func (sv *Supervisor) extendStopIfWriting(ctx, graceCtx context.Context, r ids.Resource, m *meter.Meter, stopErr error) error {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	result := &sv.stateLocked(r).grace
	if stopErr == nil || graceCtx.Err() == nil || ctx.Err() != nil || !result.ShouldExtend(m) {
		result.Reset()
		return nil
	}
	return fmt.Errorf("%w: the resource's processes are writing to disk: %w", resources.ErrAdvancing, stopErr)
}
