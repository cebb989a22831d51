package process

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// writes follows what the processes of a service write.
func (h *Supervisor) writes(r ids.Resource) *meter.Meter {
	return meter.Start(meter.WriteCounter(func() []int {
		list, _ := h.list(r, service) // what cannot be listed moves nothing
		pids := make([]int, len(list))
		for i, p := range list {
			pids[i] = p.PID
		}
		return pids
	}), meter.WriteStep)
}

// advancing returns the error of a stop that ran out of time (cut is over) while its service was still writing, and
// nothing of it was killed: the stop is to be repeated. nil means that the service has to be ended now.
func (h *Supervisor) advancing(ctx, cut context.Context, r ids.Resource, m *meter.Meter, failed error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := &h.notesOn(r).grace
	if failed == nil || cut.Err() == nil || ctx.Err() != nil || !g.ShouldExtend(m) {
		g.Reset()
		return nil
	}
	return fmt.Errorf("%w: the resource's processes are writing to disk: %w", resources.ErrAdvancing, failed)
}
