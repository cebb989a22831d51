package witnessd

import (
	"time"
)

// rateLimit allows burst events at once, and then one event per interval.
type rateLimit struct {
	interval time.Duration
	burst    int
}

// limiter enforces a rateLimit. It stores the time until which the allowance has been used up.
type limiter struct{ usedUntil time.Time }

// allow reports whether an event at now is within the limit r, and counts the event if so.
func (p *limiter) allow(r rateLimit, now time.Time) bool {
	if p.usedUntil.Before(now) {
		p.usedUntil = now
	}
	if p.usedUntil.Sub(now) >= time.Duration(r.burst)*r.interval {
		return false
	}
	p.usedUntil = p.usedUntil.Add(r.interval)
	return true
}
