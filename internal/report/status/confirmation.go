package status

import (
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// RenderConfirmation describes the confirmation that the active configuration is waiting for, or returns nil if
// there is none. f is empty on a node that is not the leader.
func RenderConfirmation(s *state.State, f plan.Facts) *control.PendingConfirmation {
	p := s.Confirmation
	if p == nil {
		return nil
	}
	why := plan.ConfirmationReason(s, f)
	return &control.PendingConfirmation{
		Revision:    p.Revision,
		By:          p.Operator,
		RollbackTo:  p.PreviousRevision,
		WithinMS:    p.Within.Milliseconds(),
		RemainingMS: f.ConfirmationTimeLeft(p).Milliseconds(),
		Code:        string(why.Code),
		Text:        why.Text(),
		Action:      why.Advice(),
	}
}

// renderRollback describes the automatic rollback that created the active revision, or returns nil if the revision
// has another origin.
func renderRollback(s *state.State) *control.AutomaticRollback {
	r := s.RolledBack
	if !r.Automatic || r.Entry != s.Revision {
		return nil
	}
	why := r.Reason()
	return &control.AutomaticRollback{Revision: r.Revision, RollbackTo: r.To, Time: TimeFromLogMillis(r.At), Text: why.Text(), Action: why.Advice()}
}

// recentRollback returns an entry for the latest automatic rollback if it happened within recentWindow.
func recentRollback(s *state.State, now time.Time) []control.Happening {
	r := s.RolledBack
	if !r.Automatic || !isRecent(TimeFromLogMillis(r.At), now) {
		return nil
	}
	return []control.Happening{{Time: TimeFromLogMillis(r.At), Text: r.Reason().Text(), Count: 1}}
}
