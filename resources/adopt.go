package resources

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// AdoptOnly takes over the selected resources of a group that an earlier process has left running, and does not touch the others.
// The group stays in PhaseStopped, and a failure stops nothing. It is reported by Problem, and the
// caller may call AdoptOnly again. A later Start or Stop waits for the requests.
func (r *Runner) AdoptOnly(now time.Duration, epoch ids.Epoch, selected map[ids.Resource]bool) (out []Request) {
	r.advanceClock(now)
	if r.phase != PhaseStopped {
		return nil
	}
	r.epoch = epoch
	for _, e := range r.entries {
		if selected[e.spec.ID] && !e.adoptedAlone && e.op == nil && e.abandonedStart == 0 {
			e.adopt = true
			op := pendingOp{op: OpStart, alone: true}
			out = append(out, r.newRequest(e, op, "start", r.now+r.startTimeout, e.spec.StartTimeout, r.startTimeout))
		}
	}
	return out
}

// finishAdoption records the result of a request of AdoptOnly. err is empty if it has succeeded.
func (e *entry) finishAdoption(err string) { e.adoptedAlone, e.adoptionErr = err == "", err }

// HasFailedAdoption reports whether the latest request of AdoptOnly for some resource has failed.
func (r *Runner) HasFailedAdoption() bool {
	return slices.ContainsFunc(r.entries, func(e *entry) bool { return e.adoptionErr != "" })
}
