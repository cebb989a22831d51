package lease

import "time"

// Deadlines returns the times at which the result of IsDue or IsStale changes if nothing else happens. Some of
// them may be in the past.
func (o *Owner) Deadlines() []time.Duration {
	if o.streakStart == 0 {
		return nil
	}
	due, from := o.lastSentAt+o.cfg.Renew, o.streakStartedAt
	if o.granted.k < o.k {
		due = min(due, o.lastSentAt+o.cfg.Retry)
	}
	if o.granted.k != 0 {
		from = o.granted.at
	}
	return []time.Duration{due, from + o.cfg.Lease}
}
