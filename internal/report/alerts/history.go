package alerts

import (
	"context"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

// pagesOpenOutage reports whether message m pages target t about an outage that has not been resolved.
func pagesOpenOutage(s *state.State, m *state.AlertMessage, t *state.AlertTarget) bool {
	return slices.ContainsFunc(m.Items, func(i state.AlertItem) bool { return compose.IsPage(i) && t.Wants(i) && compose.HasOpenTopic(s, i) })
}

// makeRoomInHistory abandons the oldest of the least important messages if the history is full of pending ones. Otherwise, one
// unreachable target would keep new alerts from all the others.
func (r *Notifier) makeRoomInHistory(ctx context.Context, s *state.State) {
	if !s.Alerts.IsFullOfPending() {
		return
	}
	importance := func(m state.AlertMessage) int {
		switch {
		case m.ID == s.Alerts.LastMessageID(): // It may still be on its way to the targets that work.
			return 4
		case pagesOpenOutage(s, &m, &state.AlertTarget{}):
			return 3
		case slices.ContainsFunc(m.Deliveries, func(d state.AlertDelivery) bool { return len(d.Closes) > 0 }):
			return 2
		}
		return 1
	}
	m := slices.MinFunc(s.Alerts.Messages, func(a, b state.AlertMessage) int { return importance(a) - importance(b) })
	for _, d := range m.Deliveries {
		if d.State != state.DeliveryPending {
			continue
		}
		cmd := state.Alerted{Message: m.ID, Target: d.Target, By: r.Self(), Why: "too many alerts are waiting for this target"}
		if _, err := r.proposeOrReportStuck(ctx, cmd); err != nil {
			return // The next poll tries again.
		}
	}
}
