package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/meter"
)

// stallSamples is how many times the progress of a program is read within its limit.
const stallSamples = 60

// RunWhileProgressing is like Run for a probe whose duration depends on an amount of data. It terminates the program if that has
// read and written nothing for the given limit. The processes that the program starts do not count, because one that streams
// changes would hide that the copy itself has stalled.
func (sv *Supervisor) RunWhileProgressing(ctx context.Context, j Job, limit time.Duration) (Outcome, error) {
	stalled := fmt.Errorf("%s was terminated because it made no progress for %s", j.Action, limit)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		// Samples are counted instead of time, so that a pause of the machine is not held against the program.
		for last, idle := uint64(0), 0; idle < stallSamples; idle++ {
			select {
			case <-ctx.Done():
				return
			case <-time.After(limit / stallSamples):
			}
			if n, ok := sv.transferredByProbe(j.Resource); !ok || n != last {
				last, idle = n, -1
			}
		}
		cancel(stalled)
	}()
	out, err := sv.Run(ctx, j)
	if err != nil && errors.Is(context.Cause(ctx), stalled) {
		err = stalled
	}
	return out, err
}

// transferredByProbe returns the result of [meter.Transferred] for the oldest process of r's probe, which is the program itself.
func (sv *Supervisor) transferredByProbe(r ids.Resource) (n uint64, ok bool) {
	list, err := sv.listProcs(r, classProbe)
	if err != nil || len(list) == 0 {
		return 0, false
	}
	byAge := func(a, b Proc) int { return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(a.PID, b.PID)) }
	return meter.Transferred(slices.MinFunc(list, byAge).PID)
}
