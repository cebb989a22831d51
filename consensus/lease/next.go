package lease

import "time"

// Deadlines are the readings of the clock at which time alone changes what Due or Stale say; some may have passed.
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
