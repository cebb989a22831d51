package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// FenceEnd ends a power attempt with the executor's report, or marks it as expired.
type FenceEnd struct {
	Fence  uint64         `json:"fence"`
	N      int            `json:"n"`
	Report fencing.Report `json:"report"`
	// Silent is set if the machine is sending no heartbeats when the leader has finished waiting for the attempt.
	Silent bool `json:"silent,omitempty"`
}

func (cmd FenceEnd) apply(c applyContext) Result {
	f := c.s.Fence(cmd.Fence)
	if f == nil {
		return refuse(reason.RefusedUnknown, "what", "fence", "name", itoa(cmd.Fence))
	}
	i := slices.IndexFunc(f.Attempts, func(a Attempt) bool { return a.N == cmd.N })
	// A second FenceEnd comes from the leader, after it has waited for the BMC's session to expire.
	settles := i >= 0 && f.Attempts[i].End != 0 && c.s.IsAttemptUnsettled(f.Attempts[i]) &&
		cmd.Report.Outcome == fencing.OutcomeExpired &&
		cmd.Report.Sent == 0
	if i < 0 || (f.Attempts[i].End != 0 && !settles) {
		return refuse(reason.RefusedStale, "node", string(f.Target.Node))
	}
	if err := cmd.Report.Check(); err != nil {
		return refuse(reason.RefusedEvidence, "node", string(f.Target.Node), "why", clip(err.Error()))
	}
	f = c.mutableFence(cmd.Fence)
	f.Attempts = slices.Clone(f.Attempts)
	if cmd.Silent && f.Attempts[i].Op == fencing.OpOff && c.s.hasTargetRestarted(f) {
		f.Attempts[i].LaterBootLostAt = c.index
	}
	if settles {
		f.Attempts[i].Settled = c.index
		return Result{}
	}
	rep := cmd.Report
	rep.Detail = clip(rep.Detail)
	f.Attempts[i].End, f.Attempts[i].Report, f.Attempts[i].DoneAt = c.index, &rep, c.at
	c.recordPowerCuts(f.ID)
	if rep.Outcome == fencing.OutcomeOn && !c.s.NewBootOwnsGroups(f) {
		c.recordPowerReturn(f.Target.Node)
	}
	return Result{}
}

func (FenceEnd) describe() string { return "power attempt" }

func (cmd FenceEnd) event(s *State, _ uint64) Event {
	r := cmd.Report
	var why reason.Reason
	var step Step
	if r.Outcome != fencing.OutcomeOff && r.Outcome != fencing.OutcomeOn {
		why, step = reason.New(reason.FenceAttemptFailed, "outcome", string(r.Outcome), "why", r.Detail), StepPowerFailed
	}
	return s.fenceEvent(cmd.Fence, why, "attempt %d ended: %s, identity %s, in %s; %s", cmd.N, r.Outcome,
		r.Identity, r.Took.Round(time.Millisecond), r.Detail).withStep(step)
}

func (cmd FenceEnd) describePlanned() string {
	return fmt.Sprintf("%s: %s", cmd.Report.Outcome, cmd.Report.Detail)
}

var _ selfReport = FenceEnd{}

// reporter returns the executor of the attempt, which is the only node that knows the outcome.
func (cmd FenceEnd) reporter(s *State) ids.Node {
	if a := s.Fence(cmd.Fence).findAttempt(cmd.N); a != nil {
		return a.Executor
	}
	return ""
}

func (cmd FenceEnd) withIncarnation(ids.Incarnation) Command { return cmd }

func (cmd FenceEnd) isReflected(s *State, _ ids.Incarnation) bool {
	a := s.Fence(cmd.Fence).findAttempt(cmd.N)
	return a == nil || a.End != 0
}

// findAttempt returns the attempt with number n, or nil. The receiver may be nil.
func (f *Fence) findAttempt(n int) *Attempt {
	for i := 0; f != nil && i < len(f.Attempts); i++ {
		if f.Attempts[i].N == n {
			return &f.Attempts[i]
		}
	}
	return nil
}
