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

// defaultStallLimit is how long a program whose caller has set no limit may do no work.
const defaultStallLimit = 10 * time.Minute

// RunWhileProgressing is like Run for a probe whose duration depends on an amount of data. It terminates the program if that has
// read and written nothing for the given limit. The processes that the program starts do not count, because one that streams
// changes would hide that the copy itself has stalled.
func (sv *Supervisor) RunWhileProgressing(ctx context.Context, j Job, limit time.Duration) (Outcome, error) {
	return sv.runUntilStalled(ctx, j, limit, meter.Changes(func() (uint64, bool) { return sv.transferredByProbe(j.Resource) }))
}

// RunWhileWorking is like RunWhileProgressing for a program of unknown structure. The work of any of its processes counts (see
// [meter.Working]), and so does a true result of hasProgressed.
func (sv *Supervisor) RunWhileWorking(ctx context.Context, j Job, limit time.Duration, hasProgressed func() bool) (Outcome, error) {
	return sv.runUntilStalled(ctx, j, limit, hasProgressed, meter.Working(func() (pids []int, err error) {
		list, err := sv.listProcs(j.Resource, j.class())
		for _, p := range list {
			pids = append(pids, p.PID)
		}
		return pids, err
	}))
}

func (sv *Supervisor) runUntilStalled(ctx context.Context, j Job, limit time.Duration, tests ...func() bool) (out Outcome, err error) {
	err = meter.RunUntilStalled(ctx, limit, func(ctx context.Context) (err error) {
		out, err = sv.run(ctx, j)
		return err
	}, tests...)
	if errors.Is(err, meter.ErrStalled) {
		err = fmt.Errorf("%s was terminated because it %w", j.Action, err)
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
