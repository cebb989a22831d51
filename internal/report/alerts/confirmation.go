package alerts

import (
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// isConfirmationLate reports whether half of the time for the confirmation of a configuration has passed. Only then
// is it worth an alert, because most changes are confirmed sooner.
func isConfirmationLate(p *control.PendingConfirmation) bool {
	return p != nil && p.RemainingMS <= p.WithinMS/2
}

// rollbackItems returns the alert item for an automatic rollback up to log index upTo that no message has covered yet.
func rollbackItems(s *state.State, upTo uint64) []state.AlertItem {
	r := s.RolledBack
	if !r.Automatic || r.Entry <= s.Alerts.Told || r.Entry > upTo {
		return nil
	}
	return []state.AlertItem{eventItem(state.AlertConfig, reason.Warning, r.Reason())}
}
