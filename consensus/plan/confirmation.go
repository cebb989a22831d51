package plan

import (
	"fmt"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// rollbackPatience is how long a rollback may be due before it is reported as blocked for an unknown reason.
const rollbackPatience = 10 * time.Second

// UnconfirmedFor returns a lower bound on the time since the unconfirmed revision was committed. Without the
// leader's facts, that is the time that the Raft log records.
func (f Facts) UnconfirmedFor(p *state.PendingConfirmation) time.Duration {
	return p.Elapsed + f.pendingExpiryAge(p.Entry)
}

// ConfirmationTimeLeft returns the time until the unconfirmed revision is rolled back, or 0 if the rollback is due.
func (f Facts) ConfirmationTimeLeft(p *state.PendingConfirmation) time.Duration {
	return max(0, p.Within-f.UnconfirmedFor(p))
}

// rollbackOps returns the rollback of an unconfirmed revision if it is due and possible.
func rollbackOps(s *state.State, f Facts) []Op {
	p := s.Confirmation
	if p == nil || f.ConfirmationTimeLeft(p) > 0 || rollbackObstacle(s, f) != "" {
		return nil
	}
	cmd := state.ConfigRollback{Revision: p.Revision, Elapsed: f.UnconfirmedFor(p), Summary: s.DescribeChanges(&p.Previous)}
	return []Op{{fmt.Sprintf("rollback/%d", p.Revision), cmd}}
}

// rollbackObstacle explains why a rollback that is due must wait, or returns "". During a divergence, a group that the
// rollback stops could not be granted again.
func rollbackObstacle(s *state.State, f Facts) string {
	if diverged := f.divergenceReason(); !diverged.IsZero() {
		return diverged.Text()
	}
	return s.RollbackObstacle()
}

// ConfirmationReason returns the status of the pending confirmation, or the zero Reason if there is none.
func ConfirmationReason(s *state.State, f Facts) reason.Reason {
	p := s.Confirmation
	if p == nil {
		return reason.Reason{}
	}
	revision, left := strconv.FormatUint(p.Revision, 10), f.ConfirmationTimeLeft(p)
	why := rollbackObstacle(s, f)
	if why == "" && f.UnconfirmedFor(p) > p.Within+rollbackPatience {
		why = "the leader has not been able to commit the rollback yet"
	}
	if left == 0 && why != "" {
		return reason.New(reason.ConfigRollbackBlocked, "revision", revision, "why", why)
	}
	return reason.New(reason.ConfigUnconfirmed, "revision", revision, "operator", p.Operator, "target", p.DescribeTarget(),
		"left", left.Round(time.Second).String())
}
