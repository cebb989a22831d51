package resources

import (
	"context"
	"time"
)

// Pauser is implemented by a Resource that can make clients wait while its group is briefly down.
type Pauser interface {
	// Pause is called instead of Stop if Request.Handover is set. It cannot fail, because the group must stop whether or not
	// its clients are waiting. The pause must end even if no Start follows (see PauseTimer).
	Pause(ctx context.Context)
}

// PauseTimer decides when a node ends a pause that no start has ended. It uses only the node's own observations of the pool,
// so it works without quorum, and whatever has become of the node that began the pause. The zero value is ready for use.
type PauseTimer struct {
	paused bool
	since  time.Duration
}

// Observe records whether the pool is paused at the time now, and reports whether it must be resumed.
func (t *PauseTimer) Observe(now time.Duration, paused bool, limit time.Duration) (overdue bool) {
	if !paused {
		*t = PauseTimer{}
		return false
	}
	if !t.paused {
		*t = PauseTimer{paused: true, since: now}
	}
	return now-t.since >= limit
}
